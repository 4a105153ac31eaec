"""The functions of the rows with real data. Each takes a fixed time of CPU, however fast the machine is."""

import time

import numpy

EMBEDDING, VECTOR = 768, 1_536
BASE = numpy.random.default_rng(1).random(VECTOR, dtype=numpy.float32)


def spin(ms):
    end = time.thread_time() + ms / 1_000
    while time.thread_time() < end:
        pass


def embed(rows):
    spin(0.1 * len(rows))
    return [{"vector": BASE[:EMBEDDING] * numpy.float32(1 + row["id"] / 7)} for row in rows]


def image(content):
    spin(3)
    return len(content) + content[0]


def array(number):
    spin(0.3)
    return BASE * numpy.float32(1 + number / 7)


def numbers(number):
    return array(number).tolist()


def text(content):
    spin(0.3)
    return content.upper()


def large(values):
    spin(200)
    return values + 1
