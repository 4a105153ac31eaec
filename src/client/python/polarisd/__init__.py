"""Client and workers for a Polaris cluster.

>>> from polarisd import PolarisClient
>>> polaris = PolarisClient("http://127.0.0.1:7070")
>>> job = polaris.submit("exec", 0, 1000, metadata={"command": ["./resize.sh", "{start}", "{end}"]})
>>> polaris.wait(job["id"])["state"]
'done'

`Worker` runs the points of jobs in functions of your own program.
"""

from . import version
from .client import PolarisClient
from .errors import NonRetryable, PolarisError, RetryAfter, ServiceUnavailable
from .types import Job, Progress
from .worker import Task, Worker

__version__ = version.version()
__all__ = ["Job", "NonRetryable", "PolarisClient", "PolarisError", "Progress", "RetryAfter", "ServiceUnavailable", "Task", "Worker"]
