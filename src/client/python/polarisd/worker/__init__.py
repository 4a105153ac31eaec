"""Worker: runs the points of jobs in functions of your own program, outside of the cluster.

The thread of `Worker.run` claims tasks (dispatcher.py) within a session (session.py). Each task has a thread that keeps the
rules of docs/extend/clients.md#runners (lease.py), and calls the function in that thread (threads.py) or in a process
(processes.py). A further process covers what the program cannot do while it is blocked or dead (watchdog.py).
"""

from .clock import now
from .task import Function, Task
from .worker import Worker

__all__ = ["Function", "Task", "Worker", "now"]
