"""The connections of a node: shared among threads, opened again when needed, and dropped by a forked child."""

from __future__ import annotations

import contextlib
import json
import os
import re
import select
import selectors
import socket
import stat
import threading
import weakref
from collections.abc import Callable, Iterable
from pathlib import Path
from typing import Any, TypeVar

from ._client import Connection, Line, Refused
from ._log import Log

# The seconds after which an agent counts as hanging, if the request does not wait for other members.
PATIENCE = 60.0
# The same beyond the timeout that a caller has given. It lets a busy agent finish its answer.
GRACE = 5.0
# The most requests at one time. An agent takes 160 connections from all of its clients.
_REQUESTS_MAX = 16
# The longest line that the agent reads.
_REQUEST_BYTES_MAX = 512 << 10
# The longest timeout that `poll` takes, almost 25 days. A longer one counts as no limit.
_WAIT_MAX = 2**31 // 1000
# The time within which most answers come.
_BRIEF_WAIT_MS = 50
_DECODER = json.JSONDecoder()
_Given = TypeVar("_Given")
_Answer = TypeVar("_Answer")


class Link(Connection):
    """A connection that closes when it is dropped, and does not depend on `socket.setdefaulttimeout`."""

    def __init__(self, path: str, *, is_private: bool = False) -> None:
        try:
            _check_owner(path)
            super().__init__(path)
        except OSError as error:
            advice = "check that it runs, and that this is the path of its --control"
            if is_private:
                advice = "the private agent has ended, so close this node and call start again"
            raise ConnectionError(f"cannot reach an agent at {path}: {error.strerror or error}; {advice}") from error
        self.timeout = PATIENCE

    def poll(self) -> Line | None:
        try:
            return super().poll()
        except Refused as refused:
            raise _reworded(refused) from None

    def wait(self, event: int, timeout: float | None) -> None:
        try:
            super().wait(event, None if timeout is None or timeout > _WAIT_MAX else timeout)
        except socket.timeout as error:
            # The two classes differ before Python 3.10.
            raise TimeoutError(*error.args) from None

    def exchange(self, cmd: str, fields: Line) -> Line:
        """A quicker `request`, for a connection that only this thread uses, and on which only the answer comes."""
        try:
            self.send(cmd, **fields)
            received = bytearray()
            while not received.endswith(b"\n"):
                self._wait_for_answer()
                received += self._read_some()
        except TypeError:
            raise
        except BaseException:
            # The next request would get the answer to this one.
            self.close()
            raise
        # The agent may have added why it closes the connection.
        answer: Line = _DECODER.raw_decode(received.decode())[0]
        if "error" in answer and "code" in answer:
            raise _reworded(Refused(answer))
        return answer

    def _wait_for_answer(self) -> None:
        """Waits briefly without the copy of the descriptor that `wait` makes. If another thread closes the connection
        meanwhile, and its number is used again, only this moment is lost. eventlet removes `poll`."""
        if (poll := getattr(select, "poll", None)) is not None and (descriptor := self._socket.fileno()) >= 0:
            polling = poll()
            polling.register(descriptor, select.POLLIN)
            if polling.poll(_BRIEF_WAIT_MS):
                return
        self.wait(selectors.EVENT_READ, self.timeout)

    def _read_some(self) -> bytes:
        """Returns the bytes that have arrived, if any."""
        with self._lock:
            self._check_open()
            try:
                part = self._socket.recv(1 << 16)
            except BlockingIOError:
                return b""
        if not part:
            raise ConnectionError(f"the agent at {self.path} has closed the connection")
        return part

    def request_all(self, cmd: str, requests: Iterable[Line]) -> list[Line]:
        """Sends requests without waiting for each answer. Returns all answers, or raises the first refusal."""
        given = [{"cmd": cmd, **{name: it for name, it in fields.items() if it is not None}} for fields in requests]
        # One call encodes all. Within a text, the quotes around `cmd` would be escaped.
        texts = json.dumps(given)[1:-1].replace(', {"cmd"', '\n{"cmd"').encode().splitlines()
        if max(map(len, texts), default=0) >= _REQUEST_BYTES_MAX:
            # The agent would close the connection, and skip the later requests.
            raise Refused({"error": f"a request can have at most {_REQUEST_BYTES_MAX} bytes; none was sent", "code": 2})
        rest, received, missing = memoryview(b"\n".join([*texts, b""])), bytearray(), len(texts)
        try:
            while missing:
                # The agent reads no further request while its answers wait.
                self.wait(selectors.EVENT_READ | (selectors.EVENT_WRITE if rest else 0), self.timeout)
                with self._lock, contextlib.suppress(BlockingIOError):
                    self._check_open()
                    # The next read says that the agent has ended.
                    with contextlib.suppress(BrokenPipeError):
                        rest = rest[self._socket.send(rest) if rest else 0 :]
                received += (part := self._read_some())
                missing -= min(missing, part.count(b"\n"))
        except BaseException:
            # The next request would get the answers to these.
            self.close()
            raise
        answers: list[Line] = json.loads(b"[" + received[:-1].replace(b"\n", b",") + b"]")
        for nth, answer in enumerate(answers):
            if "error" in answer and "code" in answer:
                refused = _reworded(Refused(answer))
                refused.args = (f"at index {nth}: {refused}",) if len(answers) > 1 else refused.args
                raise refused
        return answers

    def is_usable(self) -> bool:
        """Whether an idle connection is still open. The agent writes to one only to say why it closes it."""
        try:
            return not self._read_some()
        except ConnectionError:
            return False

    def __del__(self) -> None:
        if hasattr(self, "_socket"):
            self.close()


