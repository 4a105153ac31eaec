"""The Arrow of a worker agrees with pyarrow, and a damaged stream gives an error."""

import base64
import random

import pyarrow
import pytest
from polarisd import PolarisError
from polarisd.worker import _arrow_output, columns
from polarisd.worker._arrow_input import read_rows
from polarisd.worker._long_values import whole_rows
from polarisd.worker.returns import encode

NUMBERS = pyarrow.list_(pyarrow.float64())
TYPES = {"id": pyarrow.int64(), "x": pyarrow.float64(), "ok": pyarrow.bool_(), "é": pyarrow.utf8(), "v": NUMBERS, "ids": pyarrow.list_(pyarrow.int64())}


def random_rows(seed):
    draw = random.Random(seed)

    def row():
        count = draw.choice([1, 3, 40])
        values = {"id": draw.randrange(-(2**63), 2**63), "x": draw.random(), "ok": draw.random() < 0.5, "é": "é\n" * draw.choice([0, 1, 3000])}
        return {**values, "v": [draw.random() for _ in range(count)], "ids": [draw.randrange(2**63) for _ in range(count)]}

    return [row(), *({name: draw.choice([value, value, None]) for name, value in row().items()} for _ in range(draw.randrange(20)))]


def written(rows, declared=None):
    encoded = encode(rows, declared or {})
    return _arrow_output.write_rows(*whole_rows(encoded.lines, encoded.long), columns.fix(encoded.kinds))


def stream_of(table, **options):
    sink = pyarrow.BufferOutputStream()
    with pyarrow.ipc.new_stream(sink, table.schema, options=pyarrow.ipc.IpcWriteOptions(**options)) as writer:
        writer.write_table(table, max_chunksize=7)
    return sink.getvalue().to_pybytes()


@pytest.mark.parametrize("seed", [*range(5), *(pytest.param(seed, marks=pytest.mark.nightly) for seed in range(5, 20))])
def test_rows_are_written_and_read_as_pyarrow_does(seed, monkeypatch):
    monkeypatch.setattr(_arrow_output, "BATCH_BYTES", 20_000)
    rows = random_rows(seed)
    table = pyarrow.ipc.open_stream(written(rows)).read_all()
    table.validate(full=True)
    assert table.schema == pyarrow.schema(TYPES)
    assert table.to_pylist() == read_rows(stream_of(table)) == rows


def test_bytes_are_base64_and_nested_lists_are_read():
    lists = {"pair": pyarrow.array([[1, None], None], pyarrow.list_(pyarrow.uint8(), 2)), "nested": [[["a"], []], [None]]}
    rows = read_rows(stream_of(pyarrow.table({**lists, "image": [b"\xff", None]})))
    assert rows == [{"pair": [1, None], "nested": [["a"], []], "image": "/w=="}, {"pair": None, "nested": [None], "image": None}]
    assert read_rows(written([{"image": b"\xff" * 300}])) == [{"image": base64.b64encode(b"\xff" * 300).decode()}]


def test_values_that_a_node_spells_or_converts_are_left_to_json():
    for column in pyarrow.array([0.1], "float32"), pyarrow.array([0], "date32"), pyarrow.array(["a"]).dictionary_encode(), pyarrow.array([{"a": 1}]):
        assert read_rows(stream_of(pyarrow.table({"a": column}))) is None
    marked = pyarrow.schema([pyarrow.field("a", "utf8", metadata={"polaris:numbers-as-written": "true"})])
    assert read_rows(stream_of(pyarrow.table({"a": ["1.50"]}, marked))) is None
    assert read_rows(stream_of(pyarrow.table({"a": [1]}), compression="zstd")) is None
    for values in ["a", 1], ["\ud800"], [[1], [0.5]], [[0.5, None]], [[True]], [[2**63]], [[]], [{"a": 1}], [1, 2.0**60, [1]]:
        assert written([{"a": value} for value in values], {"a": "utf8"} if len(values) == 3 else {}) is None, values


def short_stream():
    rows = [{**row, "é": "é"} for row in random_rows(5)[:9]]
    return stream_of(pyarrow.Table.from_pylist(rows, pyarrow.schema(TYPES)))


def test_a_truncated_stream_gives_an_error():
    stream = short_stream()
    for size in range(0, len(stream), 7):
        with pytest.raises(PolarisError, match="damaged"):
            read_rows(stream[:size])


@pytest.mark.nightly
def test_a_damaged_stream_gives_an_error_or_what_pyarrow_reads():
    stream, draw, refused = short_stream(), random.Random(65), 0
    for _ in range(3000):
        damaged = bytearray(stream)
        damaged[draw.randrange(len(stream))] = draw.choice([0, 1, 127, 128, 255, draw.randrange(256)])
        try:
            read = read_rows(bytes(damaged))
        except PolarisError as error:
            assert error.code == "BAD_ARROW"
            refused += 1
            continue
        try:
            table = pyarrow.ipc.open_stream(damaged).read_all()
            table.validate(full=True)
        except (pyarrow.ArrowException, OSError):
            continue
        assert read is None or repr(read) == repr(table.to_pylist())
    assert refused > 100
