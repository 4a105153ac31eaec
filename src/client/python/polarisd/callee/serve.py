"""Imports the function, and runs the series that the host sends until that ends.

One thread reads the channel, so that a stop and the end of the host arrive during a call. With a width of one, all calls run in
the main thread, as in a script.

At the message `end` or at SIGTERM, `serve` returns, and the interpreter exits as after a script: `atexit` runs and files are closed.
SIGTERM raises SystemExit in a call of the main thread, and cancels coroutines. Calls in other threads cannot be interrupted.

The interpreter does not begin to exit during a call into C, and waits for the threads of an executor before `atexit`. If either
lasts for most of the grace, another thread flushes the files and runs the handlers, since they hold the work of calls that are done.
"""

from __future__ import annotations

import atexit
import faulthandler
import gc
import io
import json
import os
import queue
import signal
import sys
import threading
import time
import traceback
import weakref
from contextlib import suppress
from typing import TYPE_CHECKING, Any, Callable, Iterator, NoReturn

from .._forks import flush_output, restore_in_forks
from ..tagged import unpack_params
from . import _originals, _settings, guard
from ._errors import described, trace_of
from ._setup import Setting
from .channel import Channel
from .loader import Unusable, load
from .opened_files import FileWatcher, watch_files
from .series import Series

if TYPE_CHECKING:
    import asyncio
    from types import FrameType

TERMINATED = 128 + signal.SIGTERM
JOIN_SECONDS = 1
"""Time for calls in other threads to return. The process then exits without them."""
OWN_EXIT_SHARE = 0.75
"""The share of the grace in which the interpreter may begin its own exit. The rest is left for the handlers."""
_exiting = threading.RLock()
"""The thread that runs the exit handlers holds this lock until the process ends, so that none of them runs twice."""


def serve() -> None:
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(encoding="utf-8", errors="backslashreplace", line_buffering=True)
    # The log then has the traceback of a segmentation fault.
    faulthandler.enable()
    channel = Channel()
    messages = channel.messages()
    # The collections and the search for open files at the exit then pass over the objects of this package.
    gc.freeze()
    setup = next(messages, None) or os._exit(0)
    os.environ.update(setup.get("variables", {}))
    server = _Server()
    _start(lambda: server.read(messages))
    _start(server.exit_late)
    # Handlers run in reverse order, so this one follows those of the function.
    atexit.register(_flush_files)
    root, is_reported = setup["root"], setup["isMap"] and setup["arrays"]
    if is_reported:
        # This comes before the folder of the function can hide a module of the standard library.
        from ._differences import Reporter
        from ._script_values import adopt_values
    os.environ[guard.VARIABLE] = guard.IMPORTING
    try:
        params = unpack_params(json.loads(setup["params"]))
        os.chdir(setup["cwd"])
        server.watcher = watch_files(setup, params)
        original = None if server.watcher is None else server.watcher.original
        if original is not None:
            os.environ[_originals.VARIABLE] = json.dumps([sys.argv[1], root, original])
            _originals.use_originals(root, original)
        function = load(root, setup["file"], setup["name"], params, original)
        if is_reported and adopt_values(function.original, original or root) and server.watcher is not None:
            server.watcher.scratch.has_script_values = True
    except BaseException as error:
        is_own = isinstance(error, Unusable)
        if not is_own:
            print(trace_of(error), file=sys.stderr)
        flush_output()
        channel.send({"type": "failed", "error": str(error) if is_own else "{place}{text}".format(**described(error, root))})
        os._exit(1)
    os.environ[guard.VARIABLE] = guard.RUNNING
    chunk_as = setup.get("chunkAs", "list")
    reporter = Reporter(function.original, original or root) if is_reported else None
    forms = setup["isChunked"], setup["isMap"], setup["arrays"], setup["packsAnswers"]
    _or_exit(lambda: server.run(Setting(channel, function, root, params, *forms, chunk_as, reporter)))
    atexit.register(_exiting.acquire)
    if channel.is_signalled:
        sys.exit(TERMINATED)


