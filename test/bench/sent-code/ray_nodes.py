"""`ray_nodes.py PORT`: three Ray nodes with one CPU each, which take jobs on that port until stdin ends."""

import sys

from first_point import WORKERS
from ray.cluster_utils import Cluster

# A node that looks for TPUs, and finds a device like one, asks the metadata server of Google's cloud.
NODE = {"num_cpus": 1, "resources": {"TPU": 0}, "node_ip_address": "127.0.0.1", "dashboard_agent_listen_port": 0}

cluster = Cluster()
try:
    cluster.add_node(**NODE, include_dashboard=True, dashboard_host="127.0.0.1", dashboard_port=int(sys.argv[1]))
    for _ in range(WORKERS - 1):
        cluster.add_node(**NODE)
    print(f"ready {cluster.address}", flush=True)
    sys.stdin.read()
finally:
    cluster.shutdown()
