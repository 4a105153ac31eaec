"""Results of jobs, row by row as they are committed."""

from __future__ import annotations

import time
from typing import Any, Callable, Iterator, TypeVar

from .errors import PolarisError
from .tables import LINES, RowDecoder, fetch_types
from .transport import SILENCE_SECONDS, Nodes, lines_of

TRIES = 3
"""Maximum broken transfers of a complete result that bring no new row."""
RETRY_SECONDS = 0.25
SKIPPED_BYTES_PER_SECOND = 1_000_000
"""Assumed speed of skipping known rows. The reader reconnects to a silent node, which may be frozen, but waits longer the more it must then skip."""

_T = TypeVar("_T")


def _whole_or_part(read: Callable[..., _T]) -> _T:
    """Reads a result that may be incomplete. It asks for the whole first, since a node of protocol 13 refuses the parameter `partial`."""
    try:
        return read()
    except PolarisError as error:
        if error.code != "WRONG_STATE":
            raise
    return read(partial=True)


def follow_result(nodes: Nodes, path: str, numbered: bool, with_input: bool = False) -> Iterator[dict[str, Any]]:
    """Yields each row of the result of the job at `path` once. It continues at another node when one is lost.

    Outputs have one order, so known rows are skipped by count. Partitions have one each, and continue at their next rows.
    """
    is_keyed = "partitions" in nodes.call("GET", path).json()
    query = {"follow": True, "numbered": is_keyed or numbered or None, "input": with_input or None}
    starts: list[int] = []
    known = known_bytes = tries = 0
    decoder = RowDecoder(lambda: _whole_or_part(lambda **part: fetch_types(nodes, f"{path}/result", {**query, "follow": None, **part})))
    while True:
        headers = {"Accept": LINES, **({"polaris-start": ",".join(map(str, starts))} if starts else {})}
        silence = SILENCE_SECONDS + (0 if is_keyed else known_bytes / SKIPPED_BYTES_PER_SECOND)
        try:
            answer = nodes.call("GET", f"{path}/result", query=query, headers=headers, stream=silence, long=True)
            if is_keyed:
                starts = [int(row) for row in answer.headers["polaris-start"].split(",")]
            for at, line in enumerate(lines_of(answer)):
                row = decoder.decode(line)
                if is_keyed:
                    (_, partition), (_, number), *own = row.items()
                    starts[partition] = number + 1
                    row = row if numbered else dict(own)
                elif at < known:
                    continue
                known, known_bytes, tries = known + 1, known_bytes + len(line), 0
                yield row
            _require_all(nodes, path, starts if is_keyed else known)
            return
        except PolarisError as error:
            if error.code not in ("TIMED_OUT", "TRANSFER_BROKEN"):
                raise
            job = nodes.call("GET", path).json()
            state = job["state"]
            if "flaws" in job:
                raise PolarisError("FAILED_RANGES", f"the result is incomplete: {'; '.join(job['flaws'])}") from error
            if state in ("failed", "cancelled"):
                code = "FAILED_RANGES" if state == "failed" else "WRONG_STATE"
                raise PolarisError(code, f"the result is incomplete: the job is {state}") from error
            # Text has no heartbeats, so a proxy may end the transfer while an open job has no new rows.
            tries += state == "done"
            if tries == TRIES:
                raise
            time.sleep(RETRY_SECONDS)


def _require_all(nodes: Nodes, path: str, reached: int | list[int]) -> None:
    """Confirms the end of a followed result, whose response announces no number of rows. @raises PolarisError TRANSFER_BROKEN

    @param reached the number of rows that have arrived, or the next row of each partition
    """
    info = nodes.call("GET", f"{path}/result/info").json()
    has_all = reached >= info["rows"] if isinstance(reached, int) else all(row >= end for row, (_, end) in zip(reached, info["partitions"]))
    if not (has_all and info["complete"]):
        raise PolarisError("TRANSFER_BROKEN", "the answer broke off: the result has further rows", retryable=True)
