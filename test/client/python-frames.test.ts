// @module-tag process
/** DataFrames of the Python package, without a cluster. `PYTHON` names a Python with pandas and pyarrow. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { needs, PANDAS_PYTHON } from '../support/needs.ts';

function python(program: string) {
  const env = { ...process.env, PYTHONPATH: join(import.meta.dirname, '../../src/client/python') };
  return spawnSync(PANDAS_PYTHON, ['-B', '-c', program], { env, encoding: 'utf8' });
}

test('long integers beside nulls keep their digits, and a named index is stored', needs('pandas'), () => {
  const { status, stderr } = python(`
import warnings, pandas, pyarrow
from polarisd import tables
ID = 1234567890123456789
rows = [{"id": ID, "small": 1}, {"id": None, "small": None}]
for frame in tables.frame_of_rows(rows), tables.frame_of_arrow(pyarrow.Table.from_pylist(rows)):
    assert [str(kind) for kind in frame.dtypes] == ["Int64", "float64"] and frame["id"][0] == ID, frame
assert tables.frame_of_rows([{"id": 2**64 - 1}, {"id": None}])["id"][0] == 2**64 - 1

pairs = pyarrow.array([[("a", ID), ("b", None)], None], pyarrow.map_(pyarrow.utf8(), pyarrow.int64()))
nested = pyarrow.table({"list": [[ID, None], []], "struct": [{"id": ID}, None], "map": pairs})
first = tables.frame_of_arrow(nested).iloc[0]
assert [int(id) for id in (first["list"][0], first["struct"]["id"], first["map"][0][1])] == [ID] * 3, first
line = ('{"list":["%d"],"struct":null,"map":[{"key":"%d","value":"%d"}]}' % (ID, ID, ID)).encode()
[row] = tables.decode_rows(line, lambda: tables.column_types(tables.encode(nested)[1]))
assert row == {"list": [ID], "struct": None, "map": [{"key": str(ID), "value": ID}]}, row

def stored(frame):
    return tables.decode_arrow(tables.encode(frame)[1]).to_pylist()
sales = pandas.DataFrame({"shop": ["a", "a"], "day": [1, 1], "x": [1, 2]})
sums = sales.groupby(["shop", "day"]).sum()
warnings.simplefilter("error")
assert [list(row.items()) for row in stored(sums)] == [[("shop", "a"), ("day", 1), ("x", 3)]]
assert list(sums.columns) == ["x"]
assert tables.encode({"sum": sums.x})[1] == b'{"shop": "a", "day": 1, "sum": 3}\\n'
assert list(tables.frame_of_rows([], lambda: ["k"]).columns) == ["k"]
ranged = pyarrow.Table.from_pandas(sales.rename_axis("id"))
with warnings.catch_warnings(record=True) as said:
    warnings.simplefilter("always")
    stored(ranged)
assert "'id' is no column" in str(said[0].message)
assert stored(sales.set_index("shop", drop=False)) == stored(sales)
assert stored(sales[sales.x > 1]) == [{"shop": "a", "day": 1, "x": 2}]
for frame, kind in (sales.rename_axis("x"), ValueError), (sales.describe(), ValueError):
    try:
        stored(frame)
    except kind as error:
        assert "reset_index" in str(error)
    else:
        raise AssertionError(kind)
`);
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});

test('tables, labels and missing values keep their meaning', needs('pandas'), () => {
  const { status, stderr } = python(`
import json, numpy, pandas, pyarrow
from polarisd import NonRetryable, tables
from polarisd.worker.returns import encode
def parsed(lines): return [json.loads(line) for line in lines.splitlines()]
frame = pandas.DataFrame({"a": [1, 2]})
for made in frame, (frame[:1], frame[1:]), iter([frame]), pyarrow.table(frame).to_batches(), [row for _, row in frame.iterrows()]:
    assert parsed(encode(made, {}).lines) == [{"a": 1}, {"a": 2}], made
made = {"rows": frame[:1], "list": frame.a, "time": numpy.array(["2024-01-02", "NaT"], "datetime64[ns]"), "one": numpy.ones(1)}
expected = {"rows": [{"a": 1}], "list": [1, 2], "time": ["2024-01-02T00:00:00.000000000", None], "one": [1.0]}
assert parsed(encode(made, {}).lines) == parsed(tables.encode([made])[1]) == [expected]
for made in frame.describe(), frame.rename_axis("a"), pandas.concat([frame, frame], axis=1), pandas.Series([1, 2], ["a", "a"]):
    try:
        encode(made, {})
    except NonRetryable:
        continue
    raise AssertionError(made)
gaps = pandas.DataFrame({"s": pandas.array([None], dtype="string"), "t": pandas.to_datetime([None])})
for table in dict(gaps.items()), gaps.to_dict("records"):
    assert parsed(tables.encode(table)[1]) == [{"s": None, "t": None}]
assert tables.decode_arrow(tables.encode(frame, {"a": "float64"})[1]).schema.types == [pyarrow.float64()]
`);
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});

test('a value is converted exactly, or refused', needs('pandas'), () => {
  const { status, stderr } = python(`
import datetime, json, uuid, numpy, pandas, pyarrow
from polarisd import NonRetryable, tables
from polarisd.values import Unstorable, has
from polarisd.worker import columns
from polarisd.worker.returns import encode
def stored(values): return tables.decode_arrow(tables.encode(pandas.DataFrame({"a": values}))[1])["a"].to_pylist()
def refuses(work, *arguments):
    try: work(*arguments)
    except (NonRetryable, Unstorable): return True
months, day = pandas.period_range("2024-01", periods=1, freq="M"), datetime.date(2024, 1, 2)
assert stored(months) == ["2024-01"] and stored(pandas.cut([1], [0, 2])) == ["(0, 2]"]
assert stored([day, datetime.datetime(2024, 1, 2, 3)]) == ["2024-01-02", "2024-01-02T03:00:00"]
assert stored([uuid.UUID(int=5), None]) == [str(uuid.UUID(int=5)), None]
assert stored([day, None]) == [day, None] and stored([{"k": [1]}, {"k": []}]) == [{"k": [1]}, {"k": []}]
assert stored([numpy.ones(1), numpy.ones(0)]) == [[1.0], []]
assert refuses(stored, ["a", b"b"]) and refuses(stored, [[1.5], [True]])
periods = pyarrow.table(pandas.DataFrame({"a": months}))
assert refuses(tables.encode, periods) and refuses(encode, periods, {})
assert refuses(tables.encode, {"a": pandas.Series({"x": 1, "y": 2}), "b": pandas.Series({"y": 2, "x": 1})})
assert refuses(encode, pyarrow.table({"a": pyarrow.array([[1]], pyarrow.list_(pyarrow.time64("ns")))}), {})
assert json.loads(encode({"a": pandas.Series([404, 404, 200]).value_counts()}, {}).lines) == {"a": {"404": 2, "200": 1}}
assert refuses(encode, {"a": pandas.Series({404: 2})}, {})
indexed = pandas.DataFrame({"v": [1, 2]}, index=pandas.Index([2**60 + 1, None], name="id", dtype="Int64"))
assert tables.frame_of_arrow(pyarrow.Table.from_pandas(indexed))["id"][0] == 2**60 + 1
if has("polars"):
    import polars, sys
    from polarisd.worker.launcher import _has_polars_threads
    assert not _has_polars_threads()
    polars.DataFrame({"k": [1, 2]}).group_by("k").len()
    assert _has_polars_threads() or sys.platform != "linux"
    objects = polars.DataFrame({"id": [uuid.UUID(int=5)]})
    assert refuses(tables.encode, objects) and refuses(encode, objects, {})
    assert json.loads(encode({"a": polars.Series([1])}, {}).lines) == {"a": [1]}

for value, kind in (2.5, "int64"), (2**60 + 1, "float64"), ("007", "int64"), (1, "bool"), ([1], "int64"):
    assert refuses(encode, {"a": value}, {"a": kind}), value
for value, kind in (2.0, "int64"), (2**60, "float64"), ("1.50", "float64"), (None, "bool"):
    assert not refuses(encode, {"a": value}, {"a": kind}), value
for before in "float64", None:
    assert refuses(columns.fit, {"a": before}, encode({"a": 2**63 + 1}, {}).kinds)
assert json.loads(columns.written_for(b'{"a": [Infinity]}', {"a": "utf8"})) == {"a": "[Infinity]"}
wide = {f"feature_{at}": 1.5 for at in range(768)}
lines, fixed = json.dumps({**wide, "a": 1}).encode(), dict.fromkeys([*wide, "a"], "float64")
assert [columns.types_text(fixed, lines, is_first=is_first) for is_first in (True, False)] == ['{"a": "float64"}', None]
`);
  expect({ status, stderr }).toEqual({ status: 0, stderr: '' });
});
