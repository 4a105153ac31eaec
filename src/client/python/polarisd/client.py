"""PolarisClient: jobs, datasets, results and queries of a cluster."""

from __future__ import annotations

import functools
import json
import logging
import math
import sys
import time
import uuid
from typing import IO, Any, Callable, Iterable, Iterator, List, Mapping, Optional, Sequence, Union
from urllib.parse import quote

from . import _batches, mapping, streams, tables
from ._arrow.reader import read_batches, read_schema, reader_of
from ._bulk_actions import act_on_each
from ._fields import check_fields
from ._logs import read_logs
from ._rerun.driver import REUSE_SECONDS
from ._row_types import STREAM_PLACES, RowTypes
from .callee import guard
from .code.archive import Archive, Path, Source, pack
from .code.sending import with_code
from .errors import PolarisError, _ignoring, _submitting, error_in, range_text
from .events import follow
from .results import _whole_or_part, follow_result
from .tagged import pack_params
from .transport import SILENCE_SECONDS, TIMEOUT, TRY_TIMEOUT, Answer, Nodes
from .types import Job

LOOK_SECONDS = 0.25
"""Poll interval of `watch` and `wait`."""
PLAN_SECONDS = 30.0
"""Added to the timeout of a submit while the Master of the job type plans the range."""
SPEEDS = ("ratePerSecond", "etaSeconds", "etaLowSeconds", "etaHighSeconds")
BATCH_JOBS, BATCH_BYTES = 100, 504 << 10
"""Limits of one batch request. A node accepts 100 jobs and a body of 512 KiB, including the defaults that are added."""
FINISHED = ("done", "failed", "cancelled")
_STREAM_ROWS = 10_000
"""Default rows per batch. This many typical rows take a few megabytes."""
LOG = logging.getLogger("polarisd")


