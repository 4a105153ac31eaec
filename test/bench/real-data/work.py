"""The functions of the rows with real data. Each takes a fixed time of CPU, however fast the machine is."""

import time
from typing import Any

import numpy

EMBEDDING, VECTOR = 768, 1_536
BASE = numpy.random.default_rng(1).random(VECTOR, dtype=numpy.float32)


def spin(ms: float) -> None:
    end = time.thread_time() + ms / 1_000
    while time.thread_time() < end:
        pass


def embed(rows: list[dict[str, Any]]) -> list[dict[str, Any]]:
    spin(0.1 * len(rows))
    return [{"vector": BASE[:EMBEDDING] * numpy.float32(1 + row["id"] / 7)} for row in rows]


def image(content: bytes) -> int:
    spin(3)
    return len(content) + content[0]


def array(number: int) -> Any:
    spin(0.3)
    return BASE * numpy.float32(1 + number / 7)


def numbers(number: int) -> Any:
    return array(number).tolist()


def text(content: str) -> str:
    spin(0.3)
    return content.upper()


def large(values: Any) -> Any:
    spin(200)
    return values + 1
