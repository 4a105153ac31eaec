"""Imports the function, and runs the series that the host sends until that ends.

One thread reads the channel, so that a stop and the end of the host arrive during a call. With a width of one, all calls run in
the main thread, as in a script.
"""

from __future__ import annotations

import faulthandler
import io
import json
import os
import queue
import sys
import threading
import traceback
import weakref
from typing import TYPE_CHECKING, Any, Callable, Iterator, NoReturn

from ..tagged import unpack_params
from . import guard
from .channel import Channel, flush_output
from .loader import Unusable, load
from .opened_files import FileWatcher, watch_files
from .series import Series, Setting, described, trace_of

if TYPE_CHECKING:
    import asyncio


def serve() -> NoReturn:
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace", line_buffering=True)
    # The log then has the traceback of a segmentation fault.
    faulthandler.enable()
    channel = Channel()
    messages = channel.messages()
    setup = next(messages, None) or _exit(0)
    server = _Server()
    _start(lambda: server.read(messages))
    root = setup["root"]
    os.environ[guard.VARIABLE] = guard.IMPORTING
    try:
        params = unpack_params(json.loads(setup["params"]))
        os.chdir(setup["cwd"])
        server.watcher = watch_files(root, params)
        function = load(root, setup["file"], setup["name"], params)
    except BaseException as error:
        is_own = isinstance(error, Unusable)
        if not is_own:
            print(trace_of(error), file=sys.stderr)
        flush_output()
        channel.send({"type": "failed", "error": str(error) if is_own else "{place}{text}".format(**described(error, root))})
        _exit(1)
    os.environ[guard.VARIABLE] = guard.RUNNING
    _or_exit(lambda: server.run(Setting(channel, function, root, params, setup["isChunked"], setup["isMap"])))


class _Server:
    def __init__(self) -> None:
        self.watcher: FileWatcher | None = None
        self._setting: Setting | None = None
        self._open: weakref.WeakValueDictionary[int, Series] = weakref.WeakValueDictionary()
        self._waiting: queue.SimpleQueue[Series] = queue.SimpleQueue()
        self._unfinished: set[Series] = set()
        """Those that wait for a thread or have one. Each needs its own, or the job would make fewer calls at a time than it may."""
        self._thread_count = 1
        self._loop: asyncio.AbstractEventLoop | None = None
        self._loop_lock = threading.Lock()
        self._tasks: set[asyncio.Task[None]] = set()
        """An event loop does not keep its tasks from being collected."""

    def run(self, setting: Setting) -> None:
        self._setting = setting
        if setting.function.is_async:
            self._loop = _main_loop()
        flush_output()
        setting.channel.send({"type": "ready"})
        if self._loop is None:
            self._work()
        else:
            self._loop.run_forever()

    def read(self, messages: Iterator[dict[str, Any]]) -> None:
        for message in messages:
            if message["type"] == "series":
                self._begin(message)
            elif (series := self._open.get(message["id"])) is not None:
                series.stop.set()

    def _begin(self, order: dict[str, Any]) -> None:
        assert self._setting is not None, "the host waits for the import"
        series = self._open[order["id"]] = Series(self._setting, order)
        if self.watcher is not None:
            self.watcher.begin(series, order)
        if self._setting.function.is_async and self._loop is not None:
            self._loop.call_soon_threadsafe(self._add_task, self._loop, series)
            return
        self._unfinished.add(series)
        self._waiting.put(series)
        if self._thread_count < min(len(self._unfinished), order["width"]):
            self._thread_count += 1
            _start(self._work)

    def _work(self) -> None:
        while True:
            self._run(self._waiting.get())

    def _run(self, series: Series) -> None:
        series.run(self._wait)
        self._unfinished.remove(series)
        self._end(series)

    def _end(self, series: Series) -> None:
        if self.watcher is not None:
            self.watcher.end(series)

    def _add_task(self, loop: asyncio.AbstractEventLoop, series: Series) -> None:
        task = loop.create_task(series.run_async())
        self._tasks.add(task)
        task.add_done_callback(self._end_task)
        task.add_done_callback(lambda _: self._end(series))

    def _end_task(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        # The function has cancelled all tasks, or the channel is broken. The series would never be answered.
        if task.cancelled() or task.exception() is not None:
            _or_exit(task.result)

    def _wait(self, awaitable: Any) -> Any:
        """For a plain function that returns a coroutine, as behind a decorator. All share one loop, as their clients must."""
        import asyncio

        with self._loop_lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                _start(self._loop.run_forever)
        return asyncio.run_coroutine_threadsafe(awaitable, self._loop).result()


def _main_loop() -> asyncio.AbstractEventLoop:
    import asyncio

    # Up to Python 3.9, a lock that a module makes at its import belongs to the default loop.
    if sys.hexversion < 0x030A0000:
        try:
            return asyncio.get_event_loop()
        except RuntimeError:
            pass
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    return loop


def _start(work: Callable[[], object]) -> None:
    threading.Thread(target=_or_exit, args=(work,), daemon=True).start()


def _or_exit(work: Callable[[], object]) -> NoReturn:
    """The process is of no use without any of its threads, and the host would wait for it."""
    try:
        work()
    except BaseException:
        traceback.print_exc()
        _exit(1)
    _exit(0)


def _exit(code: int) -> NoReturn:
    """Without waiting for threads of the function."""
    os._exit(code)
