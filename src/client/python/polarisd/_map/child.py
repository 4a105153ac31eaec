"""The process that has the node of a local `map` (src/cli/run/serve-map.ts).

Invariant: only this process holds the child's stdin open, so the node stops however the script ends.
"""

from __future__ import annotations

import collections
import json
import os
import subprocess
import sys
import threading
import weakref
from contextlib import suppress
from typing import Any

from .. import _program
from ..errors import PolarisError

TAIL_LINES = 5
"""The last lines of stderr explain why the node has ended."""
_children: weakref.WeakSet[Child] = weakref.WeakSet()


class Child:
    def __init__(self) -> None:
        self.cwd = os.getcwd()
        words, pipe = [*_program.command(), "run", "--node-of-map"], subprocess.PIPE
        # In a session of its own, the node misses a Ctrl-C that the script catches, or that is meant for another cell.
        process = subprocess.Popen(words, env=_program.environment(), stdin=pipe, stdout=pipe, stderr=pipe, start_new_session=True)
        assert process.stdin is not None and process.stdout is not None and process.stderr is not None, "they are pipes"
        self._process, self._stdin, self._stdout, self._stderr = process, process.stdin, process.stdout, process.stderr
        self._tail: collections.deque[str] = collections.deque(maxlen=TAIL_LINES)
        self._asking = threading.RLock()
        self._relay = threading.Thread(target=self._copy_stderr, daemon=True)
        self._relay.start()
        _children.add(self)

    def ask(self, type: str, fields: dict[str, Any]) -> Any:
        """@raises PolarisError"""
        self.require_alive()
        with self._asking:
            with suppress(BrokenPipeError):
                self._stdin.write(f"{json.dumps({'type': type, **fields})}\n".encode())
                self._stdin.flush()
            line = self._stdout.readline()
        if not line:
            self._process.wait()
            self.require_alive()
        answer = json.loads(line)
        if "code" in answer:
            raise PolarisError(answer["code"], answer["detail"])
        return answer["value"]

    def require_alive(self) -> None:
        if self._stdin.closed:
            raise PolarisError("WRONG_STATE", "this map has been stopped, since the same call was made again")
        if self._process.poll() is not None:
            self._relay.join(1)
            raise PolarisError("UNREACHABLE", f"the node of this map has ended with the status {self._process.returncode}\n{''.join(self._tail)}".strip())

    def close(self) -> None:
        """Waits for the node, which kills its functions after their grace. A further Ctrl-C ends the wait and the node."""
        try:
            with suppress(BrokenPipeError):
                self._stdin.close()
            self._process.wait()
        finally:
            self.kill()

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()
        for pipe in (self._stdin, self._stdout):
            with suppress(BrokenPipeError):
                pipe.close()

    def _copy_stderr(self) -> None:
        """A notebook shows only what passes `sys.stderr`. A buffered read would hold a lock that a fork inherits."""
        with self._stderr:
            while text := os.read(self._stderr.fileno(), 1 << 16).decode(errors="replace"):
                self._tail.extend(text.splitlines(keepends=True))
                with suppress(OSError, ValueError):
                    print(text, end="", file=sys.stderr)


def _leave_to_parent() -> None:
    for child in _children:
        if not child._stdin.closed:
            with open(os.devnull, "wb") as nowhere:
                os.dup2(nowhere.fileno(), child._stdin.fileno(), inheritable=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_leave_to_parent)
