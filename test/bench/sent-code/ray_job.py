"""The entry point of the Ray job: one task for each node."""

import ray
from first_point import WORKERS, first_point

ray.init()
task = ray.remote(num_cpus=1)(first_point)
ray.get([task.remote(point) for point in range(WORKERS)])
