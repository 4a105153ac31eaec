"""Requests over several nodes: the next one is tried when one is down, and what may succeed later is repeated.

Every write can be repeated safely, since it carries its own identity or changes nothing the second time.
"""

from __future__ import annotations

import errno
import http.client
import json
import os
import random
import re
import socket
import ssl
import threading
import time
import urllib.parse
from typing import IO, Any, Callable, Iterable, Mapping, Sequence, TypeVar

from ._account_token import account_headers
from ._call_queue import CallQueue
from ._connection import Connection, Patience, Silence
from ._end_check import EndCheck, end_check
from ._node_order import NodeOrder
from .errors import PolarisError, _ignoring, problem_error
from .process_local import ProcessLocal

T = TypeVar("T")
_Parse = Callable[[http.client.HTTPResponse], Any]

TIMEOUT = 15.0
"""Seconds for a call with all its attempts."""
TRY_TIMEOUT = 4.0
UNREACHABLE_TIMEOUT = 3.0
"""If no node can be reached, a call fails sooner, so that a mistyped address shows quickly. The time counts from the first failure,
since a node may be lost after it has held a request for long. Each node is tried first."""
PAUSE_MIN, PAUSE_MAX = 0.05, 1.0
SILENCE_SECONDS = 60.0
"""A node that sends no byte of a table or of events for this long counts as lost. An event stream sends something every 15 s."""
BYTES_PER_SECOND = 128 << 10
"""Slowest upload that a timeout allows for: below it, a node gives up on its bucket."""
REASON_SECONDS = 1.0
"""Timeout for asking a node why its transfer broke. It is short, since that node may be lost and another should be tried soon."""
_READ_TRIES = 3
"""Maximum attempts to transfer one table."""
_TIMEOUTS = (socket.timeout, TimeoutError)
"""Before Python 3.10, the timeout of TCP keep-alive is not a `socket.timeout`."""
NO_ANSWER = ("UNREACHABLE", "TIMED_OUT")
UNSURE = ("OUTCOME_UNKNOWN", "INTERNAL", *NO_ANSWER)
"""After these errors a request may have taken effect."""


class Answer:
    """The answer to a request. With `stream`, `response` has the body, which is read as it comes."""

    def __init__(
        self,
        response: http.client.HTTPResponse,
        body: Any,
        refusal: Callable[[], PolarisError | None] = lambda: None,
        on_broken: Callable[[], None] = lambda: None,
    ) -> None:
        self.response = response
        self.headers = response.headers
        self.body = body
        self.refusal = refusal
        """Asks the node of a stream that broke off whether it refuses the token now."""
        self._on_broken = on_broken

    def _broken(self, why: str, *, is_late: bool = False) -> PolarisError:
        """Returns the error for a body that has ended early. The next request goes to another node."""
        self._on_broken()
        refusal = None if is_late else self.refusal()
        return refusal or PolarisError("TRANSFER_BROKEN", f"the answer broke off: {why}", retryable=True)

    def _require_end(self, check: EndCheck) -> None:
        missing = check.missing()
        if missing is not None:
            raise self._broken(missing)

    def json(self) -> Any:
        try:
            return json.loads(self.body)
        except ValueError as error:
            raise PolarisError("INTERNAL", "the answer is not JSON; is this a Polaris node?") from error


