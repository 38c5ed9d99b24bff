#!/usr/bin/env python3
"""A client for the control socket of a bruit agent, with only the standard library. docs/control.md has the protocol.

Copy this file into your project. It needs Python 3.8 and Unix sockets. The package `bruit` (docs/python.md) is built on
this file, and adds private agents, typed results, threads and asyncio.

    with Agent("/run/bruit/bruit.sock") as agent:
        agent.set_attributes({"ready": "true"}, bound=True)      # ends with this connection
        print(agent.owners("user:42", count=2, attributes={"ready": "true"}))
        for answer in agent.ask("load", "cpu", tags={"role": "web"}):
            print(answer.name, answer.payload or answer.missing)

Values and payloads are given as `str` or `bytes`, and returned as `bytes`. An `Agent` is for one thread. Each stream
has a connection of its own, and can move to another thread. Any thread can close it. A forked child can use the
`Agent`, but must open its own streams. As a program, this file prints the members of each view.
"""

from __future__ import annotations

import contextlib
import json
import os
import selectors
import socket
import sys
import threading
import time
from typing import Any, Callable, Dict, Generic, Iterator, Mapping, NamedTuple, TypeVar

Line = Dict[str, Any]
_Item = TypeVar("_Item")
_Self = TypeVar("_Self")


class Answer(NamedTuple):
    """The outcome of a question at one member: its payload, or the reason why it is missing."""

    name: str
    payload: bytes | None
    missing: str | None


class Question(NamedTuple):
    """A question that waits for `Questions.reply` or `Questions.decline`."""

    id: int
    asker: str
    payload: bytes
    seconds_left: float


class Rumor(NamedTuple):
    """A message that the member `origin` has published."""

    origin: str
    topic: str
    payload: bytes


class Refused(Exception):
    """The agent has refused a request. `code` is the exit code of the command line."""

    def __init__(self, line: Line) -> None:
        super().__init__("; ".join(filter(None, [line["error"], line.get("advice")])))
        self.code: int = line["code"]

    def __reduce__(self) -> tuple[type[Refused], tuple[Line]]:
        return type(self), ({"error": str(self), "code": self.code},)


def encode(field: str, data: str | bytes) -> Line:
    """Returns the field of a request for text or bytes."""
    if isinstance(data, str):
        return {field: data}
    if isinstance(data, (bytes, bytearray, memoryview)):
        return {field + "_hex": data.hex()}
    raise TypeError(f"{field} must be str or bytes, not {type(data).__name__}; convert it with str() or json.dumps()")


def decode(field: str, line: Line) -> bytes | None:
    """Returns the bytes in a field of an answer, or None if it has none."""
    if field + "_hex" in line:
        return bytes.fromhex(line[field + "_hex"])
    return line[field].encode() if field in line else None


def value_of(key: Line) -> bytes | frozenset[bytes]:
    """Returns the value or the elements in the document of a shared key. Of a conflict, it is the one written last."""
    if key["elements"] is not None:
        return frozenset(decode("value", element) or b"" for element in key["elements"])
    writes = [write for write in key["writers"] if not write["absent"]] if key["conflict"] else [key]
    timed = ((write.get("written_at_ms") or 0, decode("value", write) or b"") for write in writes)
    return max(timed, default=(0, b""))[1]


def if_key_exists(request: Callable[..., Line], cmd: str, key: str | bytes) -> Line | None:
    """Returns the answer to a request about a shared key, or None if there is no such key."""
    try:
        return request(cmd, **encode("key", key))
    except Refused as refused:
        # The code is the same for other failures.
        if str(refused).startswith("there is no shared key"):
            return None
        raise


def selector() -> selectors.BaseSelector:
    """Returns a selector that opens no file. gevent and eventlet may replace the classes after this file's import."""
    return getattr(selectors, "PollSelector", selectors.SelectSelector)()


