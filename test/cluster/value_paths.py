"""The Python half of value-paths.test.ts. The arguments are the seed and the interpreter. `repr` shows types and the order of keys."""

import datetime
import decimal
import random
import sys
import threading
from typing import Any, Iterator

from polarisd import PolarisClient, PolarisError, Worker

chance = random.Random(int(sys.argv[1]))
polaris = PolarisClient()

ORDINARY = [1.5, "n/a", "007", True, [3, 1], {"z": 1, "a": {"y": "b", "b": "y"}}]
PLAIN = [None, False, 0, -7, 0.25, "", "5", "null", "é"]
EXACT = [2**70, 2.0, float("inf"), b"\0\xff", datetime.date(2026, 1, 8), datetime.datetime(2026, 1, 8, 3), decimal.Decimal("1.50"), {1: "a"}, {2}, (1, "a")]


def generated(leaves: list[Any], depth: int = 2) -> Any:
    kind = chance.randrange(3) if depth else 0
    if kind == 0:
        return chance.choice(leaves)
    if kind == 1:
        return [generated(leaves, depth - 1) for _ in range(chance.randrange(3))]
    return {key: generated(leaves, depth - 1) for key in chance.sample(["z", "a", "$int", "m"], chance.randrange(4))}


def as_json(value: Any) -> Any:
    """Applies the conversions of JSON, in which a tuple is a list and 2.0 is 2."""
    if isinstance(value, dict):
        return {key: as_json(item) for key, item in value.items()}
    if isinstance(value, (list, tuple)):
        return [as_json(item) for item in value]
    return int(value) if isinstance(value, float) and value.is_integer() else value


def expect_same(got: Any, given: Any) -> None:
    assert repr(got) == repr(given), f"\n{got!r} is not\n{given!r}"


VALUES = ORDINARY + EXACT + [generated(PLAIN + EXACT) for _ in range(40)]

fields = {}
for at, value in enumerate(VALUES):
    try:
        polaris.submit("exec", 0, 0, metadata={"command": ["true"], f"v{at}": value}, options={"dryRun": "invalid"})
    except PolarisError as error:
        # Only fields that have arrived get as far as the check of the options.
        if error.code == "BAD_OPTION":
            fields[f"v{at}"] = value
        else:
            assert f"metadata.v{at}" in error.detail, error
expect_same(list(fields.values())[: len(ORDINARY)], ORDINARY)

worker = Worker()
worker.task("fields")(lambda point, task: {"got": repr(task.metadata)})
worker.task("rows")(lambda point, task: {"got": repr(task.row)})
running = threading.Thread(target=worker.run, daemon=True)
running.start()
offered = threading.Event()
while not any("fields" in one["jobTypes"] for one in polaris.request("GET", "/v1/workers")["workers"]):
    offered.wait(0.02)
job = polaris.wait(polaris.submit("fields", 0, 1, metadata=fields)["id"])
expect_same(polaris.result(job["id"], "rows")[0]["got"], repr(as_json(fields)))
# A runner reads long rows as Arrow. The marks of the columns suffice for the first table only.
for padding in ("", "x" * 2000):
    for sparse in ([{"a": 1}, {}], [{"a": None, "o": {"x": 2.0, "l": [{"p": None}, {}]}}, {"o": {"y": 2**60}}, {"a": 5}]):
        rows = [{"text": padding, **row} for row in sparse]
        polaris.store("sparse", rows)
        job = polaris.wait(polaris.submit("rows", input="sparse")["id"])
        expect_same([row["got"] for row in polaris.result(job["id"], "rows")], list(map(repr, rows)))
worker.stop()
running.join()
print("fields")


def reusing(values: list[Any]) -> Iterator[dict[str, Any]]:
    row = {}
    for value in values:
        row["value"] = value
        yield row


answers = polaris.map("./probe.py:probe", reusing(VALUES), params={"all": VALUES}, python=[sys.argv[2], "-S"])
for (answer, item, params), value in zip(answers, VALUES):
    expect_same([answer, item, params], [{"value": value}, repr({"value": value}), repr(VALUES)])
# A call whose answers were not read is found again, but not with another order inside its params.
for rules in ({"b": 1, "a": 2}, {"a": 2, "b": 1}):
    answers = polaris.map("./probe.py:probe", [1, 2], params={"all": [rules]}, python=[sys.argv[2], "-S"])
    expect_same(next(answers)[2], repr([rules]))
print("map")

for at, column in enumerate([[3, None, 2**60], [0.25, 1.0], ["007", "", "null"], [[1], [], [2, 3]], [{"z": 1, "a": "b"}, {"z": 2, "a": "c"}]]):
    rows = [{"value": value} for value in column]
    polaris.store("rows", reusing(column))
    expect_same(polaris.load("rows", "rows"), rows)
    polaris.store("columns", {"row": reusing(column)})
    expect_same(polaris.load("columns", "rows"), [{"row": row} for row in rows])
    polaris.append(f"stream{at}", reusing(column))
    polaris.seal(f"stream{at}")
    expect_same([row for _, row in polaris.rows(f"stream{at}")], rows)

UTC = datetime.timezone.utc
typed = {
    "day, local": [datetime.date(2022, 9, 20), None, datetime.date(1, 1, 1), datetime.date.max],
    "at": [datetime.datetime(2016, 1, 23, 4, 0, 0, 123456), datetime.datetime(2016, 1, 23), datetime.datetime.min, datetime.datetime.max],
    "zoned": [datetime.datetime(2016, 1, 23, hour, tzinfo=UTC) for hour in range(4)],
    "amount": [decimal.Decimal(text) for text in ("649686000000001631.440", "-1.1", "1E-7", "1E+3")],
    "mixed": [datetime.date(2022, 9, 20), "never", None, None],
    "long": [decimal.Decimal("1" * 39), None, None, None],
    "infinite": [decimal.Decimal("Infinity"), decimal.Decimal(1), None, None],
    "given": [datetime.date(2022, 9, 20), None, None, None],
}
for table in (typed, (dict(zip(typed, row)) for row in zip(*typed.values()))):
    polaris.store("typed", table, types={"given": "utf8"})
    kinds = polaris.query("SELECT typeof(COLUMNS(*)) FROM typed LIMIT 1", "rows")[0].values()
    expect_same(list(kinds), ["DATE", "TIMESTAMP", "TIMESTAMP WITH TIME ZONE", "DECIMAL(38,7)", *["VARCHAR"] * 4])
    loaded = polaris.load("typed", "rows")
    for name, parse in (("day, local", datetime.date.fromisoformat), ("at", datetime.datetime.fromisoformat), ("amount", decimal.Decimal)):
        assert [row[name] and parse(row[name]) for row in loaded] == typed[name], loaded
print("tables")
