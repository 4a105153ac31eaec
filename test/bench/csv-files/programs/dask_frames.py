"""`dask_frames.py WORKLOAD RESULT INPUT [TABLE]`: runs a workload on a local Dask cluster of the default size."""

import sys
from collections.abc import Callable

import dask.dataframe as dd
from distributed import Client, LocalCluster
from distributed.comm import inproc

# Otherwise each process may look for its own address by connecting a socket to a public one.
inproc.global_manager._ip = "127.0.0.1"


def weather(path: str) -> dd.DataFrame:
    rows = dd.read_csv(path, sep=";")
    rows["tenths"] = (rows.temperature * 10).round().astype("int64")
    return rows.groupby("station").tenths.agg(["min", "max", "sum", "count"]).reset_index()


def groups(path: str) -> dd.DataFrame:
    return dd.read_csv(path).groupby("id3").v1.agg(["sum", "count"]).reset_index().rename(columns={"id3": "key"})


def join(path: str, table: str) -> dd.DataFrame:
    return dd.read_csv(path).merge(dd.read_csv(table), on="customer")[["id", "name", "country", "cents"]]


def etl(path: str) -> dd.DataFrame:
    rows = dd.read_csv(path)
    rows = rows.assign(email=rows.email.str.lower(), month=rows.day.str[:7], total=rows.quantity * rows.cents)
    return rows[["id", "customer", "email", "month", "quantity", "total"]]


WORKLOADS: dict[str, Callable[..., dd.DataFrame]] = {"weather": weather, "groups": groups, "join": join, "etl": etl}


def main(workload: str, result: str, *inputs: str) -> None:
    # Even without a dashboard, the scheduler serves HTTP.
    scheduler = {"dashboard": False, "dashboard_address": "127.0.0.1:0"}
    nodes = LocalCluster(host="127.0.0.1", dashboard_address=None, scheduler_kwargs=scheduler)
    with nodes, Client(nodes):
        WORKLOADS[workload](*inputs).to_csv(result, single_file=True, index=False)


if __name__ == "__main__":
    main(*sys.argv[1:])