class Connection:
    """Sends and receives lines of JSON. Waits are limited by `timeout`, at first `socket.getdefaulttimeout()`.

    It belongs to the process that has opened it. Two processes that shared it would get each other's answers.
    """

    def __init__(self, path: str | os.PathLike[str]) -> None:
        self.path = os.fspath(path)
        self.timeout = socket.getdefaulttimeout()
        self._connect()

    def _connect(self) -> None:
        self.closed = False
        self._pid = os.getpid()
        self._partial = bytearray()
        # Whole lines that have arrived, the next one last, and how many of their bytes are still in the socket.
        self._lines: list[str] = []
        self._peeked = 0
        # Guards each use of the socket. No thread waits while it holds this lock.
        self._lock = threading.RLock()
        self._sending = threading.Lock()
        # The copies of the socket's descriptor on which threads or tasks wait.
        self._waiting: set[int] = set()
        self._socket = socket.socket(socket.AF_UNIX)
        try:
            self._socket.connect(self.path)
            self._socket.setblocking(False)
        except BaseException:
            self.close()
            raise

    @property
    def is_inherited(self) -> bool:
        """Whether another process has opened it. A server that forks in C, such as uWSGI, runs no hook of Python."""
        return self._pid != os.getpid()

    def send(self, cmd: str, **fields: Any) -> None:
        self.check_own()
        given = {name: value for name, value in fields.items() if value is not None}
        rest = memoryview(json.dumps({"cmd": cmd, **given}).encode() + b"\n")
        with self._sending:
            try:
                while rest:
                    try:
                        with self._lock:
                            self._check_open()
                            rest = rest[self._socket.send(rest) :]
                    except BlockingIOError:
                        self.wait(selectors.EVENT_WRITE, self.timeout)
            except ConnectionError:
                # The agent's last lines can still be read.
                raise
            except BaseException:
                # A part of the line may have been sent.
                self.close()
                raise

    def receive(self) -> Line:
        """Returns the next line. After a timeout, the connection can still be used."""
        end = None if self.timeout is None else time.monotonic() + self.timeout
        while (line := self.poll()) is None:
            self.wait(selectors.EVENT_READ, None if end is None else end - time.monotonic())
        return line

    def poll(self) -> Line | None:
        """Returns the next line if all of it has arrived."""
        self.check_own()
        with self._lock:
            self._check_open()
            while not self._lines:
                try:
                    ahead = self._socket.recv(1 << 15, socket.MSG_PEEK)
                except BlockingIOError:
                    return None
                if not ahead:
                    raise ConnectionError(f"the agent at {self.path} has closed the connection")
                self._peeked = ahead.rfind(b"\n") + 1
                if self._peeked:
                    whole, self._partial = self._partial + ahead[: self._peeked - 1], bytearray()
                    self._lines = whole.decode().split("\n")[::-1]
                else:
                    self._partial += self._socket.recv(len(ahead))
            # The lines stay in the socket until the last one is taken, so they wake other readers.
            while len(self._lines) == 1 and self._peeked:
                self._peeked -= len(self._socket.recv(self._peeked)) or self._peeked
            text = self._lines.pop()
        line: Line = json.loads(text)
        if "error" in line and "code" in line:
            raise Refused(line)
        return line

    def wait(self, event: int, timeout: float | None) -> None:
        """Waits until the socket is ready for an event of `selectors`, or closed."""
        with self.descriptor() as descriptor, selector() as waiting:
            waiting.register(descriptor, event)
            if not waiting.select(timeout):
                raise socket.timeout(f"timed out while waiting for the agent at {self.path}")

    @contextlib.contextmanager
    def descriptor(self) -> Iterator[int]:
        """Lends a descriptor to wait on. It is a copy, so it stays valid if another thread closes the connection."""
        self.check_own()
        with self._lock:
            self._check_open()
            copy = os.dup(self._socket.fileno())
            self._waiting.add(copy)
        try:
            yield copy
        finally:
            with self._lock:
                if copy in self._waiting:
                    self._waiting.remove(copy)
                    os.close(copy)

    def request(self, cmd: str, **fields: Any) -> Line:
        """Sends any request that has one answer, and returns that. An interruption closes the connection."""
        try:
            self.send(cmd, **fields)
            return self.receive()
        except (Refused, TypeError):
            raise
        except BaseException:
            # The next request would get the answer to this one.
            self.close()
            raise

    def close(self) -> None:
        """Ends the connection, and wakes the threads that wait for it. A forked child only drops its copy."""
        if self.is_inherited:
            # The threads that held the lock or waited do not exist here.
            self._lock = threading.RLock()
            while self._waiting:
                os.close(self._waiting.pop())
        with self._lock:
            self.closed = True
            if not self.is_inherited:
                # Without this, the copy in a forked child would keep the connection open.
                with contextlib.suppress(OSError):
                    self._socket.shutdown(socket.SHUT_RDWR)
            self._socket.close()

    def check_own(self) -> None:
        if self.is_inherited:
            raise ConnectionError("this stream belongs to the parent process; open another one after the fork")

    def _check_open(self) -> None:
        if self.closed:
            raise ConnectionError(f"the connection to the agent at {self.path} is closed")

    def __enter__(self: _Self) -> _Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class Stream(Connection, Generic[_Item]):
    """A subscription that has begun. It is an iterator, which ends when it is closed or the agent leaves."""

    def __init__(self, path: str | os.PathLike[str], convert: Callable[[Line], _Item], cmd: str, **fields: Any) -> None:
        super().__init__(path)
        self._convert = convert
        try:
            self.request(cmd, **fields)
        except BaseException:
            self.close()
            raise

    def __iter__(self: _Self) -> _Self:
        return self

    def __next__(self) -> _Item:
        try:
            line = self.receive()
        except OSError:
            if self.closed:
                raise StopIteration from None
            raise
        if line["event"] == "ended":
            self.close()
            raise StopIteration
        return self._convert(line)