class PolarisClient:
    """Client of a Polaris cluster. Threads may share it.

    >>> polaris = PolarisClient(["http://10.0.0.1:7070", "http://10.0.0.2:7070"])
    >>> polaris = PolarisClient("https://10.0.0.1:7070", ca="ca.pem", token=secret, namespace="growth")

    Without `urls` it uses POLARIS_URL, or http://127.0.0.1:7070. The other settings of the command line work as well:
    POLARIS_TOKEN, POLARIS_NAMESPACE, POLARIS_TLS_CA, POLARIS_TLS_CERT and POLARIS_TLS_KEY. Calls are repeated on the
    next node for `timeout` seconds, and then raise a `PolarisError`. Ids of jobs may be shortened while they are unambiguous.
    """

    def __init__(
        self,
        urls: Union[str, Sequence[str], None] = None,
        *,
        token: Optional[str] = None,
        namespace: Optional[str] = None,
        ca: Optional[str] = None,
        cert: Optional[str] = None,
        key: Optional[str] = None,
        timeout: float = TIMEOUT,
    ) -> None:
        self._timeout = timeout
        self._producers: dict[str, streams.Producer] = {}
        self._nodes = Nodes(urls, token=token, namespace=namespace, ca=ca, cert=cert, key=key, timeout=timeout)

    def request(self, /, method: str, path: str, body: Any = None, **query: Any) -> Any:
        """Sends any request of the HTTP API and returns its JSON.

        >>> polaris.request("GET", "/v1/workers", limit=10)["workers"]
        """
        return self._nodes.call(method, path, body, query=query).json()

    def health_check(self) -> dict[str, Any]:
        """Asks all nodes whether they accept requests; `ready` is true if any does. A node that cannot be reached raises nothing.

        >>> polaris.health_check()
        {'ready': True, 'nodes': [{'url': 'http://127.0.0.1:7070', 'ready': True, 'detail': 'ok'}]}
        """
        nodes = self._nodes._health()
        return {"ready": any(node["ready"] for node in nodes), "nodes": nodes}

    def cache_stats(self) -> dict[str, Any]:
        """Returns `hits`, `misses`, `hitRate`, `evictions`, `pieces` and `bytes` of one node's cache for data of other nodes or S3."""
        return self.request("GET", "/v1/cache")

    # ---- jobs

    def submit(
        self,
        name: Optional[str] = None,
        start: Optional[int] = None,
        end: Optional[int] = None,
        *,
        code: Union[Source, Archive, None] = None,
        folder: Optional[Path] = None,
        points: Optional[str] = None,
        input: Optional[str] = None,
        from_: Union[int, str, None] = None,
        metadata: Optional[Mapping[str, Any]] = None,
        options: Optional[Mapping[str, Any]] = None,
        title: Optional[str] = None,
        labels: Optional[Mapping[str, str]] = None,
        id: Optional[str] = None,
        reuse: Optional[str] = None,
        rerun_at: Optional[Sequence[Sequence[int]]] = None,
    ) -> Job:
        """Submits a job of the type `name` over the points from `start` to before `end`.

        >>> polaris.submit("mail", 0, 1000, metadata={"template": "welcome"}, options={"pointsPerSecond": 100})
        >>> polaris.submit("mail", points="1,5,9:100:10")  # points, ranges and steps
        >>> polaris.submit("shout", input="words")  # one point per row of a dataset
        >>> polaris.submit("wordcount", input="log", from_="end")  # rows of a stream as they come
        >>> polaris.submit(code="./score.py:score", input="customers")  # or the function itself; its files are sent
        >>> polaris.submit("exec", code=".", input="photos", metadata={"command": ["./tag.sh", "{row.path}"]})
        >>> polaris.submit("sql", metadata={**backfill, "transform": "./slug.py:slug"})

        A function is sent with the Python files around it, or with all files of `folder`.
        The same submit with the same `id`, a UUIDv4, returns the same job. Without a range, points and an input, the job type plans it.
        With `reuse`, the id of an earlier job, the rows of the input that it has done start as done, except the ranges `rerun_at`.
        """
        guard.refuse_at_import()
        transform = _transform_of(name, metadata)
        archive = _archive_of(code or transform, folder, transform is not None)
        if archive is None and name is None:
            raise TypeError("submit() needs the name of a job type, or code=")
        if archive is not None and archive.name != "exec" and metadata and isinstance(metadata.get("params"), Mapping):
            metadata = {**metadata, "params": pack_params(metadata["params"])}
        check_fields(metadata, name)
        given = {
            "start": start,
            "end": end,
            "points": points,
            "input": input,
            "from": from_,
            "metadata": metadata,
            "options": options,
            "title": title,
            "labels": labels,
            "reuse": reuse,
            "rerunAt": rerun_at,
        }
        body = {"name": name or (archive and archive.name), "id": id or str(uuid.uuid4()), **{k: v for k, v in given.items() if v is not None}}
        is_planned = start is None and points is None and input is None
        timeout = self._timeout + (REUSE_SECONDS if reuse else PLAN_SECONDS if is_planned else 0)
        is_long = is_planned or reuse is not None
        with _submitting([str(body["id"])]):
            job: Job = with_code(
                self._nodes, archive, lambda fields: self._nodes.call("POST", "/v1/jobs", {**body, **fields}, timeout=timeout, long=is_long).json()
            )
        _log_warnings([job])
        return job

    def map(
        self,
        function: Union[Callable[..., Any], str],
        rows: Iterable[Any],
        *,
        chunk: Optional[int] = None,
        chunk_as: Optional[str] = None,
        match: Union[str, bool, Mapping[str, str], None] = None,
        parallel: Optional[int] = None,
        processes: Optional[int] = None,
        params: Optional[Mapping[str, Any]] = None,
        python: Union[str, Sequence[str], None] = None,
        folder: Optional[Path] = None,
        options: Optional[Mapping[str, Any]] = None,
        title: Optional[str] = None,
        labels: Optional[Mapping[str, str]] = None,
        again: bool = False,
        reuse: bool = False,
        amend: bool = False,
        return_exceptions: bool = False,
        run_name: Optional[str] = None,
    ) -> Iterator[Any]:
        """Starts a job that calls `function` for each of `rows`, and yields the answers in order as they arrive.

        >>> if __name__ == "__main__":  # workers import the file of the function
        ...     for answer in polaris.map(score, rows):
        ...         print(answer)

        Repeating an unfinished call continues its job: all answers are yielded, but only rows without an answer run. Once the answers
        are delivered, the same call runs all rows, as with `again`. A row that has failed raises `RowFailed` in its place.
        If you have corrected only failed rows, only those run. `reuse` skips the rows that the previous call has done.
        `amend` keeps the answers of that call although the code has changed. With `chunk`, `match` names the key by which answers
        are matched to rows, such as "id". With `return_exceptions`, a `RowFailed` is yielded and the iteration goes on.
        A row that is done under a `run_name` does not run again, and every other row does.
        """
        guard.refuse_map()
        archive, items = pack(function, folder), mapping.items_of(rows)
        if archive.name == "exec":
            raise TypeError(f"map() needs a function or FILE.py:NAME, and {function!r} is a folder")
        if not items:
            return iter(())
        metadata = {"chunk": chunk, "chunkAs": chunk_as, "match": match, "params": params, "python": python}
        fields = mapping._fields(items, metadata, options, title, labels, parallel=parallel, processes=processes, return_exceptions=return_exceptions)
        return mapping.start(self, archive, items, fields, again=again, reuse=reuse, amend=amend, run_name=run_name, return_exceptions=return_exceptions)

    def submit_batch(self, jobs: Sequence[Mapping[str, Any]]) -> List[dict[str, Any]]:
        """Submits many jobs with few requests. Each is a body of `POST /v1/jobs`, with a range, points or an input.

        >>> polaris.submit_batch([{"name": "mail", "input": "spain"}, {"name": "mail", "input": "italy"}])

        Returns `id`, `created` and `error` for each, in their order: a `PolarisError` if this job was refused, or None. Raises
        a `PolarisError` if a job is malformed, and the jobs after it are not submitted.
        """
        guard.refuse_at_import()
        for at, job in enumerate(jobs):
            check_fields(job.get("metadata"), job.get("name"), f"jobs.{at}.metadata")
        results: List[dict[str, Any]] = []
        for body in _bodies([{**job, "id": job.get("id") or str(uuid.uuid4())} for job in jobs]):
            with _submitting([job["id"] for job in body], [result["id"] for result in results]):
                answer = self.request("POST", "/v1/jobs/batch", {"jobs": body})
            for result in answer["results"]:
                problem = result.pop("problem")
                results.append({**result, "error": problem and error_in(problem, problem["status"])})
        _log_warnings(results)
        return results

    def list(
        self,
        *,
        limit: int = 100,
        state: Optional[str] = None,
        name: Optional[str] = None,
        labels: Optional[Mapping[str, str]] = None,
        search: Optional[str] = None,
    ) -> List[Job]:
        """Lists jobs, the newest first.

        >>> polaris.list(state="running,paused", labels={"team": "growth"})
        """
        wanted = [f"{key}={value}" for key, value in (labels or {}).items()]
        return self._listed("jobs", limit, state=state, name=name, search=search, label=wanted)

    def _listed(self, what: str, limit: int, **query: Any) -> List[Any]:
        found: List[Any] = []
        after = None
        while len(found) < limit:
            page = self.request("GET", f"/v1/{what}", limit=min(limit - len(found), 1000), after=after, **query)
            found += page[what]
            after = page["next"]
            if after is None:
                break
        return found

    def show(self, id: str) -> Job:
        """Returns a job with its progress.

        >>> polaris.show(id)["progress"]["done"]
        420000
        """
        return self.request("GET", _job(id))

    def watch(self, id: str) -> Iterator[Job]:
        """Yields the job each time that it has changed, until it has ended.

        >>> for job in polaris.watch(id):
        ...     print(job["state"], job["progress"]["done"], "of", job["progress"]["total"])

        A paused job can be resumed, so watching continues: check `state` and `reason`.
        """
        last = None
        while True:
            job = self._look(id, None)
            # The speed changes with each poll.
            counts = {name: number for name, number in job["progress"].items() if name not in SPEEDS}
            now = {**job, "progress": counts}
            if now != last:
                yield job
            if job["state"] in FINISHED:
                return
            last = now
            time.sleep(LOOK_SECONDS)

    def wait(self, id: str, timeout: Optional[float] = None, *, row: Optional[int] = None) -> Job:
        """Returns the job when it has ended. After `timeout` seconds it raises TIMED_OUT, and the job continues.

        >>> polaris.wait(id)["succeeded"]
        True

        With `row`, it returns as soon as that row is done; with partitions, when all have applied it. It raises BAD_RANGE if the job
        will never have the row, and FAILED_RANGES if it has failed, or a partition has failed before it.
        """
        begun = time.monotonic()
        job = self._poll(id, begun, timeout, row)
        while job is None:
            job = self._held_poll(id, begun, timeout, row)
        return job

    def _held_poll(self, id: str, begun: float, timeout: Optional[float], row: Optional[int]) -> Optional[Job]:
        """Takes LOOK_SECONDS, unless the job ends sooner."""
        due = time.monotonic() + LOOK_SECONDS
        hold = LOOK_SECONDS if self._timeout > 2 * LOOK_SECONDS else 0
        job = self._poll(id, begun, timeout, row, {"Polaris-Wait-Ms": str(round(hold * 1000))})
        if job is None:
            # Keep the interval even if the request was not held.
            time.sleep(max(0, due - time.monotonic()))
        return job

    def _poll(
        self, id: str, begun: float, timeout: Optional[float], row: Optional[int], headers: Optional[Mapping[str, str]] = None
    ) -> Optional[Job]:
        deadline = None if timeout is None else begun + timeout
        job = self._look(id, deadline, headers)
        if (row is not None and self._is_done(job, row)) or job["state"] in FINISHED:
            return job
        if deadline is not None and time.monotonic() >= deadline:
            raise PolarisError("TIMED_OUT", f"job {id} is {job['state']} after {timeout} s")
        return None

    def _is_done(self, job: Mapping[str, Any], row: int) -> bool:
        id, keyed = job["id"], job.get("partitions")
        if job.get("deleted"):
            return False
        end = job["end"] if job.get("stream", {}).get("sealed", True) else math.inf
        if not job["start"] <= row < end:
            rows = range_text(job["start"], end)
            raise PolarisError("BAD_RANGE", f"job {id} has the rows {rows}, and {row} is not among them")
        if keyed is None:
            ranges = self.request("GET", f"{_job(id)}/ranges")
            if ranges.get("hasMoreRanges"):
                ranges = self.request("GET", f"{_job(id)}/ranges?range={row}:{row + 1}")
            failures = [one for one in ranges["failed"] if one["start"] <= row < one["end"]]
            is_done = any(first <= row < last for first, last in ranges["done"])
        else:
            failures = [one for one in self.failures(id)["partitions"] if one["start"] <= row] if keyed["failed"] else []
            is_done = keyed["position"] > row
        if failures:
            raise PolarisError("FAILED_RANGES", f"job {id} failed at row {failures[0]['start']}: {failures[0]['error']}")
        return is_done

    def _look(self, id: str, deadline: Optional[float], headers: Optional[Mapping[str, str]] = None) -> Job:
        # The cluster may restart while a program waits.
        left = self._timeout if deadline is None else max(deadline - time.monotonic(), TRY_TIMEOUT)
        return self._nodes.call("GET", _job(id), headers=headers, timeout=min(left, self._timeout), patient=True).json()

    def pause(self, id: str) -> Job:
        """Pauses a job: its tasks stop after their current point."""
        return self._act(id, "pause", "paused")

    def resume(self, id: str, *, code: Optional[Source] = None, folder: Optional[Path] = None) -> Job:
        """Resumes a paused job. With `code`, as for `submit`, the remaining points run with the new code."""
        return self._act(id, "resume", "pending", "running", archive=self._repaired(id, code, folder))

    def cancel(self, id: str) -> Job:
        """Cancels a job permanently. What is done stays done."""
        return self._act(id, "cancel", "cancelled")

    def delete_job(self, id: str) -> Job:
        """Deletes a finished job with the data that only it holds. Its `map` or `polaris run` then needs `again`."""
        # Only the complete id finds a deleted job, as a repeated request must.
        return self.request("DELETE", _job(self.show(id)["id"]))

    def act_on_jobs(
        self, action: str, ids: Optional[Sequence[str]] = None, *, labels: Optional[Mapping[str, str]] = None, uncertain: bool = False
    ) -> List[dict[str, Any]]:
        """Pauses, resumes, cancels, retries or deletes the jobs with these ids, or those with the labels that the action can change.

        >>> polaris.act_on_jobs("cancel", labels={"batch": "42"})

        Returns `id`, `job` and `error` for each. A job that is refused has a `PolarisError`, and does not stop the others.
        Raises NOT_FOUND if no job has the labels.
        """
        return act_on_each(self, action, ids, labels, uncertain)

    def approve(self, id: str) -> Job:
        """Approves a job whose job type requires it, so that the job starts."""
        return self._act(id, "approve", "pending", "running", "done")

    def acknowledge(self, id: str) -> Job:
        """Leaves a job out of the findings of `polaris doctor` until something new goes wrong."""
        return self.request("POST", f"{_job(id)}/acknowledge")

    def retry(
        self,
        id: str,
        start: Optional[int] = None,
        end: Optional[int] = None,
        *,
        uncertain: bool = False,
        code: Optional[Source] = None,
        folder: Optional[Path] = None,
    ) -> Job:
        """Runs failed points again, all or those from `start` to before `end`. `uncertain` ones may then take effect twice.

        >>> polaris.retry(id, code="./score.py:score")  # with repaired code, as for `submit`
        """
        return self._act(id, "retry", body={"uncertain": uncertain, **_range(start, end)}, archive=self._repaired(id, code, folder))

    def skip(self, id: str, start: Optional[int] = None, end: Optional[int] = None) -> Job:
        """Gives up the failed rows for a stream, partitions or a Master permanently: all, or from `start` to before `end`."""
        return self._act(id, "skip", body=_range(start, end))

    def _repaired(self, id: str, code: Optional[Source], folder: Optional[Path]) -> Optional[Archive]:
        """Archives the new code for the rest of a job. The transform of a backfill is archived as another kind than the function of a job."""
        job = {} if code is None else self.request("GET", _job(id))
        return _archive_of(code, folder, _transform_of(job.get("name"), job.get("metadata")) is not None)

    def set(self, /, id: str, metadata: Optional[Mapping[str, Any]] = None, **options: Any) -> Job:
        """Changes options of a job that has not ended, and settable fields of its `metadata`, where None removes a field.

        >>> polaris.set(id, parallel=8, pointsPerSecond=1000, priority=5)
        """
        check_fields(metadata)
        body: dict[str, Any] = {} if metadata is None else {"metadata": metadata}
        if options or metadata is None:
            body["options"] = options
        job: Job = self.request("PATCH", _job(id), body)
        _log_warnings([job])
        return job

    def label(self, /, id: str, **labels: Optional[str]) -> Job:
        """Changes labels of a job; None removes one.

        >>> polaris.label(id, team="growth", draft=None)
        """
        return self.request("PATCH", _job(id), {"labels": labels})

    def verify(self, id: str, *, sink: bool = False) -> dict[str, Any]:
        """Proves whether every point was worked.

        With `sink`, the sink of a finished exactly-once job is asked again. Points that it has lost become failed ones.

        >>> polaris.verify(id)["covered"]
        True
        """
        path = f"{_job(id)}/verify"
        if not sink:
            return self.request("GET", path)
        return self._nodes.call("POST", path, timeout=self._timeout + 2 * PLAN_SECONDS, long=True).json()

    def failures(self, id: str, *, with_input: bool = False) -> dict[str, Any]:
        """Returns `failed` and `uncertain` ranges with error, worker and time; `with_input` adds their rows as `input`."""
        return self.request("GET", f"{_job(id)}/failures", input=bool(with_input) or None)

    def logs(self, id: str, *, follow: bool = False, failed: bool = False, tail: Optional[int] = None) -> Iterator[dict]:
        """Yields what the tasks of a job printed.

        >>> for line in polaris.logs(id, follow=True):
        ...     print(line["worker"], line["text"])
        """
        yield from read_logs(self._nodes, f"{_job(id)}/logs", follow, failed, tail)

    def events(
        self, *, job: Optional[str] = None, topics: Sequence[str] = (), since: Optional[int] = None
    ) -> Iterator[dict[str, Any]]:
        """Yields what happens in the cluster, without an end: to one job, or about topics such as `jobs` and `workers`.

        >>> for event in polaris.events(topics=["jobs"]):
        ...     print(event["event"], event)

        It continues at another node when one is lost, and may then repeat events; if any are missing, an event `gap` says so.
        `since` is the `index` of an event: the events after it are replayed first, as far as the node still has them.
        """
        return follow(self._nodes, since, job=job, topic=",".join(topics) or None)

    # ---- tables

    def store(
        self,
        name: str,
        table: Any,
        *,
        ttl: Optional[float] = None,
        types: Optional[Mapping[str, str]] = None,
    ) -> dict[str, Any]:
        """Stores a table as a dataset: rows, columns, or a table of pandas, polars or pyarrow.

        >>> polaris.store("words", [{"id": 1, "word": "one"}, {"id": 2, "word": "two"}])
        >>> polaris.store("words", {"id": [1, 2], "word": ["one", "two"]}, ttl=3600)
        >>> polaris.store("sales", pandas.read_csv("sales.csv", chunksize=10_000))

        An iterator of rows, of lists of rows or of tables passes through a temporary file, and may be larger than memory.
        The dataset is on the disks of a majority when this returns. Column types follow from all rows, or are given: `{"id": "int64"}`.
        """
        seen = RowTypes()

        def put(kind: str, body: Union[bytes, IO[bytes]], size: int) -> dict[str, Any]:
            ttl_ms = None if ttl is None else round(ttl * 1000)
            headers = {"Content-Type": kind, "Content-Length": str(size)}
            return self._nodes.upload("PUT", _dataset(name), body, size, headers, ttlMs=ttl_ms, types=_types({**seen.found(), **(types or {})}, kind)).json()

        if not _batches.is_batched(table):
            kind, body = tables.encode(table, types, seen)
            return put(kind, body, len(body))
        with _batches.spool() as file:
            kind = _batches.write(file, table, types, seen)
            return put(kind, file, file.tell())

    def load(self, name: str, form: Optional[str] = None) -> Any:
        """Loads a dataset: as a pandas.DataFrame where pandas is installed, and otherwise as rows.

        >>> polaris.load("words", "rows")
        [{'id': 1, 'word': 'one'}, {'id': 2, 'word': 'two'}]

        `form` is `rows`, `pandas` or `arrow`, which is a pyarrow.Table.
        """
        return self._table(_dataset(name), None, form)[1]

    def query(self, sql: str, form: Optional[str] = None) -> Any:
        """Returns the answer to a query over datasets, in the same forms as `load`.

        >>> polaris.query("SELECT count(*) AS n FROM words", "rows")
        [{'n': 2}]
        """
        return self._table("/v1/query", {"sql": sql}, form)[1]

    def result(
        self, id: str, form: Optional[str] = None, *, partial: bool = False, numbered: bool = False, with_input: bool = False
    ) -> Any:
        """Returns the rows that a job has made, in the same forms as `load`.

        Raises WRONG_STATE if the result is incomplete, unless `partial` is true. With partitions, `numbered` adds the columns
        `partition` and `row`. `with_input` begins each row with the columns of its input row.
        """
        read = functools.partial(self._table, f"{_job(id)}/result", None, form, numbered=numbered or None, input=with_input or None)
        if partial:
            return _whole_or_part(read)[1]
        answer, table = read()
        _require_complete(answer, id)
        return table

    def load_stream(self, name: str, form: Optional[str] = None, *, rows: int = _STREAM_ROWS) -> Iterator[Any]:
        """Yields a dataset in batches of `rows`, in the forms of `load`. It passes through a temporary file, and may be larger than memory.

        >>> total = sum(frame["price"].sum() for frame in polaris.load_stream("sales"))
        """
        return _batches.read(self._fetcher(_dataset(name)), form, rows)

    def query_stream(self, sql: str, form: Optional[str] = None, *, rows: int = _STREAM_ROWS) -> Iterator[Any]:
        """Yields the answer to a query in batches, as `load_stream` does."""
        return _batches.read(self._fetcher("/v1/query", {"sql": sql}), form, rows, is_query=True)

    def result_stream(
        self, id: str, form: Optional[str] = None, *, rows: int = _STREAM_ROWS, partial: bool = False, numbered: bool = False, with_input: bool = False
    ) -> Iterator[Any]:
        """Yields the table of `result` in batches, as `load_stream` does."""
        fetcher = functools.partial(self._fetcher, f"{_job(id)}/result", numbered=numbered or None, input=with_input or None)

        def fetch(kind: str) -> Answer:
            return _whole_or_part(lambda **part: fetcher(**part)(kind)) if partial else _require_complete(fetcher()(kind), id)

        return _batches.read(fetch, form, rows)

    def follow(self, id: str, *, numbered: bool = False, with_input: bool = False) -> Iterator[dict[str, Any]]:
        """Yields the rows of a result as they are committed, each once, until the job ends.

        >>> for row in polaris.follow(id):
        ...     print(row["word"], row["total"])
        """
        return follow_result(self._nodes, _job(id), numbered, with_input)

    def delete(self, name: str) -> dict[str, Any]:
        """Deletes a dataset, and returns its description."""
        return self._delete(_dataset(name)) or {"name": name}

    def _delete(self, path: str) -> Any:
        try:
            return self.request("DELETE", path)
        except PolarisError as error:
            # An earlier attempt may have deleted it.
            if not (error.unsure and error.code == "NOT_FOUND"):
                raise
            return None

    # ---- limits

    def set_limit(self, /, name: str, **rates: Union[str, int, None]) -> dict[str, Any]:
        """Creates or replaces a limit: rates by unit, and `tasks` at a time. Jobs name it in their option `limits`.

        >>> polaris.set_limit("models", requests="5000/min", tokens="2e6/min")
        """
        return self.request("PUT", _limit(name), rates)

    def limit(self, name: str) -> dict[str, Any]:
        """Returns a limit and its current usage."""
        return self.request("GET", _limit(name))

    def limits(self) -> List[dict[str, Any]]:
        """Lists all limits by name, with their current usage."""
        return self._listed("limits", sys.maxsize)

    def delete_limit(self, name: str) -> None:
        """Deletes a limit that no unfinished job names."""
        self._delete(_limit(name))

    # ---- keyed state

    def partitions(self, id: str) -> List[dict[str, Any]]:
        """Lists the partitions of a job with `owner`, `position`, `lagRows`, `keys` and `failure`."""
        return self.request("GET", f"{_job(id)}/partitions")["partitions"]

    def keys(self, id: str) -> dict[str, Any]:
        """Returns the values of all keys of a job, as they were after the rows of its input below `position`.

        >>> polaris.keys(id)
        {'position': 2, 'values': {'be': 2, 'to': 2}}
        """
        return self._keys(id, None)

    def value(self, id: str, key: Union[str, int], default: Any = None) -> Any:
        """Returns the value of one key of a job, or `default` if it has none.

        >>> polaris.value(id, "be")
        2
        """
        with _ignoring("NOT_FOUND"):
            return self._keys(id, str(key))["values"][str(key)]
        return default

    def _keys(self, id: str, key: Optional[str]) -> dict[str, Any]:
        # A node announces no number of keys, so only Arrow shows whether all have arrived.
        answer = self._fetcher(f"{_job(id)}/keys", stream=None, key=key)(tables.ARROW)
        read = reader_of(answer.body)
        batches = read_batches(read, fields) if (fields := read_schema(read)) else ()
        values = {name: json.loads(text) for names, texts in batches for name, text in zip(names, texts)}
        return {"position": int(answer.headers["polaris-position"]), "values": values}

    # ---- streams

    def append(self, stream: str, table: Any, *, types: Optional[Mapping[str, str]] = None) -> dict[str, Any]:
        """Appends rows to a stream, each of them once: a row, rows, columns, or a table of pandas, polars or pyarrow.

        >>> polaris.append("orders", [{"article": "pen", "quantity": 3}])
        {'stream': 'orders', 'start': 0, 'end': 1, 'repeated': False}

        The first append creates the stream, with the column types that `store` would give, and 18 places for decimals.
        `start` and `end` are the numbers of the rows.
        """
        seen = RowTypes()
        kind, body = tables.encode(streams.as_table(table), types, seen)
        producer = self._producers.setdefault(stream, streams.Producer(self._nodes, stream))
        if kind != tables.ARROW:
            body = producer.fitted(body, types or {})
        return producer.append(body, kind, _types({**seen.found(STREAM_PLACES), **(types or {})}, kind))

    def rows(
        self, stream: str, start: Union[int, str, None] = None, *, follow: bool = False
    ) -> Iterator[tuple[int, dict[str, Any]]]:
        """Yields the rows of a stream with their numbers, from the row `start` on, or from `"end"`.

        >>> for number, row in polaris.rows("orders", follow=True):
        ...     print(number, row["article"])

        With `follow`, it waits for further rows until the stream is sealed.
        """
        return streams.read(self._nodes, stream, start, follow)

    def add_columns(self, stream: str, types: Mapping[str, str]) -> dict[str, Any]:
        """Adds columns to a stream, which earlier rows lack, or widens them: `{"coupon": "utf8", "price": "float64"}`."""
        columns = [{"name": name, "type": kind} for name, kind in types.items()]
        return self.request("PATCH", streams.path_of(stream), {"addColumns": columns})

    def seal(self, stream: str) -> dict[str, Any]:
        """Seals a stream: it gets no more rows, and jobs over it end when all rows are done."""
        return self.request("POST", f"{streams.path_of(stream)}/seal")

    def _fetcher(self, path: str, body: Any = None, stream: Optional[float] = SILENCE_SECONDS, **query: Any) -> Callable[[str], Answer]:
        """Returns a function that requests the table in a media type."""
        # A query computes before its first byte.
        method, timeout = ("GET", SILENCE_SECONDS) if body is None else ("POST", 10 * SILENCE_SECONDS)
        return lambda kind: self._nodes.call(method, path, body, query=query, headers={"Accept": kind}, timeout=timeout, long=True, stream=stream)

    def _table(self, path: str, body: Any, form: Optional[str], **query: Any) -> tuple[Answer, Any]:
        form = tables._chosen_form(form)
        fetch = self._fetcher(path, body, stream=None, **query)

        def types() -> Mapping[str, tables.ColumnType]:
            return tables.fetch_types(self._nodes, path, query) if body is None else tables.column_types(fetch(tables.ARROW).body)

        if tables._travels_as_arrow(form):
            answer = fetch(tables.ARROW)
            arrow = tables.decode_arrow(answer.body)
            return answer, arrow if form == "arrow" else tables.frame_of_arrow(arrow)
        answer = fetch(tables.LINES)
        rows = tables.decode_rows(answer.body, types, is_costly=body is not None)
        return answer, rows if form == "rows" else tables.frame_of_rows(rows, types)

    def _act(self, id: str, action: str, *aims: str, body: Optional[dict[str, Any]] = None, archive: Optional[Archive] = None) -> Job:
        """Applies an action to a job.

        @param aims the states that the action leads to, if it changes the state
        """
        try:
            return with_code(self._nodes, archive, lambda fields: self.request("POST", f"{_job(id)}/{action}", {**(body or {}), **fields} or body))
        except PolarisError as error:
            # An earlier attempt may have succeeded without an answer.
            if not (error.unsure and error.code == "WRONG_STATE"):
                raise
            job = self.show(id)
            if (aims and job["state"] not in aims) or not _has_code(job, archive):
                raise
            return job


