"""The worker of the package as a user starts it: python3 package_worker.py URL TYPE COPIES OPTIONS"""

import json
import os
import sys

import subject
from polarisd import Task, Worker

url, job_type, copies, options = sys.argv[1:]
worker = Worker(url, **json.loads(options))


@worker.task(job_type)
def work(point: int, task: Task) -> None:
    subject.work(point, task.epoch, task.metadata, lambda: task.stopped)


if __name__ == "__main__":
    if copies == "2":
        os.fork()
    worker.run()
