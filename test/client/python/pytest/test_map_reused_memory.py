"""The rows and answers of `polarisd.map` pass through reused memory, of which no value may keep a part."""

import io

import numpy
import pytest
from polarisd import _buffers, tagged
from polarisd._item_text import decode, pack


@pytest.mark.parametrize("count", [100, 200])
def test_an_array_owns_its_memory(monkeypatch, count):
    monkeypatch.setattr(_buffers, "REUSED_BYTES_MAX", 1000)
    buffer, sent = _buffers.ReadBuffer(), numpy.random.default_rng(82).random((3, count))
    items = [pack(array, tagged._exact_argument) for array in sent]
    arrays = [decode(item, buffer.read(io.BytesIO(*item.buffers.parts).readinto, item.buffers.size)) for item in items]
    assert numpy.array_equal(arrays, sent)
    assert all(array.flags.writeable and array.flags.owndata for array in arrays)


def test_a_function_may_keep_its_rows_and_reuse_its_answer(project):
    project.write("""
        import numpy
        kept, answer = [], numpy.empty(40_000)
        def array_of(seed):
            return numpy.random.default_rng(seed).random(40_000)
        def work(row):
            kept.append(row)
            assert all((array == array_of(seed)).all() for seed, array in kept)
            return numpy.add(row[1], 1, out=answer)
        if __name__ == "__main__":
            answers = list(polarisd.map(work, [(seed, array_of(seed)) for seed in range(40)], processes=1, options={"maxAttempts": 1}))
            print(numpy.array_equal(answers, [array_of(seed) + 1 for seed in range(40)]))
    """)
    ended = project.run()
    assert ended.stdout == "True", ended