def _range(start: Optional[int], end: Optional[int]) -> dict[str, Any]:
    return {} if start is None and end is None else {"range": [start, end]}


def _transform_of(name: Optional[str], metadata: Optional[Mapping[str, Any]]) -> Optional[str]:
    transform = metadata.get("transform") if name == "sql" and metadata else None
    return transform if isinstance(transform, str) else None


def _archive_of(code: Union[Source, Archive, None], folder: Optional[Path], is_transform: bool) -> Optional[Archive]:
    if code is None and folder is not None:
        raise TypeError("folder= goes with a function; the folder of a program is code=")
    return code if code is None or isinstance(code, Archive) else pack(code, folder, is_transform=is_transform)


def _has_code(job: Mapping[str, Any], archive: Optional[Archive]) -> bool:
    return archive is None or job.get("code", {}).get("version") == archive.version


def _log_warnings(answers: Sequence[Mapping[str, Any]]) -> None:
    # Not `warnings.warn`: with `-W error` it would raise for a job that has been submitted.
    for warning in dict.fromkeys(text for answer in answers for text in answer.get("warnings", ())):
        LOG.warning("polaris: %s", warning)


def _require_complete(answer: Answer, id: str) -> Answer:
    if answer.headers.get("polaris-complete") != "true":
        answer.response.close()
        raise PolarisError("WRONG_STATE", f"the result of job {id} is not complete: the job is {answer.headers.get('polaris-state')}")
    return answer


def _dataset(name: str) -> str:
    return f"/v1/datasets/{quote(name, safe='')}"


def _limit(name: str) -> str:
    return f"/v1/limits/{quote(name, safe='')}"


def _job(id: str) -> str:
    return f"/v1/jobs/{quote(id, safe='')}"


def _bodies(jobs: Sequence[Mapping[str, Any]]) -> Iterator[Sequence[Mapping[str, Any]]]:
    """Splits jobs into requests that a node accepts."""
    body: List[Mapping[str, Any]] = []
    size = 0
    for job in jobs:
        length = len(json.dumps(job)) + 2
        if body and (len(body) == BATCH_JOBS or size + length > BATCH_BYTES):
            yield body
            body, size = [], 0
        body.append(job)
        size += length
    if body:
        yield body


def _types(types: Optional[Mapping[str, str]], media: str) -> Optional[str]:
    # JSON, since the name of a column may have a comma.
    return json.dumps(dict(types)) if types and media != tables.ARROW else None
