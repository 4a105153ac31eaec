"""The long values of frames, in the file that the job host shares. src/worker/jobhost/function/python-file.ts describes it.

Invariant: the host lends the spool to one series at a time, so the bytes that were read stay valid until that series has ended.
"""

from __future__ import annotations

from contextlib import suppress
from typing import Mapping, Sequence

from .._buffers import ReadBuffer
from ._pipe import write_all


class Spool:
    def __init__(self, descriptor: int) -> None:
        self._file = open(descriptor, "rb", buffering=0, closefd=False)
        self._buffer = ReadBuffer()

    def read(self, position: int, size: int) -> memoryview:
        """Returns a copy, since a mapping could change after its checksum was compared. The next read overwrites it."""
        self._file.seek(position)
        return self._buffer.read(self._file.readinto, size)

    def write(self, parts: Sequence[bytes], room: Mapping[str, int]) -> int:
        """Returns the position, or 0 if the parts must cross the socket, as with a full disk."""
        if room["bytesMin"] <= sum(map(len, parts)) <= room["bytesMax"]:
            with suppress(OSError):
                self._file.seek(room["position"])
                write_all(self._file.fileno(), parts)
                return room["position"]
        return 0
