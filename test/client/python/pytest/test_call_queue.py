"""Many calls at once wait for their turn, and fail together if no node answers."""

from __future__ import annotations

import asyncio
import json
import threading
from concurrent.futures import ThreadPoolExecutor
from email.message import Message
from types import SimpleNamespace

import pytest
from polarisd import AsyncPolarisClient, PolarisClient, PolarisError, transport
from polarisd._call_queue import RUNNING_MAX


def scripted(monkeypatch, answer):
    """`answer` gets the method, the JSON body and the seconds of each attempt."""

    def send(_nodes, _node, method, _target, data, _headers, seconds, *_rest):
        value = answer(method, data and json.loads(data), seconds)
        return transport.Answer(SimpleNamespace(headers=Message()), json.dumps(value).encode())

    monkeypatch.setattr(transport.Nodes, "_send", send)


def all_queued(monkeypatch, client, count):
    """Returns an event that is set once so many calls have asked for their turn."""
    turns, arrivals, event = client._nodes._calls.get()._turns, [], threading.Event()
    acquire = turns.acquire

    def counted(**options):
        arrivals.append(None)
        if len(arrivals) >= count:
            event.set()
        return acquire(**options)

    monkeypatch.setattr(turns, "acquire", counted)
    return event


def in_threads(client, count):
    with ThreadPoolExecutor(count) as threads:
        futures = [threads.submit(client.submit, "mail", 0, 1) for _ in range(count)]
    return [future.exception() or future.result() for future in futures]


def test_threads_beyond_the_bound_wait_and_then_have_all_their_time(monkeypatch):
    client = PolarisClient("http://node", timeout=2)
    queued, now, first, limits = all_queued(monkeypatch, client, 200), [0.0], [], []
    monkeypatch.setattr(transport, "time", SimpleNamespace(monotonic=lambda: now[0]))

    def answer(_method, body, seconds):
        if now[0] == 0:
            first.append(body)
            assert queued.wait(30)
        else:
            limits.append(seconds)
        now[0] = 100.0
        return body

    scripted(monkeypatch, answer)
    assert len({job["id"] for job in in_threads(client, 200)}) == 200
    assert len(first) <= RUNNING_MAX
    assert limits.count(2) >= 200 - RUNNING_MAX


@pytest.mark.parametrize("kind", ["threads", "asyncio"])
def test_queued_submits_fail_together_and_only_sent_ones_may_have_created_a_job(monkeypatch, kind):
    polaris, sent = AsyncPolarisClient("http://node", timeout=0.01), set()
    queued = all_queued(monkeypatch, polaris._client, 200) if kind == "threads" else threading.Event()

    def answer(_method, body, _seconds):
        sent.add(body["id"])
        assert queued.wait(30)
        raise PolarisError("TIMED_OUT", "no answer", retryable=True)

    async def gathered():
        calls = [asyncio.ensure_future(polaris.submit("mail", 0, 1)) for _ in range(200)]
        await asyncio.sleep(0)
        queued.set()
        return await asyncio.gather(*calls, return_exceptions=True)

    scripted(monkeypatch, answer)
    errors = in_threads(polaris._client, 200) if kind == "threads" else asyncio.run(gathered())
    assert {error.code for error in errors} == {"TIMED_OUT"}
    assert 0 < len(sent) <= RUNNING_MAX
    assert {id for error in errors for id in error.ids} == sent
    assert all(("may have been created" if error.ids else "was not sent") in str(error) for error in errors)

    scripted(monkeypatch, lambda _method, body, _seconds: body)
    assert polaris._client.submit("mail", 0, 1)["name"] == "mail"


def test_a_submit_passes_a_thousand_waits(monkeypatch):
    polaris, submitted = AsyncPolarisClient("http://node"), threading.Event()

    def answer(method, _body, _seconds):
        if method == "POST":
            submitted.set()
        assert submitted.wait(30)
        return {"state": "done"}

    async def main():
        return await asyncio.gather(*(polaris.wait(f"job-{at}") for at in range(1000)), polaris.submit("mail", 0, 1))

    scripted(monkeypatch, answer)
    assert len(asyncio.run(main())) == 1001
