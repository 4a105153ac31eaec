"""The wrapper of joblib's `Parallel`.

joblib pulls its tasks from an iterator, under a lock that its answers need too. So that iterator never waits: a round ends when no row
has credit, and the next one begins when some have.
"""

from __future__ import annotations

import collections
import itertools
from contextlib import ExitStack, closing, contextmanager, nullcontext
from typing import Any, Generator, Iterable, Iterator

from .call import Call, Work
from .chunks import ChunkSizer, read_rows, run_chunk, unwrapped
from .pools import Wrapper, dispatch

ROUND_CHUNKS = 8
"""Before joblib 1.4, which returns only whole lists, it gets rounds of so many chunks for each worker. A crash repeats one round."""


class ResumableParallel(Wrapper):
    def __call__(self, iterable: Iterable[Any]) -> Any:
        tasks, error = read_rows(iterable)
        if error is not None:
            raise error
        parallel, options = self._pool, self._options
        if not tasks:
            return parallel([])
        function = tasks[0][0] if all(task[0] == tasks[0][0] for task in tasks) else None
        # Tasks of several functions have those as parts of their rows.
        keys = tasks if function is None else [(*args, kwargs) if kwargs or len(args) != 1 else args[0] for _, args, kwargs in tasks]
        if options.key is not None:
            keys = [(options.key(*args, **kwargs), *([own] if function is None else [])) for own, args, kwargs in tasks]
        width = parallel._effective_n_jobs()
        is_in_process = width == 1 or getattr(parallel._backend, "uses_threads", False)
        has_own_ports = not type(parallel._backend).__module__.startswith("joblib._parallel_backends")
        rows = [(*args, *kwargs.values()) for _, args, kwargs in tasks]
        settings = getattr(parallel, "_backend_kwargs", {})
        setup = settings.get("initializer"), settings.get("initargs")
        call = Call(Work(tasks[0][0], rows, is_in_process, keys, width, setup, has_own_ports), options)
        if width > 1 and type(parallel._backend).__name__ == "MultiprocessingBackend":
            return self._on_pool(call, tasks, width)
        rounds = self._rounds(call, tasks, width)
        if getattr(parallel, "return_generator", False):
            return _each(call, rounds, is_ordered=getattr(parallel, "return_ordered", True))
        with _driving(call, rounds):
            for _ in rounds:
                if (failure := call.first_error) is not None:
                    raise failure
            return call.all_answers()

    def _on_pool(self, call: Call, tasks: list[Any], width: int) -> list[Any]:
        """This backend returns only whole lists, so its pool gets the rows directly."""
        parallel, options = self._pool, self._options
        with closing(call), nullcontext() if parallel._managed_backend else parallel:
            sizer = ChunkSizer(options.chunk_size(None if parallel.batch_size == "auto" else parallel.batch_size), width)
            dispatch(call, parallel._backend._pool, (None, tasks, "task"), sizer, options.parallel or width, options)
            call.wait(lambda: call.left == 0 or call.first_error is not None)
            if (failure := call.first_error) is not None:
                raise failure
            return call.all_answers()

    def _rounds(self, call: Call, tasks: list[Any], width: int) -> Generator[None, None, None]:
        """Yields after each chunk."""
        parallel, options = self._pool, self._options
        # Messages, time-outs and subclasses count single tasks.
        is_free = parallel.batch_size == "auto" and not parallel.verbose and parallel.timeout is None and type(parallel).__module__.startswith("joblib")
        sizer = ChunkSizer(options.chunk_size(None if is_free else 1), width)
        stops = not options.return_exceptions and options.attempts == 1
        streams = hasattr(parallel, "return_ordered") and parallel._backend.supports_return_generator
        settings = {"return_generator": streams, "return_ordered": not streams, **({"batch_size": 1} if is_free or options.is_exact else {})}
        if options.parallel is not None:
            # joblib starts so many tasks, and then one for each that ends.
            settings["pre_dispatch"] = options.parallel

        def chunks() -> Iterator[Any]:
            while taken := call.take(sizer.size(call.left)):
                yield _run_at, (taken[0].start, tasks[taken[0].start : taken[0].stop], stops), {}

        with _with(parallel, settings), ExitStack() as stack:
            if call.left > 0 and not parallel._managed_backend:
                stack.enter_context(parallel)
            while call.wait(lambda: call.has_credit or call.left == 0) and call.left > 0:
                outputs: Any = iter(parallel(chunks() if streams else itertools.islice(chunks(), ROUND_CHUNKS * width)))
                try:
                    while (output := call.next_of(outputs)) is not None:
                        start, (values, errors, seconds) = output
                        sizer.measured(len(values), seconds)
                        call.settle(start, values, unwrapped(errors))
                        call.report()
                        yield
                except BaseException as error:
                    # joblib aborts its tasks at an error, and warns if its generator is only closed.
                    if streams:
                        outputs.throw(error)
                    raise


def _run_at(start: int, tasks: list[Any], stops_at_error: bool) -> Any:
    return start, run_chunk(None, tasks, "task", stops_at_error)


def _each(call: Call, rounds: Generator[None, None, None], *, is_ordered: bool) -> Iterator[Any]:
    with _driving(call, rounds):
        for row in range(call.total):
            while not (call.has_ended(row) if is_ordered else call.has_next_ended):
                next(rounds)
            if row == call.total - 1:
                collections.deque(rounds, 0)
            yield call.pop(row if is_ordered else call.next_ended())


@contextmanager
def _driving(call: Call, rounds: Generator[None, None, None]) -> Iterator[None]:
    try:
        yield
    except BaseException as error:
        call.close()
        rounds.throw(error)
    finally:
        call.close()


@contextmanager
def _with(parallel: Any, settings: dict[str, Any]) -> Iterator[None]:
    former = {name: getattr(parallel, name) for name in settings if hasattr(parallel, name)}
    vars(parallel).update({name: settings[name] for name in former})
    try:
        yield
    finally:
        vars(parallel).update(former)
