"""Errors that the client raises, and those that the code of a worker may raise."""

from __future__ import annotations

import json
from contextlib import contextmanager
from typing import Any, Iterator, Mapping, Sequence


def range_text(start: float, end: float) -> str:
    """Formats a range as the command line takes it, such as `0:1000`. The end is exclusive."""
    return f"{start}:{end}"


def _restore(kind: type[BaseException], args: tuple[Any, ...]) -> BaseException:
    """Unpickles an error without its constructor, whose parameters are not its `args`."""
    return kind.__new__(kind, *args)


class PolarisError(Exception):
    """An error of the cluster, or of the connection to it. Compare `code`, never the text.

    >>> try:
    ...     polaris.show("unknown")
    ... except PolarisError as error:
    ...     print(error.code)
    JOB_NOT_FOUND
    """

    def __init__(self, code: str, detail: str, *, status: int = 0, retryable: bool = False) -> None:
        super().__init__(f"{code}: {detail}")
        self.code = code
        self.detail = detail
        """What is wrong with this request."""
        self.status = status
        """HTTP status; 0 if no node answered."""
        self.retryable = retryable
        """Whether the same request may succeed later, or on another node."""
        self.unsure = False
        """Whether the request may have taken effect all the same: an attempt at it had no answer."""
        self._may_have_arrived = False
        """Like `unsure`, but false if those attempts had no connection."""
        self.ids: list[str] = []
        """After a submit: the ids of the jobs that may exist all the same. Submitting them again with these ids is safe."""
        self.retry_after: float | None = None
        """With RATE_LIMITED: the seconds that the node asks to wait."""

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (type(self), self.args), vars(self)


@contextmanager
def _submitting(ids: Sequence[str], earlier_ids: Sequence[str] = ()) -> Iterator[None]:
    """Adds the jobs that may exist to an error of an unavailable cluster. `earlier_ids` are those of a batch's answered requests."""
    try:
        yield
    except PolarisError as error:
        if error.retryable:
            error.ids = [*earlier_ids, *(ids if error._may_have_arrived else ())]
        if error.ids:
            jobs = f"Job {error.ids[0]}" if len(error.ids) == 1 else f"The first {len(error.ids)} jobs"
            error.detail = f"{error.detail}. {jobs} may have been created"
            error.args = (f"{error.code}: {error.detail}",)
        raise


class RowFailed(PolarisError):
    """Raised or yielded by `map` in the place of an answer. Its code is FAILED_RANGES."""

    _advice = ""
    """A call that ends with this error says here how the next one keeps its answers."""

    def __init__(self, job: str, index: int, input: Any, error: str, traceback: str = "") -> None:
        super().__init__("FAILED_RANGES", f"row {index} of job {job} failed: {error}")
        self.job = job
        self.index = index
        """The index of the row, counted from 0."""
        self.input = input
        """The row."""
        self.error = error
        """What the last attempt raised, with file and line."""
        self.traceback = traceback
        """The traceback of that attempt in the function. It is empty if the log of the job does not have it."""

    def __str__(self) -> str:
        return "\n\n".join(filter(None, [super().__str__(), self.traceback, self._advice])).rstrip()


_RESUMABLE = "polarisd.resumable(pool) runs the function in a pool of your own, and keeps objects and their classes as they are"


@contextmanager
def _ignoring(*codes: str) -> Iterator[None]:
    try:
        yield
    except PolarisError as error:
        if error.code not in codes:
            raise


def bad_code(detail: str) -> PolarisError:
    return PolarisError("BAD_CODE", detail)


def error_in(problem: Mapping[str, Any], status: int) -> PolarisError:
    return PolarisError(problem["code"], problem["detail"], status=status, retryable=bool(problem["retryable"]))


GATEWAY_STATUSES = (502, 503, 504)
"""What a proxy answers when it does not reach a node."""
RETRY_AFTER_MAX = 24 * 3600.0
"""The longest delay that the API accepts, in seconds."""
RATE_WAIT_SECONDS = 1.0
"""The delay after a 429 whose `Retry-After` a proxy has removed."""


def problem_error(status: int, body: bytes, retry_after: str = "") -> PolarisError:
    """Converts an error response, which may come from a proxy, to a `PolarisError`."""
    try:
        error = error_in(json.loads(body), status)
        if error.code == "RATE_LIMITED":
            error.retry_after = float(retry_after) if retry_after.isdecimal() else RATE_WAIT_SECONDS
        return error
    except (KeyError, TypeError, ValueError):
        page = " ".join(body[:800].decode("utf-8", "replace").split())[:200]
        remedy = " Raise its limit for request bodies (nginx: client_max_body_size)." if status == 413 else ""
        text = f"status {status}, but not of a Polaris node: a proxy or another server has answered.{remedy} {page}".rstrip()
        if status in GATEWAY_STATUSES:
            return PolarisError("UNREACHABLE", text, status=status, retryable=True)
        return PolarisError("INTERNAL", text, status=status)


class RetryAfter(Exception):
    """Raised by the code of a worker when a service asks to wait. The whole job, on all workers, gets no task until then.

    >>> raise RetryAfter(30, "crm:8080 answered 429")
    """

    def __init__(self, seconds: float | str, reason: str = "") -> None:
        # Accept the text of a header too. A non-numeric value raises here, in the user's function, and fails only its point.
        seconds = float(seconds)
        super().__init__(reason or f"a service asks to wait {seconds:g} s")
        self.seconds = seconds

    def __reduce__(self) -> tuple[Any, ...]:
        return _restore, (type(self), self.args), vars(self)


class NonRetryable(Exception):
    """Raised by the code of a worker when no further attempt at the point can succeed: it fails at once."""


class ServiceUnavailable(Exception):
    """Raised by the code of a worker when a service that it needs is unavailable: the points run again later, without the loss of an attempt."""


def decisive(error: BaseException) -> BaseException:
    """Picks the deciding error of an exception group, as from asyncio.TaskGroup. A failure takes precedence over an unavailable service."""
    if not any(kind.__name__ == "BaseExceptionGroup" for kind in type(error).__mro__):
        return error
    errors = [decisive(one) for one in getattr(error, "exceptions", ())]
    return min(errors, key=lambda one: (isinstance(one, ServiceUnavailable), isinstance(one, RetryAfter)), default=error)
