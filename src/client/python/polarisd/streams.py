"""Streams: appends that are stored once, and rows as they come."""

from __future__ import annotations

import math
import uuid
from typing import Any, Dict, Iterator, Mapping, Optional, Tuple, Union
from urllib.parse import quote

from .errors import PolarisError
from .process_local import ProcessLocal
from .tables import LINES, RowDecoder, fetch_types
from .transport import SILENCE_SECONDS, Nodes, lines_of


def path_of(stream: str) -> str:
    return f"/v1/streams/{quote(stream, safe='')}"


class Producer:
    """Numbers the appends to one stream, so that one that is repeated adds no rows.

    The cluster takes an append whose name and number it knows for a repetition, and acknowledges it without storing it. So an
    append takes a name for itself, and returns it only if it knows what the cluster did. After a timeout or a KeyboardInterrupt
    the name is never used again, and threads, forked children and copies each have their own.
    """

    def __init__(self, nodes: Nodes, stream: str) -> None:
        self._nodes, self._path = nodes, path_of(stream)
        self._idle: ProcessLocal[list[tuple[str, int]]] = ProcessLocal(list)
        """Names with the number of their last append: at most as many as appends ran at the same time."""

    def append(self, body: bytes, kind: str, query: Mapping[str, Any], timeout: float) -> Dict[str, Any]:
        idle = self._idle.get()
        try:
            name, stored = idle.pop()
        except IndexError:
            name, stored = str(uuid.uuid4()), 0
        while True:
            headers = {"Content-Type": kind, "polaris-producer": name, "polaris-sequence": str(stored + 1)}
            try:
                answer = self._nodes.call("POST", self._path, body, query=query, headers=headers, timeout=timeout, long=True)
            except PolarisError as error:
                if error.unsure:
                    raise
                if error.code != "BAD_SEQUENCE" or stored == 0:
                    idle.append((name, stored))
                    raise
                # The cluster forgets producers that are silent for long.
                name, stored = str(uuid.uuid4()), 0
            else:
                # Parsed first: an answer that is not of a node proves nothing.
                appended: Dict[str, Any] = answer.json()
                idle.append((name, stored + 1))
                return appended


def read(nodes: Nodes, stream: str, start: Union[int, str, None], follow: bool) -> Iterator[Tuple[int, Dict[str, Any]]]:
    """Yields the number and the values of each row. It continues at another node when one is lost."""
    row: Optional[int] = None
    decoder = RowDecoder(lambda: fetch_types(nodes, path_of(stream), {"from": "end"}))
    while True:
        query = {"from": start if row is None else row, "follow": follow}
        silence = math.inf if follow else SILENCE_SECONDS
        try:
            answer = nodes.call("GET", path_of(stream), query=query, headers={"Accept": LINES}, stream=silence)
        except PolarisError as error:
            # The stream has no rows yet.
            if follow and error.code == "TIMED_OUT":
                continue
            raise
        row = int(answer.headers["polaris-start"])
        try:
            for line in lines_of(answer):
                yield row, decoder.decode(line)
                row += 1
            return
        except PolarisError as error:
            if error.code != "TRANSFER_BROKEN":
                raise
