"""The connections of a node: shared among threads, opened again when needed, and dropped by a forked child."""

from __future__ import annotations

import contextlib
import os
import re
import socket
import stat
import threading
import time
import weakref
from pathlib import Path
from typing import Any

from ._client import Connection, Line, Refused

# The seconds after which an agent counts as hanging, if the request does not wait for other members.
PATIENCE = 60.0
# The same beyond the timeout that a caller has given. It lets a busy agent finish its answer.
GRACE = 5.0
# The most requests at one time. An agent takes 160 connections from all of its clients.
_REQUESTS_MAX = 16
# The agent closes a connection after five idle minutes. An earlier limit here keeps a request from meeting that moment.
_IDLE_MAX = 240.0
# The longest timeout that `poll` takes, almost 25 days. A longer one counts as no limit.
_WAIT_MAX = 2**31 // 1000


class Link(Connection):
    """A connection that closes when it is dropped, and does not depend on `socket.setdefaulttimeout`."""

    def __init__(self, path: str) -> None:
        self.is_inherited = False
        self.used_at = time.monotonic()
        try:
            _check_owner(path)
            super().__init__(path)
        except OSError as error:
            advice = "check that it runs, and that this is the path of its --control"
            raise ConnectionError(f"cannot reach an agent at {path}: {error.strerror or error}; {advice}") from error
        self.timeout = PATIENCE

    def poll(self) -> Line | None:
        try:
            return super().poll()
        except Refused as refused:
            # The agent's advice is for clients that write JSON. Ours is well-formed, so an argument is at fault.
            if match := re.match(r"not a request: (.*); send one JSON", str(refused), re.DOTALL):
                refused.args = (f"an argument is not valid: {match[1]}; see help(bruit.Node) for the types",)
            raise

    def wait(self, event: int, timeout: float | None) -> None:
        try:
            super().wait(event, None if timeout is None or timeout > _WAIT_MAX else timeout)
        except socket.timeout as error:
            # The two classes differ before Python 3.10.
            raise TimeoutError(*error.args) from None

    def is_usable(self) -> bool:
        """Whether an idle connection is still open. The agent writes to one only to say why it closes it."""
        with contextlib.suppress(ConnectionError, Refused):
            if self.poll() is None:
                return True
        return False

    def disown(self) -> None:
        """Closes a forked child's descriptors, which leaves the parent's connection as it is."""
        # The threads that held the locks do not exist in the child.
        self._lock, self._sending = threading.RLock(), threading.Lock()
        self.is_inherited = True
        while self._waiting:
            os.close(self._waiting.popitem()[0])
        self.close()

    def __del__(self) -> None:
        if hasattr(self, "_socket"):
            self._socket.close()


def _check_owner(path: str) -> None:
    """Refuses the socket of another user if anybody could have put it there, as the command does."""
    owner = os.stat(path).st_uid
    if owner not in (0, os.geteuid()) and any(up.stat().st_mode & stat.S_IWOTH for up in Path(path).resolve().parents):
        raise PermissionError(f"the socket belongs to user {owner}, in a folder that all users can write to")


class Links:
    """All connections of this process to one agent."""

    def __init__(self, path: str) -> None:
        self.path = path
        self._closed = False
        self._reset()
        _all.add(self)

    def _reset(self) -> None:
        self._lock = threading.RLock()
        self._open: weakref.WeakSet[Link] = weakref.WeakSet()
        self._idle: list[Link] = []
        self._turns = threading.BoundedSemaphore(_REQUESTS_MAX)
        self._binding = threading.Lock()
        self._bound: Link | None = None

    def open(self) -> Link:
        """Returns a new connection, which `close` closes too."""
        if not self._closed:
            link = Link(self.path)
            with self._lock:
                if not self._closed:
                    self._open.add(link)
                    return link
        raise ConnectionError("this node is closed; use it inside its `with` block")

    def request(self, cmd: str, **fields: Any) -> Line:
        """Sends a request that the agent answers at once."""
        with self._turns:
            link = self._take_idle() or self.open()
            try:
                return link.request(cmd, **fields)
            finally:
                link.used_at = time.monotonic()
                self._idle.append(link)

    def request_alone(self, cmd: str, fields: Line, patience: float | None = None) -> Line:
        """Sends a request that may take long, on a connection of its own."""
        with self.open() as link:
            link.timeout = patience
            return link.request(cmd, **fields)

    def request_bound(self, cmd: str, **fields: Any) -> Line:
        """Sends a request on the one connection that holds bound attributes."""
        with self._binding:
            if self._bound is None or not self._bound.is_usable():
                self._bound = self.open()
            return self._bound.request(cmd, **fields)

    def _take_idle(self) -> Link | None:
        with self._lock:
            while self._idle:
                link = self._idle.pop()
                if time.monotonic() - link.used_at < _IDLE_MAX and link.is_usable():
                    return link
                link.close()
        return None

    def close(self) -> None:
        with self._lock:
            self._closed = True
            links = list(self._open)
        for link in links:
            link.close()

    def disown(self) -> None:
        """Drops the connections that a forked child has inherited. Its next request opens a new one."""
        for link in list(self._open):
            link.disown()
        self._reset()


_all: weakref.WeakSet[Links] = weakref.WeakSet()


def _disown_all() -> None:
    for links in list(_all):
        links.disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown_all)
