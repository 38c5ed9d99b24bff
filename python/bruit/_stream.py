"""Reads a subscription as an iterator, for threads and for asyncio."""

from __future__ import annotations

import asyncio
import contextlib
import inspect
import itertools
import math
import selectors
import threading
import time
from collections import deque
from collections.abc import Callable, Iterable
from typing import Generic, TypeVar

from ._client import Line, Refused
from ._links import GRACE, Link
from ._results import Lost

Item = TypeVar("Item")
# More lines than a socket holds. The limit keeps a fast agent from starving the reader.
_SKIPPED_MAX = 1024
_NOT_AWAITED = "on_loss is never awaited; give a plain function, such as lambda lost: asyncio.create_task(handle(lost))"


class _Ended(ConnectionError):
    """The stream has ended in good order."""


class Stream(Generic[Item]):
    """Items as they arrive. Read them with `for`, `async for`, `receive` or `receive_async`.

    A stream ends when it or its node is closed, from any thread or task, and when the agent leaves the cluster. It
    raises `ConnectionError` if the agent is lost in another way. Cancelling a task that waits loses no item. If
    several threads or tasks read one stream, each item goes to one of them.
    """

    def __init__(
        self,
        link: Link,
        convert: Callable[[Line], Iterable[Item | Lost]],
        on_loss: Callable[[Lost], object] | None = None,
        *,
        is_latest_only: bool = False,
        ends_within: float = math.inf,
    ) -> None:
        if inspect.iscoroutinefunction(on_loss):
            link.close()
            raise TypeError(_NOT_AWAITED)
        self._link, self._convert, self._on_loss = link, convert, on_loss
        self._ready: deque[Item | Lost] = deque()
        self._lock = threading.RLock()
        self._is_latest_only = is_latest_only
        self._last_line: Line | None = None
        self._due = time.monotonic() + ends_within

    def receive(self, timeout: float | None = None) -> Item:
        """Returns the next item.

        Raises `TimeoutError` after `timeout` seconds, and the stream then goes on. Raises `ConnectionError` if the
        stream has ended.
        """
        end = math.inf if timeout is None else time.monotonic() + timeout
        while not (found := self._poll()):
            left, patience = end - time.monotonic(), self._patience()
            try:
                # The next poll reports a closed connection.
                with contextlib.suppress(ConnectionError):
                    self._link.wait(selectors.EVENT_READ, min(left, patience))
            except TimeoutError:
                raise self._late(timeout, is_overdue=patience < left) from None
        return found[0]

    async def receive_async(self, timeout: float | None = None) -> Item:
        """Like `receive`, for a task. Unlike `asyncio.wait_for` before Python 3.12, it swallows no cancellation."""
        end = math.inf if timeout is None else time.monotonic() + timeout
        # Other tasks run even during a flood. No await follows the taking of an item, so a cancellation loses none.
        await asyncio.sleep(0)
        while not (found := self._poll()):
            left, patience = end - time.monotonic(), self._patience()
            if not await self._readable(min(left, patience)):
                raise self._late(timeout, is_overdue=patience < left)
        return found[0]

    def close(self) -> None:
        """Ends the stream. Dropping the last reference to it does the same."""
        self._link.close()

    def _patience(self) -> float:
        """Returns the seconds of silence after which the agent counts as hanging. A late reader gets the full grace."""
        return max(self._due - time.monotonic(), 0) + GRACE

    def _late(self, timeout: float | None, *, is_overdue: bool) -> TimeoutError:
        if is_overdue:
            return TimeoutError(f"the agent at {self._link.path} is silent beyond the timeout; check that it runs")
        return TimeoutError(f"nothing has arrived within {timeout} s")

    def _poll(self) -> tuple[Item] | None:
        """Returns the next item if it has arrived, and reports the losses before it."""
        self._link.check_own()
        while found := self._take():
            item = found[0]
            if not isinstance(item, Lost):
                return (item,)
            if self._on_loss is None:
                raise item
            result = self._on_loss(item)
            # A task or future runs without being awaited.
            if inspect.isawaitable(result) and not asyncio.isfuture(result):
                if inspect.iscoroutine(result):
                    result.close()
                raise TypeError(_NOT_AWAITED) from item
        return None

    def _take(self) -> tuple[Item | Lost] | None:
        with self._lock:
            while not self._link.closed:
                if self._ready:
                    return (self._ready.popleft(),)
                try:
                    line = self._next_line()
                except Refused:
                    self.close()
                    raise
                except OSError:
                    # A signal handler can close the socket in the middle of the poll.
                    if self._link.closed:
                        break
                    raise
                if line is None:
                    return None
                if line["event"] in ("ended", "done"):
                    self.close()
                else:
                    self._ready.extend(self._convert(line))
        raise _Ended("the stream has ended")

    def _next_line(self) -> Line | None:
        """Returns the next line that has arrived. If each replaces the one before, skips all but the latest."""
        line = self._last_line or self._link.poll()
        if self._is_latest_only and line is not None and line["event"] != "ended":
            # The next poll reports a closed connection again.
            with contextlib.suppress(ConnectionError):
                for later in itertools.islice(iter(self._link.poll, None), _SKIPPED_MAX):
                    if later["event"] == "ended":
                        self._last_line = later
                        break
                    line = later
        return line

    async def _readable(self, patience: float) -> bool:
        """Waits until there is something to poll. Returns False if that takes longer than `patience`."""
        loop = asyncio.get_running_loop()
        is_readable: asyncio.Queue[bool] = asyncio.Queue()
        with contextlib.suppress(ConnectionError), self._link.descriptor() as descriptor:
            loop.add_reader(descriptor, is_readable.put_nowait, True)
            timer = loop.call_later(patience, is_readable.put_nowait, False) if patience < math.inf else None
            try:
                return await is_readable.get()
            finally:
                if timer is not None:
                    timer.cancel()
                loop.remove_reader(descriptor)
        return True

    def __iter__(self) -> Stream[Item]:
        return self

    def __next__(self) -> Item:
        try:
            return self.receive()
        except _Ended:
            raise StopIteration from None

    def __aiter__(self) -> Stream[Item]:
        return self

    async def __anext__(self) -> Item:
        try:
            return await self.receive_async()
        except _Ended:
            raise StopAsyncIteration from None

    def __enter__(self) -> Stream[Item]:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Stream[Item]:
        return self

    async def __aexit__(self, *_: object) -> None:
        self.close()