class Questions(Stream[Question]):
    """The questions on a topic. Call `reply` or `decline` for each."""

    def __init__(self, path: str | os.PathLike[str], topic: str) -> None:
        def question(line: Line) -> Question:
            return Question(line["id"], line["from"], decode("payload", line) or b"", line["left_ms"] / 1000)

        super().__init__(path, question, "answer", topic=topic)

    def reply(self, question: Question, payload: str | bytes) -> None:
        self.send("reply", id=question.id, **encode("payload", payload))

    def decline(self, question: Question) -> None:
        self.send("decline", id=question.id)


class Agent(Connection):
    """A connection to an agent. The first request in a forked child opens one for that process."""

    def send(self, cmd: str, **fields: Any) -> None:
        if self.is_inherited and not self.closed:
            self.close()
            self._connect()
        super().send(cmd, **fields)

    def view(self, prefix: str = "") -> Line:
        """Returns the usable members with their attributes, and the shared keys."""
        return self.request("view", prefix=prefix)

    def views(self, prefix: str = "") -> Stream[Line]:
        """Returns a stream of the present view and each next one."""
        return Stream(self.path, lambda line: line, "view", prefix=prefix, follow=True)

    def owners(
        self,
        key: str | bytes,
        count: int = 1,
        tags: Mapping[str, str] | None = None,
        attributes: Mapping[str, str] | None = None,
        skip_suspects: bool = False,
    ) -> list[Line]:
        """Returns the members that own a key, the first owner first."""
        among = {"tags": tags, "attributes": attributes, "skip_suspects": skip_suspects}
        return list(self.request("owner", count=count, **encode("key", key), **among)["owners"])

    def set(self, key: str, value: str | bytes) -> None:
        """Sets a shared key."""
        self.request("set", key=key, **encode("value", value))

    def get(self, key: str) -> bytes | frozenset[bytes] | None:
        """Returns the value of a shared key, the elements of a set, or None.

        All agents choose the same of concurrent values.
        """
        found = if_key_exists(self.request, "get", key)
        return None if found is None else value_of(found)

    def contains(self, key: str, element: str | bytes) -> bool:
        """Returns whether a set has this element."""
        return bool(self.request("contains", key=key, **encode("element", element))["contains"])

    def unset(self, key: str) -> None:
        """Removes a shared key, which must exist."""
        self.request("unset", key=key)

    def set_attributes(self, changes: Mapping[str, str | None], bound: bool = False) -> None:
        """Changes attributes at once. Values are text, or None to remove one. Bound ones end with this connection."""
        values = {key: value for key, value in changes.items() if value is not None}
        self.request("set_attributes", set=values, unset=[key for key in changes if key not in values], bound=bound)

    def ask(
        self,
        topic: str,
        payload: str | bytes = "",
        to: str | None = None,
        tags: Mapping[str, str] | None = None,
        zone: str | None = None,
        timeout: float = 5.0,
    ) -> list[Answer]:
        """Returns an `Answer` for each member that was asked, in the order of their arrival."""
        whom = {"to": to, "tags": tags, "zone": zone}
        answers = []
        # With a connection of its own, an interrupted question is cancelled, and leaves no answers behind.
        with Connection(self.path) as asking:
            asking.send("ask", topic=topic, timeout_ms=round(timeout * 1000), **encode("payload", payload), **whom)
            while (line := asking.receive())["event"] != "done":
                answers.append(Answer(line["name"], decode("payload", line), line.get("reason")))
        return answers

    def answer(self, topic: str) -> Questions:
        """Answers a topic until the returned stream is closed."""
        return Questions(self.path, topic)

    def publish(self, topic: str, payload: str | bytes) -> None:
        """Publishes a rumor to the other members."""
        self.request("publish", topic=topic, **encode("payload", payload))

    def subscribe(self, topic: str, local: bool = False) -> Stream[Rumor | Line]:
        """Returns a stream with a `Rumor` for each rumor, and the agent's line for each loss.

        With `local`, it also has the rumors that clients of this agent publish.
        """

        def rumor(line: Line) -> Rumor | Line:
            if line["event"] != "rumor":
                return line
            return Rumor(line["origin"], line["topic"], decode("payload", line) or b"")

        return Stream(self.path, rumor, "subscribe", topic=topic, local=local)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: bruit_client.py CONTROL_SOCKET")
    with Agent(sys.argv[1]) as agent, agent.views() as views:
        for view in views:
            print(view["view"], *(member["name"] for member in view["members"]), flush=True)
