"""A wrapped pool behaves as the bare one. These tests share the node of this process."""

import collections
import contextlib
import io
import itertools
import multiprocessing
import multiprocessing.pool
import threading
import time
import types
from concurrent import futures

import joblib
import pandas
import polarisd
import pytest
from polarisd._resumable import answers as codec
from polarisd._resumable import source
from polarisd._resumable.digests import Digester

Point = collections.namedtuple("Point", "x y")
POOLS = [multiprocessing.Pool, multiprocessing.pool.ThreadPool]
EXECUTORS = [futures.ThreadPoolExecutor, futures.ProcessPoolExecutor]


class Odd(Exception):
    pass


def typed(row):
    return collections.Counter(str(row)), Point(row, {row}), pandas.DataFrame({"a": [row]}).a.sum()


def even(row):
    if row == 3:
        raise Odd(row)
    return row


def outcomes(iterator, count):
    found = []
    for _ in range(count):
        try:
            found.append(next(iterator))
        except (Exception, StopIteration) as error:
            found.append(repr(error))
    return found


@pytest.mark.parametrize("kind", POOLS)
def test_a_pool_gives_the_same_answers_and_errors(kind):
    def use(pool):
        with pool:
            with pytest.raises(Odd) as raised:
                pool.map(even, range(6))
            return [
                repr(pool.map(typed, range(50))),
                pool.starmap(divmod, zip(range(9), itertools.repeat(2)), chunksize=4),
                pool.map(abs, []),
                outcomes(pool.imap(even, iter(range(5))), 6),
                outcomes(pool.imap(abs, (6 // row for row in (1, 2, 0))), 4),
                sorted(pool.imap_unordered(abs, range(-20, 0), 3)),
                (raised.value.args, "in even" in str(raised.value.__cause__)),
            ]

    assert use(polarisd.resumable(kind(2))) == use(kind(2))


@pytest.mark.parametrize("kind", EXECUTORS)
def test_an_executor_gives_the_same_answers_and_errors(kind):
    def use(executor):
        with executor:
            assert isinstance(executor, futures.Executor)
            late = executor.map(pow, range(40), itertools.repeat(2), chunksize=7)
            found = [repr(list(executor.map(typed, range(9)))), outcomes(executor.map(even, range(6)), 5), list(executor.map(abs, []))]
        return [*found, list(late)]

    assert use(polarisd.resumable(kind(2))) == use(kind(2))


@pytest.mark.parametrize("settings", [{"n_jobs": 1}, {}, {"prefer": "threads", "return_as": "generator"}, {"backend": "multiprocessing"}])
@pytest.mark.parametrize("buffersize", [None, pytest.param(8, marks=pytest.mark.nightly)])
def test_joblib_gives_the_same_answers_and_errors(settings, buffersize):
    settings = {"n_jobs": 2, **settings}

    def use(parallel):
        with pytest.raises(ZeroDivisionError):
            list(parallel(joblib.delayed(divmod)(6, row) for row in (1, 0, 2)))
        mixed = parallel([joblib.delayed(abs)(-1), joblib.delayed(round)(2.26, ndigits=1)])
        return type(mixed), list(mixed), list(parallel(joblib.delayed(collections.Counter)(str(row)) for row in range(60))), parallel.batch_size

    assert use(polarisd.resumable(joblib.Parallel(**settings), buffersize=buffersize)) == use(joblib.Parallel(**settings))


def test_all_rows_run_when_the_bare_executor_is_shut_down_and_no_answer_is_read(tmp_path):
    with futures.ThreadPoolExecutor(2) as executor:
        polarisd.resumable(executor).map(lambda row: (tmp_path / str(row)).touch(), range(300))
    assert len(list(tmp_path.iterdir())) == 300


def test_time_outs_raise_the_errors_of_the_pool():
    release = threading.Event()
    with polarisd.resumable(multiprocessing.pool.ThreadPool(1)) as pool, polarisd.resumable(futures.ThreadPoolExecutor(1)) as executor:
        answers = pool.imap(release.wait, [None])
        with pytest.raises(multiprocessing.TimeoutError):
            answers.next(0.01)
        with pytest.raises(futures.TimeoutError):
            next(executor.map(release.wait, [None], timeout=0.01))
        release.set()
        assert answers.next() is True


def test_a_row_is_retried_only_on_request_and_may_be_a_value():
    def run(**options):
        calls = collections.Counter()

        def flaky(row):
            calls[row] += 1
            if row == 2 or (row == 1 and calls[row] == 1):
                raise Odd(row)
            return row

        with polarisd.resumable(multiprocessing.pool.ThreadPool(2), return_exceptions=True, **options) as pool:
            return repr(pool.map(flaky, range(3))), [calls[row] for row in range(3)]

    assert run() == ("[0, Odd(1), Odd(2)]", [1, 1, 1])
    assert run(attempts=2) == ("[0, 1, Odd(2)]", [1, 2, 2])


def test_a_rate_and_parallel_limit_the_calls():
    lock = threading.Lock()

    def alone(row):
        assert lock.acquire(blocking=False)
        time.sleep(0.001)
        lock.release()
        return time.monotonic()

    with polarisd.resumable(futures.ThreadPoolExecutor(8), rate="20/s", parallel=1) as executor:
        began = time.monotonic()
        assert max(executor.map(alone, range(41))) - began >= 1


def interval_of_call(row):
    began = time.monotonic()
    time.sleep(0.005)
    return began, time.monotonic()


@pytest.mark.parametrize("backend", ["threading", pytest.param("loky", marks=pytest.mark.nightly), pytest.param("multiprocessing", marks=pytest.mark.nightly)])
def test_parallel_limits_the_workers_of_joblib(backend):
    pool = polarisd.resumable(joblib.Parallel(3, backend=backend), parallel=1)
    calls = sorted(pool(joblib.delayed(interval_of_call)((backend, row)) for row in range(20)))
    assert len(calls) == 20 and all(ended <= began for (_, ended), (began, _) in zip(calls, calls[1:]))


def test_what_is_not_recorded_is_said_once(capsys):
    with polarisd.resumable(futures.ThreadPoolExecutor(1)) as executor:
        assert [executor.submit(abs, -row).result() for row in (1, 2)] == [1, 2]
        assert len(list(executor.map(lambda row: threading.Lock(), range(3)))) == 3
        assert list(executor.map(next, [iter("a" for _ in "x"), iter("b" for _ in "x")])) == ["a", "b"]
    said = capsys.readouterr().err
    assert said.count("submit() is not recorded") == 1
    assert said.count("cannot be recorded") == 1 and "row 0, a _thread.lock," in said
    assert "its rows have a generator that cannot be pickled" in said


def test_bad_input_is_refused_by_name(monkeypatch):
    monkeypatch.setattr(source, "ROWS_MAX", 1000)
    with futures.ThreadPoolExecutor(1) as executor:
        with pytest.raises(polarisd.PolarisError, match="endless"):
            polarisd.resumable(executor).map(abs, itertools.count())
        with pytest.raises(polarisd.PolarisError, match="20/min"):
            polarisd.resumable(executor, rate="fast").map(abs, [1])
        with pytest.raises(polarisd.PolarisError, match="key="):
            polarisd.resumable(executor, delivery="at-most-once").map(id, [threading.Lock(), threading.Lock()])
        with pytest.raises(ValueError, match="one attempt"):
            polarisd.resumable(executor, delivery="at-most-once", attempts=2)
    with pytest.raises(TypeError, match="not \\[\\]"):
        polarisd.resumable([])


def test_equal_rows_have_equal_digests_and_others_do_not():
    text, cycle = "x" * 9, []
    cycle.append(Point(cycle, 1))
    equal = [([text, text], [text, "".join(text)]), ({8, 16, 24}, {24, 16, 8}), (pandas.Series([1]), pandas.Series([1])), (cycle, cycle)]
    equal.append(({"name": text}, {"".join("name"): "".join(text)}))
    for one, other in equal:
        assert Digester().line(one) == Digester().line(other)
    distinct = [1, 1.0, True, "1", b"1", (1,), [1], {1}, frozenset({1}), Point(1, 2), (1, 2), 2**70, pandas.Series([1]), pandas.Series([2]), abs, min]
    distinct += [record for one in (1, 1.0, True, "1", b"1", "\ud800") for record in ({one: None}, {"key": one})]
    assert len(set(Digester().lines(distinct))) == len(distinct)


def test_the_digest_of_a_row_does_not_depend_on_the_rows_beside_it():
    records = [{"id": at, "name": str(at)} for at in range(5)]
    others = [{"id": 10**5000}, {"text": "x" * 1000}, {"nested": [1]}, {Point: 1}, "text", ("a", 1)]
    alone = Digester().lines(records)
    for other in others:
        assert Digester().lines([*records, other]) == [*alone, Digester().line(other)]
    texts = ["é" * size for size in (257, 70_000)]
    assert Digester().lines(texts) == [f"h{Digester()._digest(text)}" for text in texts]


@pytest.mark.nightly
def test_a_client_that_all_rows_share_does_not_keep_them_from_being_recognized():
    def digests():
        digester, client = Digester(), types.SimpleNamespace(lock=threading.Lock(), created=time.time())
        rows = [(client, "a"), (client, "b")]
        digester.find_clients(*rows)
        return digester.lines(rows), digester.opaque

    assert digests() == digests() and not digests()[1]


@pytest.mark.parametrize("kind", ["pool", "executor", "joblib", "sequential"])
def test_an_endless_input_is_read_at_most_buffersize_ahead(kind):
    numbers = itertools.count()
    if kind in ("joblib", "sequential"):
        parallel = joblib.Parallel(2 if kind == "joblib" else 1, prefer="threads", return_as="generator")
        with contextlib.closing(polarisd.resumable(parallel, buffersize=10)(map(joblib.delayed(str), numbers))) as answers:
            first = list(itertools.islice(answers, 100))
    else:
        with polarisd.resumable(multiprocessing.Pool(2) if kind == "pool" else futures.ThreadPoolExecutor(2), buffersize=10) as pool:
            answers = (pool.imap if kind == "pool" else pool.map)(str, numbers)
            first = list(itertools.islice(answers, 100))
    assert first == list(map(str, range(100))) and next(numbers) <= 112


def test_close_returns_while_rows_are_left():
    release = threading.Event()
    with polarisd.resumable(multiprocessing.pool.ThreadPool(1)) as pool:
        answers = pool.imap(release.wait, [None] * 9)
        pool.close()
        with pytest.raises(ValueError, match="not running"):
            pool.map(abs, [1])
        release.set()
        pool.join()
        assert list(answers) == [True] * 9


@pytest.mark.parametrize("kind", [list, pandas.Series, lambda cells: collections.OrderedDict(enumerate(cells))])
def test_a_row_that_was_filled_in_and_returned_is_replayed_with_its_content(kind):
    filled, live = kind(["found"]), kind([""])
    (encoded,) = codec.encode("fill", 0, [filled], [filled]).parts
    assert codec.decode(encoded, live) is live and live[0] == "found"


@pytest.mark.parametrize("values", [[1, -(2**31)], [1, 2**31], [0.5, -0.0], [None] * 3, [True, False], [1, True]])
def test_the_numbers_of_a_chunk_are_replayed_one_by_one(values):
    lengths, parts, _ = codec.encode("count", 0, values, None)
    body = io.BytesIO(b"".join(parts))
    assert repr([codec.decode(body.read(length), None) for length in lengths]) == repr(values)
