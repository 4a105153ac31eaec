"""`map`: a function over a list of values, as a job whose answers are yielded in order.

A table would change values: it fills missing keys, and makes rows of a list. So each value travels as one text of tagged JSON,
in the column `item`, and comes back in `answer`. The long parts of either may be raw bytes in the column `buffers` (_item_text.py).

Invariants: the nth answer is that of the nth value; an iteration that ends without an error has yielded all. The package _rerun finds
or submits the job.
"""

from __future__ import annotations

from typing import Any, Callable, Iterable, Iterator, Mapping, Sequence

from . import _answers
from ._buffers import ROW_VALUES_BYTES_MAX
from ._item_text import Packed, pack
from ._job_client import JobClient
from ._rerun.backend import Backend
from ._rerun.call import Call
from ._rerun.delivered import Delivery
from ._rerun.driver import Driver
from .code.archive import Archive
from .errors import RowFailed
from .tagged import _exact_argument, only_scalars, pack_params
from .values import Unstorable, rows_of


def items_of(rows: Iterable[Any], *, keeps_scalars: bool = False) -> list[str]:
    """Encodes each row as it is read, since a generator may fill the same object again. A table gives its rows, not its columns.

    @param keeps_scalars a numpy.float32 stays one, instead of becoming a float
    """
    found = rows_of(rows)
    return [_item(at, row, _exact_argument if keeps_scalars else only_scalars) for at, row in enumerate(rows if found is None else found)]


def _fields(
    items: Sequence[str],
    metadata: Mapping[str, Any],
    options: Mapping[str, Any] | None,
    title: str | None,
    labels: Mapping[str, str] | None,
    *,
    parallel: int | None,
    processes: int | None,
    return_exceptions: bool,
) -> dict[str, Any]:
    """Returns the arguments of `submit`. `arrays` is part of the call's key, and is set only where it is needed."""
    has_arrays = metadata.get("arrays") or any('{"$ndarray"' in item or '{"$numpy"' in item or '{"$timestamp"' in item for item in items)
    given = {**metadata, "params": metadata["params"] and pack_params(metadata["params"]), "map": True, "arrays": has_arrays or None}
    controls = {name: value for name, value in (("parallel", parallel), ("maxConcurrency", processes)) if value is not None}
    return {
        "metadata": {key: value for key, value in given.items() if value is not None},
        "options": {**({"tolerate": "100%"} if return_exceptions else {}), **(options or {}), **controls},
        "title": title,
        "labels": labels or {},
    }


def start(
    client: JobClient,
    archive: Archive,
    items: Sequence[str],
    fields: Mapping[str, Any],
    *,
    again: bool,
    reuse: bool,
    amend: bool,
    run_name: str | None,
    return_exceptions: bool,
) -> Iterator[Any]:
    """Starts or finds the job of a call, and then returns the iterator of its answers. @param fields for `submit`"""
    call = Call(archive, items, fields, again, reuse, amend, run_name)
    delivery, backend = Delivery(call), Backend(call, client)
    id = Driver(backend).start()
    return answers(_answers.pages(client._nodes, id, items, return_exceptions, lambda job: delivery.note(job, backend.mark_store(id))))


def _item(at: int, row: Any, convert: Callable[[Any], Any]) -> str:
    try:
        item = pack(row, convert)
    except Unstorable as error:
        if convert is only_scalars:
            return _item(at, row, _exact_argument)
        raise Unstorable(f"in row {at}, {error}") from None
    if (size := item.buffers.size if type(item) is Packed else 0) > ROW_VALUES_BYTES_MAX or len(item) > ROW_VALUES_BYTES_MAX:
        limit = f"{max(size, len(item)):,} bytes, and {ROW_VALUES_BYTES_MAX >> 20} MiB are allowed"
        raise Unstorable(f"row {at} has {limit}: write it to a file, and pass the path")
    return item


def answers(pages: Iterator[list[Any]]) -> Iterator[Any]:
    """Yields the job's answers in order. @raises RowFailed, PolarisError"""
    try:
        for page in pages:
            yield from page
    except RowFailed as failure:
        failure._advice = _answers.AMEND_ADVICE
        raise