class Nodes:
    """The nodes of a cluster. Threads, forked children and copies each have their own connections."""

    def __init__(
        self,
        urls: str | Sequence[str] | None = None,
        *,
        token: str | None = None,
        namespace: str | None = None,
        ca: str | None = None,
        cert: str | None = None,
        key: str | None = None,
        timeout: float = TIMEOUT,
    ) -> None:
        given = urls or _setting("URL") or "http://127.0.0.1:7070"
        texts = given.split(",") if isinstance(given, str) else given
        self._nodes = [_node(text.strip()) for text in texts]
        self._token = token or _setting("TOKEN")
        if self._token is not None and not re.fullmatch(r"[\x21-\x7e]+", self._token):
            # The error must not show the token.
            raise ValueError("the access token has spaces, line ends or other characters that no token has")
        self._namespace = namespace or _setting("NAMESPACE")
        self.timeout = timeout
        self._order = NodeOrder(len(self._nodes))
        self._threads = ProcessLocal(threading.local)
        self._calls = ProcessLocal(CallQueue)
        self._polls = ProcessLocal(CallQueue)
        """The polls of waits have their own queue, since they would keep that of the other calls full."""
        if cert is None:
            cert, key = _setting("TLS_CERT"), _setting("TLS_KEY")
        self._tls_files = (ca or _setting("TLS_CA"), cert, key)
        self._tls = self._load_tls()

    def __getstate__(self) -> dict[str, Any]:
        """An SSLContext cannot be pickled, so a copy loads the files again."""
        return {**self.__dict__, "_tls": None}

    def __setstate__(self, state: dict[str, Any]) -> None:
        self.__dict__.update(state)
        self._tls = self._load_tls()

    def _load_tls(self) -> ssl.SSLContext | None:
        return _tls_context(*self._tls_files) if any(node.scheme == "https" for node in self._nodes) else None

    def call(
        self,
        method: str,
        path: str,
        body: Any = None,
        *,
        query: Mapping[str, Any] | None = None,
        headers: Mapping[str, str] | None = None,
        timeout: float | None = None,
        long: bool = False,
        stream: float | None = None,
        patient: bool = False,
        parse: _Parse | None = None,
    ) -> Answer:
        """Sends a request until a node answers it.

        `stream`: the body is read as it comes, and may be silent for so many seconds.
        `long`: one attempt may use all of the time. `patient`: the whole cluster may be restarting.
        `parse`: reads a good response as it comes, once per attempt. Its result is the body of the answer.

        A table that has ended early is requested again, which is safe because only reads return tables.
        A request that is neither long nor a stream waits for its turn, and its time counts from then.
        """
        request = self._request(path, body, query, headers)

        def send() -> Answer:
            return self.retry(
                lambda node, seconds: self._send(node, method, *request, seconds, stream, parse),
                timeout=timeout,
                long=long,
                patient=patient,
                read=method == "GET",
            )

        def ask() -> Answer:
            if long or stream is not None:
                return send()
            is_hasty = timeout is not None and timeout < self.timeout
            return (self._polls if patient else self._calls).get().run(send, timeout if is_hasty else None)

        return _read_whole(lambda: _checked(ask())) if stream is None and parse is None else ask()

    def upload(self, method: str, path: str, body: Any, size: int, headers: Mapping[str, str], **query: Any) -> Answer:
        """Sends a body of about `size` bytes, with a timeout that grows with it."""
        return self.call(method, path, body, query=query, headers=headers, timeout=self.timeout + size / BYTES_PER_SECOND, long=True)

    def once(self, method: str, path: str, body: Any, *, timeout: float) -> Answer:
        """One attempt, at the node that answered last. After an error, the next attempt goes to another one.

        A worker's timeouts follow from its TTL. It makes no probes, which would add connections when the leader is overloaded.
        """
        place = self._order.first()
        try:
            return self._send(self._nodes[place], method, *self._request(path, body), timeout, probes=False)
        except PolarisError as error:
            if error.retryable:
                self._order.failed(place, is_lost=True)
            raise

    def _prefer_next(self) -> None:
        self._order.failed(self._order.first(), is_lost=True)

    def retry(
        self,
        attempt: Callable[[urllib.parse.SplitResult, float], T],
        *,
        timeout: float | None = None,
        long: bool = False,
        patient: bool = False,
        read: bool = False,
    ) -> T:
        deadline = unreachable = time.monotonic() + (self.timeout if timeout is None else timeout)
        reached, unsure, pause, tries = False, False, PAUSE_MIN, 0
        may_have_arrived = False
        refusal: PolarisError | None = None
        # Each call has its own round, since other threads change the shared order.
        tried: set[int] = set()
        place = self._order.first()
        while True:
            tries += 1
            left = max(deadline - time.monotonic(), 0.001)
            try:
                result = attempt(self._nodes[place], left if long else min(left, TRY_TIMEOUT))
                self._order.succeeded(place)
                return result
            except PolarisError as error:
                if not patient:
                    unreachable = min(unreachable, time.monotonic() + UNREACHABLE_TIMEOUT)
                reached = reached or error.code != "UNREACHABLE"
                unsure = unsure or error.unsure or error.code in UNSURE
                is_sent = not isinstance(error.__cause__, (ConnectionRefusedError, socket.gaierror))
                may_have_arrived = may_have_arrived or error.unsure or (error.code in UNSURE and is_sent)
                # Each node counts for itself, so asking the next one would multiply the rate of the token.
                if error.retry_after is None:
                    self._order.failed(place, is_lost=error.code in NO_ANSWER)
                    tried = tried | {place} if len(tried) + 1 < len(self._nodes) else set()
                    place = self._order.first(but=tried)
                is_round = tries % len(self._nodes) == 0
                # The shared generator belongs to the script, which may have seeded it.
                wait = (error.retry_after or 0.0) + (pause * random.SystemRandom().uniform(0.5, 1) if is_round else 0.0)
                if not error.retryable or time.monotonic() + wait >= (deadline if reached or tries < len(self._nodes) else unreachable):
                    last = _last_error(error, refusal, read)
                    last.unsure = unsure
                    last._may_have_arrived = may_have_arrived
                    raise last
                if error.code not in NO_ANSWER:
                    refusal = error
            time.sleep(wait)
            if is_round:
                pause = min(2 * pause, PAUSE_MAX)

    def _request(
        self, path: str, body: Any = None, query: Mapping[str, Any] | None = None, headers: Mapping[str, str] | None = None
    ) -> tuple[str, bytes | IO[bytes] | None, dict[str, str]]:
        fields = [(name, _text(value)) for name, value in (query or {}).items() if value is not None]
        if self._namespace is not None:
            fields.append(("namespace", str(self._namespace)))
        sent = {} if self._token is None else {"Authorization": f"Bearer {self._token}"}
        if isinstance(body, bytes) or hasattr(body, "read"):
            # protocol/api/upload-progress.ts explains these headers.
            sent["Connection"] = "keep-alive, te, polaris-progress"
            sent["TE"] = "trailers"
        elif body is not None:
            body = json.dumps(body, allow_nan=False).encode()
            sent["Content-Type"] = "application/json"
        sent.update(headers or {})
        text = urllib.parse.urlencode(fields, doseq=True)
        separator = "&" if "?" in path else "?"
        return (f"{path}{separator}{text}" if text else path), body, sent

    def _send(
        self,
        node: urllib.parse.SplitResult,
        method: str,
        target: str,
        data: bytes | IO[bytes] | None,
        headers: Mapping[str, str],
        timeout: float,
        stream: float | None = None,
        parse: _Parse | None = None,
        probes: bool = True,
    ) -> Answer:
        if data is not None and not isinstance(data, bytes):
            data.seek(0)
        connections = self._threads.get().__dict__.setdefault("connections", {})
        # A stream keeps its connection to itself.
        kept = connections.pop(node, None) if stream is None else None
        connection = kept or self._connect(node, timeout)
        try:
            patience = connection.patience = Patience(timeout, probes)
            connection.request(method, f"{node.path}{target}", data, {**headers, **account_headers(node.hostname)})
            response = connection.getresponse()
            # The node has acknowledged the request, so TCP keep-alive takes over.
            patience.probes = False
            # Nodes never redirect, so a 3xx status is an error.
            is_good = 200 <= response.status < 300
            parsed = parse(response) if parse and is_good else None
            body = b"" if stream is not None and is_good else response.read()
        except (http.client.HTTPException, OSError) as error:
            connection.close()
            # The node may have closed a connection that was idle.
            if kept is not None and not isinstance(error, _TIMEOUTS):
                try:
                    return self._send(node, method, target, data, headers, timeout, stream, parse, probes)
                except PolarisError as second:
                    second.unsure = True
                    raise
            raise _lost(node, error, timeout) from error
        except BaseException:
            connection.close()
            raise
        if not is_good:
            connection.close()
            raise problem_error(response.status, body, response.headers.get("retry-after", ""))
        if stream is not None:
            patience.timeout = stream
        elif response.will_close:
            connection.close()
        else:
            connections[node] = connection
        return Answer(response, parsed if parse else body, lambda: self._refusal(node), lambda: self._order.failed(self._nodes.index(node), is_lost=True))

    def _refusal(self, node: urllib.parse.SplitResult) -> PolarisError | None:
        """Asks whether the node now refuses the token. A node cuts off responses to a revoked or expired token, and cannot give the reason in them."""
        if self._token is None:
            return None
        try:
            self._send(node, "GET", *self._request("/v1/access"), REASON_SECONDS)
        except PolarisError as error:
            return error if error.code == "UNAUTHORIZED" else None
        return None

    def _health(self) -> list[dict[str, Any]]:
        """Asks all nodes at once, so that the silent ones share one timeout."""
        from concurrent.futures import ThreadPoolExecutor

        def ask(node: urllib.parse.SplitResult) -> dict[str, Any]:
            connection = self._connect(node, TRY_TIMEOUT)
            try:
                connection.request("GET", f"{node.path}/readyz")
                response = connection.getresponse()
                is_ready, detail = response.status == 200, response.read().decode(errors="replace").strip()
            except (http.client.HTTPException, OSError) as error:
                is_ready, detail = False, _lost(node, error, TRY_TIMEOUT).detail
            finally:
                connection.close()
            return {"url": node.geturl(), "ready": is_ready, "detail": detail}

        with ThreadPoolExecutor(len(self._nodes)) as threads:
            return list(threads.map(ask, self._nodes))

    def _connect(self, node: urllib.parse.SplitResult, timeout: float) -> Connection:
        assert node.hostname is not None
        return Connection(node.hostname, node.port, self._tls if node.scheme == "https" else None, timeout)