def _reworded(refused: Refused) -> Refused:
    """The agent's advice is for clients that write JSON. Ours is well-formed, so an argument is at fault."""
    if match := re.match(r"not a request: (.*); send one JSON", str(refused), re.DOTALL):
        refused.args = (f"an argument is not valid: {match[1]}; see help(bruit.Node) for the types",)
    return refused


def _check_owner(path: str) -> None:
    """Refuses the socket of another user if anybody could have put it there, as the command does."""
    owner = os.stat(path).st_uid
    if owner not in (0, os.geteuid()) and any(up.stat().st_mode & stat.S_IWOTH for up in Path(path).resolve().parents):
        raise PermissionError(f"the socket belongs to user {owner}, in a folder that all users can write to")


class _Pool:
    """The connections that one process has to an agent."""

    def __init__(self) -> None:
        self.lock = threading.RLock()
        self.open: weakref.WeakSet[Link] = weakref.WeakSet()
        self.idle: list[Link] = []
        # Unlike a lock, a semaphore lets other greenlets run even if gevent patches the program later.
        self.turns = threading.Semaphore(_REQUESTS_MAX)
        self.binding = threading.Semaphore()
        self.bound: Link | None = None

    def take_idle(self) -> Link | None:
        with self.lock:
            while self.idle:
                link = self.idle.pop()
                if link.is_usable():
                    return link
                link.close()
        return None


class Links:
    """All connections to one agent. A private one has a `log`."""

    def __init__(self, path: str, log: Log | None) -> None:
        self.path, self._log = path, log
        self._closed = False
        self._pools: dict[int, _Pool] = {}
        _all.add(self)

    def _pool(self) -> _Pool:
        """Returns the pool of this process. It takes no lock, since a forked child can inherit one that is held."""
        if (pool := self._pools.get(os.getpid())) is None:
            self.drop_inherited()
            pool = self._pools.setdefault(os.getpid(), _Pool())
        return pool

    def drop_inherited(self) -> None:
        """Closes a forked child's copies of its parent's connections."""
        for pid in list(self._pools):
            if pid != os.getpid() and (pool := self._pools.pop(pid, None)):
                for link in list(pool.open):
                    link.close()

    def open(self) -> Link:
        """Returns a new connection, which `close` closes too."""
        if not self._closed:
            pool, link = self._pool(), Link(self.path, is_private=self._log is not None)
            with pool.lock:
                if not self._closed:
                    pool.open.add(link)
                    return link
        raise ConnectionError("this node is closed; use it inside its `with` block")

    def request(self, cmd: str, **fields: Any) -> Line:
        """Sends a request that the agent answers at once."""
        return self._on_idle_link(Link.exchange, cmd, fields)

    def request_all(self, cmd: str, requests: Iterable[Line]) -> list[Line]:
        """Sends many such requests, without waiting for each answer."""
        return self._on_idle_link(Link.request_all, cmd, requests)

    def _on_idle_link(self, call: Callable[[Link, str, _Given], _Answer], cmd: str, given: _Given) -> _Answer:
        if self._log is not None:
            self._log.catch_up()
        pool = self._pool()
        with pool.turns:
            link = pool.take_idle() or self.open()
            try:
                return call(link, cmd, given)
            finally:
                pool.idle.append(link)

    def request_alone(self, cmd: str, fields: Line, patience: float | None = None) -> Line:
        """Sends a request that may take long, on a connection of its own."""
        with self.open() as link:
            link.timeout = patience
            return link.request(cmd, **fields)

    def request_bound(self, cmd: str, **fields: Any) -> Line:
        """Sends a request on the one connection that holds bound attributes."""
        pool = self._pool()
        with pool.binding:
            if pool.bound is None or not pool.bound.is_usable():
                pool.bound = self.open()
            return pool.bound.request(cmd, **fields)

    def close(self) -> None:
        pool = self._pool()
        with pool.lock:
            self._closed = True
            links = list(pool.open)
        for link in links:
            link.close()


_all: weakref.WeakSet[Links] = weakref.WeakSet()


def _drop_all_inherited() -> None:
    for links in list(_all):
        links.drop_inherited()


if hasattr(os, "register_at_fork"):
    # A child that never uses the node must not keep the connections of a killed parent open.
    os.register_at_fork(after_in_child=_drop_all_inherited)