class _Server:
    def __init__(self) -> None:
        self.watcher: FileWatcher | None = None
        self._setting: Setting | None = None
        self._setters: list[_settings.Setter] = []
        """Each thread and coroutine gets the settings that the import has made."""
        self._open: weakref.WeakValueDictionary[int, Series] = weakref.WeakValueDictionary()
        self._waiting: queue.SimpleQueue[Series | None] = queue.SimpleQueue()
        """The series that wait for a thread. None ends the thread that takes it."""
        self._unfinished: set[Series] = set()
        """The series that wait for a thread or have one. Each needs its own, or the job would make fewer calls at a time than it may."""
        self._threads: list[threading.Thread] = []
        """The threads that run series beside the main one."""
        self._is_ending = False
        self._grace: queue.SimpleQueue[float] = queue.SimpleQueue()
        """The thread of `exit_late` waits here for the seconds of the grace."""
        self._loop: asyncio.AbstractEventLoop | None = None
        self._loop_lock = threading.Lock()
        self._tasks: set[asyncio.Task[None]] = set()
        """Strong references to the tasks, which an event loop does not protect from garbage collection."""

    def run(self, setting: Setting) -> None:
        self._setting, self._setters = setting, list(_settings.of_thread())
        if setting.function.is_async:
            self._loop = _main_loop()
        self._catch_sigterm(setting.channel)
        flush_output()
        setting.channel.send({"type": "ready", "takesContext": setting.function.takes_context})
        if self._loop is None:
            self._work()
        else:
            self._run_loop(self._loop)
        deadline = time.monotonic() + JOIN_SECONDS
        for thread in self._threads:
            thread.join(max(0, deadline - time.monotonic()))
        # The thread that reads the channel stays, and must not keep the files of the function open.
        self._setting = None

    def read(self, messages: Iterator[dict[str, Any]]) -> NoReturn:
        for message in messages:
            if message["type"] == "series":
                self._begin(message)
            elif message["type"] == "end":
                self._end_all()
                # Since Python 3.12, no thread starts once the interpreter exits.
                self._grace.put(message["graceMs"] / 1000)
            else:
                self._stop(message["id"])
            # Only the series may keep its rows in memory.
            del message
        # The host has died, so other workers may get these points.
        os._exit(0)

    def exit_late(self) -> None:
        time.sleep(OWN_EXIT_SHARE * self._grace.get())
        if not _exiting.acquire(blocking=False):
            return
        print("Python exits without a call or a thread that has not ended within --stop-grace-ms; its files may be incomplete", file=sys.stderr)
        # A handler may wait for that thread as well.
        _flush_files()
        atexit._run_exitfuncs()
        os._exit(TERMINATED)

    def _stop(self, series_id: int) -> None:
        if (series := self._open.get(series_id)) is not None:
            series.stop.set()

    def _end_all(self) -> None:
        """Prevents further calls from starting. The handler of SIGTERM calls this too, so it takes no lock that the main thread may hold."""
        if self._is_ending:
            return
        self._is_ending = True
        for reference in self._open.valuerefs():
            if (series := reference()) is not None:
                series.stop.set()
        self._waiting.put(None)
        if self._loop is not None and self._setting is not None and self._setting.function.is_async:
            self._loop.call_soon_threadsafe(self._loop.stop)

    def _run_loop(self, loop: asyncio.AbstractEventLoop) -> None:
        import asyncio

        if not self._is_ending:
            loop.run_forever()
        for task in self._tasks:
            task.cancel()
        # The loop may have ended before the request to stop it.
        with suppress(RuntimeError):
            if self._tasks:
                loop.run_until_complete(asyncio.wait(self._tasks))

    def _catch_sigterm(self, channel: Channel) -> None:
        """Installs the handler of SIGTERM. A handler that the module has set is called in place of the SystemExit."""
        former = signal.getsignal(signal.SIGTERM)

        def handle(number: int, frame: FrameType | None) -> None:
            # A command such as `uv run` passes on the signal that it got as well.
            if channel.is_signalled:
                return
            channel.is_signalled = True
            self._end_all()
            if callable(former):
                former(number, frame)
            elif _is_in_call(frame):
                raise SystemExit(TERMINATED)

        def restore() -> None:
            if signal.getsignal(signal.SIGTERM) is handle:
                signal.signal(signal.SIGTERM, signal.SIG_DFL if former is None else former)

        signal.signal(signal.SIGTERM, handle)
        restore_in_forks([signal.SIGTERM], restore)

    def _begin(self, order: dict[str, Any]) -> None:
        setting = self._setting
        if self._is_ending:
            return
        assert setting is not None, "the host waits for the import"
        series = self._open[order["id"]] = Series(setting, order)
        # The signal may have come meanwhile.
        if self._is_ending:
            return
        if self.watcher is not None:
            self.watcher.begin(series, order)
        if setting.function.is_async and self._loop is not None:
            self._loop.call_soon_threadsafe(self._add_task, self._loop, series)
            return
        self._unfinished.add(series)
        self._waiting.put(series)
        if len(self._threads) + 1 < min(len(self._unfinished), order["width"]):
            self._threads.append(_start(self._work))

    def _work(self) -> None:
        if threading.current_thread() is not threading.main_thread():
            _settings.apply(self._setters)
        while (series := self._waiting.get()) is not None:
            series.run(self._wait)
            self._unfinished.remove(series)
            self._end(series)
            # The rows of the series may be large, and must not stay in memory while this thread waits.
            del series
        self._waiting.put(None)

    def _end(self, series: Series) -> None:
        if self.watcher is not None:
            self.watcher.end(series)

    def _add_task(self, loop: asyncio.AbstractEventLoop, series: Series) -> None:
        _settings.apply(self._setters)
        task = loop.create_task(series.run_async())
        self._tasks.add(task)
        task.add_done_callback(self._end_task)
        task.add_done_callback(lambda _: self._end(series))

    def _end_task(self, task: asyncio.Task[None]) -> None:
        self._tasks.discard(task)
        # The function has cancelled all tasks, or the channel is broken. The series would never be answered.
        if not self._is_ending and (task.cancelled() or task.exception() is not None):
            _or_exit(task.result)

    def _wait(self, awaitable: Any) -> Any:
        """Awaits a coroutine that a plain function has returned, as a decorator may. All coroutines share one loop, which their clients require."""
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
        with suppress(RuntimeError):
            return asyncio.get_event_loop()
    loop = asyncio.new_event_loop()
    asyncio.set_event_loop(loop)
    return loop


def _is_in_call(frame: FrameType | None) -> bool:
    """Whether an exception here would come out of the function, and not tear a message to the host."""
    while frame is not None and os.path.dirname(frame.f_code.co_filename) != os.path.dirname(__file__):
        frame = frame.f_back
    return frame is not None and (frame.f_globals is load.__globals__ or frame.f_code.co_name in ("_returned", "_resolve", "_wait"))


def _flush_files() -> None:
    """Flushes all open files. The interpreter does not close a file that a running thread refers to, and may lose the buffer of one in a reference cycle."""
    file_type = io.IOBase.__mro__[1]
    for one in gc.get_objects():
        # Unlike `isinstance`, this runs no code of a lazy proxy.
        if issubclass(type(one), file_type):
            with suppress(Exception):
                if one.writable():
                    one.flush()


def _start(work: Callable[[], object]) -> threading.Thread:
    thread = threading.Thread(target=_or_exit, args=(work,), daemon=True)
    thread.start()
    return thread


def _or_exit(work: Callable[[], object]) -> None:
    """Runs `work`, and exits if it raises. The process is useless after an error in any of its threads, and the host would wait for it."""
    try:
        work()
    except BaseException:
        traceback.print_exc()
        os._exit(1)