def lines_of(answer: Answer) -> Iterable[bytes]:
    """Yields the lines of a stream as they come. @raises PolarisError TRANSFER_BROKEN, UNAUTHORIZED"""
    rest = bytearray()
    # `readline` takes a connection that breaks between two chunks for the end.
    for piece in _pieces(answer):
        *lines, last = piece.split(b"\n")
        for line in lines:
            yield bytes(rest) + line + b"\n"
            rest.clear()
        rest += last
    if rest:
        yield bytes(rest)


def _pieces(answer: Answer) -> Iterable[bytes]:
    """Yields the body of a stream, and ends without an error only if all of it has arrived."""
    check = end_check(answer.headers)
    try:
        with answer.response as response:
            while piece := response.read1(1 << 16):
                check.add(piece)
                yield piece
            if response.length:
                raise http.client.IncompleteRead(b"", response.length)
    except (http.client.HTTPException, OSError) as error:
        raise answer._broken(repr(error), is_late=isinstance(error, _TIMEOUTS)) from error
    answer._require_end(check)


def _checked(answer: Answer) -> Answer:
    """Returns an answer that was read at once, unless its body has ended early."""
    check = end_check(answer.headers)
    check.add(answer.body)
    answer._require_end(check)
    return answer


def _read_whole(read: Callable[[], T]) -> T:
    """Repeats a read that returns nothing before its end, and so may start over after a broken transfer."""
    for _ in range(_READ_TRIES - 1):
        with _ignoring("TRANSFER_BROKEN"):
            return read()
    return read()


