"""AsyncPolarisClient: the methods of PolarisClient for asyncio, run in threads.

A request has a timeout, so it may use the executor of the loop. A wait or an iterator has none: it would starve that executor, and
`asyncio.run` would wait for it at its end. So `wait` makes one short request at a time, and each iterator has a daemon thread.

An executor is the queue of its requests: their time counts from when a thread takes them, and they fail together in an outage.
"""

from __future__ import annotations

import asyncio
import functools
import math
import queue
import threading
import time
from concurrent.futures import Future, ThreadPoolExecutor
from typing import TYPE_CHECKING, Any, AsyncIterator, Callable, Coroutine, Generator, Iterable, Optional, Sequence, TypeVar, Union

from ._call_queue import CallQueue
from .client import LOOK_SECONDS, PolarisClient
from .errors import PolarisError
from .process_local import ProcessLocal
from .transport import TRY_TIMEOUT
from .types import Job

if TYPE_CHECKING:
    from typing_extensions import Concatenate, ParamSpec

    P = ParamSpec("P")

T = TypeVar("T")
_END = object()
# Polls have their own threads, so that thousands of waits do not delay other requests. A held poll occupies one of them.
_POLLING = ProcessLocal(lambda: ThreadPoolExecutor(8, "polaris-wait"))
_HELD_POLLS = threading.Semaphore(2)
_POLLS_PER_SECOND_MAX = 1000
"""Many waits of a client lengthen the interval, so that their polls leave the node and this process time for other work."""


def _awaited(method: Callable[Concatenate[PolarisClient, P], T]) -> Callable[Concatenate[Any, P], Coroutine[Any, Any, T]]:
    @functools.wraps(method)
    async def call(self: Any, /, *args: P.args, **named: P.kwargs) -> T:
        return await _queued(None, self._client._nodes._calls.get(), lambda: method(self._client, *args, **named))

    return call


def _queued(executor: ThreadPoolExecutor | None, calls: CallQueue, call: Callable[[], T]) -> asyncio.Future[T]:
    outage = calls.outage

    def run() -> T:
        calls.require_no_outage_since(outage)
        return call()

    return asyncio.get_running_loop().run_in_executor(executor, run)


def _iterated(method: Callable[Concatenate[PolarisClient, P], Iterable[T]]) -> Callable[Concatenate[Any, P], AsyncIterator[T]]:
    @functools.wraps(method)
    async def iterate(self: Any, /, *args: P.args, **named: P.kwargs) -> AsyncIterator[T]:
        def items() -> Generator[T, None, None]:
            yield from method(self._client, *args, **named)

        # The queue has at most one request, since the next one waits for its answer.
        requests: queue.SimpleQueue[Future | None] = queue.SimpleQueue()
        threading.Thread(target=_serve, args=(items(), requests), name=f"polaris-{method.__name__}", daemon=True).start()
        try:
            while True:
                request: Future = Future()
                requests.put(request)
                item = await asyncio.wrap_future(request)
                if item is _END:
                    return
                yield item
        finally:
            requests.put(None)

    return iterate


def _serve(items: Generator[Any, None, None], requests: queue.SimpleQueue[Future | None]) -> None:
    while (request := requests.get()) is not None and request.set_running_or_notify_cancel():
        try:
            request.set_result(next(items, _END))
        except BaseException as error:
            request.set_exception(error)
    items.close()


class AsyncPolarisClient:
    """`PolarisClient` for asyncio, with the same arguments. Its methods are awaited, and those that yield take `async for`.

    >>> job = await polaris.submit("mail", 0, 1000)
    >>> async for now in polaris.watch(job["id"]):
    ...     print(now["state"])

    A request that is cancelled may still take effect.
    """

    def __init__(self, urls: Union[str, Sequence[str], None] = None, **settings: Any) -> None:
        self._client = PolarisClient(urls, **settings)
        self._wait_count = 0

    async def wait(self, id: str, timeout: Optional[float] = None, *, row: Optional[int] = None) -> Job:
        """Returns the job when it has ended, as `PolarisClient.wait` does."""
        self._wait_count += 1
        try:
            return await self._wait(id, timeout, row)
        finally:
            self._wait_count -= 1

    async def _wait(self, id: str, timeout: Optional[float], row: Optional[int]) -> Job:
        client, begun = self._client, time.monotonic()

        def left() -> float:
            return math.inf if timeout is None else max(begun + timeout - time.monotonic(), 0)

        async def poll(method: Callable[..., Optional[Job]]) -> Optional[Job]:
            polled = _queued(_POLLING.get(), client._nodes._polls.get(), lambda: method(id, begun, timeout, row))
            try:
                # A poll that has begun ends by itself. This limit is for one that is queued behind others.
                return await asyncio.wait_for(polled, None if timeout is None else left() + 2 * TRY_TIMEOUT)
            except asyncio.TimeoutError:
                raise PolarisError("TIMED_OUT", f"job {id} was not seen to end within {timeout} s") from None

        job = await poll(client._poll)
        while job is None:
            if _HELD_POLLS.acquire(blocking=False):
                try:
                    job = await poll(client._held_poll)
                finally:
                    _HELD_POLLS.release()
            else:
                await asyncio.sleep(max(LOOK_SECONDS, min(self._wait_count / _POLLS_PER_SECOND_MAX, left())))
                job = await poll(client._poll)
        return job

    request = _awaited(PolarisClient.request)
    health_check = _awaited(PolarisClient.health_check)
    cache_stats = _awaited(PolarisClient.cache_stats)
    submit = _awaited(PolarisClient.submit)
    submit_batch = _awaited(PolarisClient.submit_batch)
    list = _awaited(PolarisClient.list)
    show = _awaited(PolarisClient.show)
    pause = _awaited(PolarisClient.pause)
    resume = _awaited(PolarisClient.resume)
    cancel = _awaited(PolarisClient.cancel)
    delete_job = _awaited(PolarisClient.delete_job)
    act_on_jobs = _awaited(PolarisClient.act_on_jobs)
    approve = _awaited(PolarisClient.approve)
    acknowledge = _awaited(PolarisClient.acknowledge)
    retry = _awaited(PolarisClient.retry)
    skip = _awaited(PolarisClient.skip)
    set = _awaited(PolarisClient.set)
    label = _awaited(PolarisClient.label)
    verify = _awaited(PolarisClient.verify)
    failures = _awaited(PolarisClient.failures)
    store = _awaited(PolarisClient.store)
    load = _awaited(PolarisClient.load)
    query = _awaited(PolarisClient.query)
    result = _awaited(PolarisClient.result)
    delete = _awaited(PolarisClient.delete)
    set_limit = _awaited(PolarisClient.set_limit)
    limit = _awaited(PolarisClient.limit)
    limits = _awaited(PolarisClient.limits)
    delete_limit = _awaited(PolarisClient.delete_limit)
    partitions = _awaited(PolarisClient.partitions)
    keys = _awaited(PolarisClient.keys)
    value = _awaited(PolarisClient.value)
    append = _awaited(PolarisClient.append)
    add_columns = _awaited(PolarisClient.add_columns)
    seal = _awaited(PolarisClient.seal)

    map = _iterated(PolarisClient.map)
    watch = _iterated(PolarisClient.watch)
    logs = _iterated(PolarisClient.logs)
    events = _iterated(PolarisClient.events)
    follow = _iterated(PolarisClient.follow)
    rows = _iterated(PolarisClient.rows)
    load_stream = _iterated(PolarisClient.load_stream)
    query_stream = _iterated(PolarisClient.query_stream)
    result_stream = _iterated(PolarisClient.result_stream)
