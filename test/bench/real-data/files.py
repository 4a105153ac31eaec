"""`files.py STEP FUNCTION FILE`: writes the input of a function, prints its result with a pool, or prints a checksum of a result."""

import json
import multiprocessing
import random
import sys
import zlib

from count import count

TEXTS, DOCUMENTS, CHUNK = 50_000, 100_000, 64


def texts(rows, words):
    draw = random.Random(1)
    known = ["".join(draw.choices("abcdefghijklmnopqrstuvwxyz", k=draw.randint(2, 10))) for _ in range(5_000)]
    lines = [" ".join(draw.choices(known, k=20)) for _ in range(5_000)]
    return (".\n".join(draw.choices(lines, k=words // 20)) for _ in range(rows))


def write_embed(path):
    import pyarrow.parquet

    pyarrow.parquet.write_table(pyarrow.table({"id": range(TEXTS), "text": list(texts(TEXTS, 40))}), path)


def pool_embed(path):
    import numpy
    import pyarrow.parquet
    from work import EMBEDDING, embed

    table = pyarrow.parquet.read_table(path)
    rows = table.to_pylist()
    with multiprocessing.Pool(2) as pool:
        chunks = pool.map(embed, [rows[at : at + CHUNK] for at in range(0, len(rows), CHUNK)])
    items = numpy.concatenate([answer["vector"] for chunk in chunks for answer in chunk])
    pyarrow.parquet.write_table(table.append_column("vector", pyarrow.FixedSizeListArray.from_arrays(items, EMBEDDING)), sys.stdout.buffer)


def check_embed(path):
    import pyarrow.parquet

    table = pyarrow.parquet.read_table(path)
    print(table.num_rows, zlib.crc32(table["vector"].combine_chunks().flatten().to_numpy()))


def write_count(path):
    with open(path, "w") as file:
        file.writelines(json.dumps({"id": at, "text": text}) + "\n" for at, text in enumerate(texts(DOCUMENTS, 680)))


def counted(line):
    row = json.loads(line)
    return json.dumps({**row, **count(row)}) + "\n"


def pool_count(path):
    with open(path) as lines, multiprocessing.Pool(2) as pool:
        sys.stdout.writelines(pool.imap(counted, lines, CHUNK))


def check_count(path):
    with open(path) as lines:
        print(hash(tuple((row["id"], len(row["text"]), row["words"]) for row in map(json.loads, lines))))


if __name__ == "__main__":
    step, function, path = sys.argv[1:]
    globals()[f"{step}_{function}"](path)