def _setting(name: str) -> str | None:
    """A setting of the command line. An empty one counts as unset."""
    return os.environ.get(f"POLARIS_{name}") or None


def _tls_context(ca: str | None, cert: str | None, key: str | None) -> ssl.SSLContext:
    try:
        context = ssl.create_default_context(cafile=ca)
        if ca is not None:
            # From Python 3.13 on, a CA without the extension keyUsage is refused, which all other clients accept.
            context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        if cert is not None:
            context.load_cert_chain(cert, key)
        return context
    except OSError as error:
        files = ", ".join(file for file in (ca, cert, key) if file is not None)
        raise ValueError(f"cannot load certificates from {files}: {error}") from error


def _node(text: str) -> urllib.parse.SplitResult:
    node = urllib.parse.urlsplit(text if "://" in text else f"http://{text}")
    if node.scheme not in ("http", "https") or not node.hostname:
        raise ValueError(f"{text!r} must be the URL of a node, such as http://127.0.0.1:7070")
    return node._replace(path=node.path.rstrip("/"), query="", fragment="")


def _text(value: Any) -> Any:
    if isinstance(value, bool):
        return str(value).lower()
    return value if isinstance(value, (list, tuple)) else str(value)


def _last_error(error: PolarisError, refusal: PolarisError | None, read: bool) -> PolarisError:
    """Picks the error to raise. If only the last attempt ran out of time, the refusal before it says more. But a write may still take effect."""
    if error.code != "TIMED_OUT" or refusal is None:
        return error
    return refusal if read else PolarisError("TIMED_OUT", f"{error.detail}; before, {refusal}", retryable=True)


def _lost(node: urllib.parse.SplitResult, error: Exception, timeout: float) -> PolarisError:
    # Certificates do not change between two attempts.
    if isinstance(error, ssl.SSLCertVerificationError):
        return PolarisError("UNREACHABLE", f"{node.netloc}: {error.verify_message}")
    if isinstance(error, Silence) or getattr(error, "errno", None) == errno.ETIMEDOUT:
        return PolarisError("TIMED_OUT", f"{node.netloc} did not answer: its machine is silent", retryable=True)
    if isinstance(error, socket.timeout):
        return PolarisError("TIMED_OUT", f"{node.netloc} did not answer within {timeout:.1f} s", retryable=True)
    return PolarisError("UNREACHABLE", f"{node.netloc}: {error!r}", retryable=True)
