"""Passes the log of a private agent to the logger `bruit`."""

from __future__ import annotations

import logging
import os
import re
import selectors
import sys
import threading
from collections import deque

from ._client import selector

_logger = logging.getLogger("bruit")
_LINE = re.compile(r"(?:<(\d)>)?(\d{4}-\S+Z )?(.*)", re.DOTALL)
_LEVELS = {"3": logging.ERROR, "4": logging.WARNING}


class Log:
    """Reads a pipe. It waits only in a selector, so under gevent and eventlet other greenlets run meanwhile."""

    def __init__(self, pipe: int) -> None:
        self.last_lines: deque[str] = deque(maxlen=12)
        self._pipe, self._pid = pipe, os.getpid()
        self._wakes, self._wake = os.pipe()
        self._partial = b""
        self._reader: threading.Thread | None = None
        self._has_started = self._is_paused = self._is_closed = False
        os.set_blocking(pipe, False)

    def _read(self, timeout: float | None) -> bool:
        """Waits for lines, and passes them on. Returns False if none has come in time, or none will."""
        with selector() as waiting:
            waiting.register(self._pipe, selectors.EVENT_READ)
            waiting.register(self._wakes, selectors.EVENT_READ)
            ready = [key.fd for key, _ in waiting.select(timeout)]
        # Unlike a thread, a greenlet runs on in a forked child.
        if not ready or (self._reader is not None and self._pid != os.getpid()):
            return False
        if self._wakes in ready:
            os.read(self._wakes, 1)
            return False
        try:
            arrived = os.read(self._pipe, 65_536)
        except BlockingIOError:
            # Another worker was quicker.
            return False
        *lines, self._partial = (self._partial + arrived).split(b"\n")
        for line in lines:
            self._pass_on(line.decode(errors="replace").rstrip())
        return bool(arrived)

    def _pass_on(self, line: str) -> None:
        match = _LINE.match(line)
        if match and (text := match[3]):
            level = _LEVELS.get(match[1], logging.INFO)
            if level > logging.INFO or not match[1]:
                self.last_lines.append(text)
            # `StartError` reports the errors of a start.
            if self._has_started or level < logging.ERROR:
                _logger.log(level, "%s", text)

    def follow(self) -> None:
        """Starts a thread that reads the log from now on. Under uWSGI, the calls of the node do that instead."""
        self._has_started = True
        # uWSGI forks without the GIL. A worker would hang for ever if a thread held it at that moment.
        if "uwsgi" in sys.modules:
            return
        with _forking:
            self._reader = threading.Thread(target=self._read_all, name="bruit-log", daemon=True)
            self._reader.start()
            _followed.add(self)

    def _read_all(self) -> None:
        while self._read(None):
            pass

    def pause(self) -> None:
        """Ends the thread before a fork, which Python warns of in a process with several threads."""
        # A greenlet has the id of the thread that runs it.
        if self._reader and self._reader.is_alive() and self._reader.native_id != threading.get_native_id():
            os.write(self._wake, b"!")
            self._reader.join(1)
            self._is_paused = True

    def resume(self) -> None:
        if self._is_paused:
            self._is_paused = False
            self.follow()

    def close(self) -> None:
        """Passes on the last lines of an agent that has ended."""
        with _forking:
            _followed.discard(self)
        self.catch_up()
        if self._reader is not None and self._reader is not threading.current_thread():
            self._reader.join(1)
        # A thread that still runs must not find other files under these numbers.
        if self._reader is None or not self._reader.is_alive():
            self._is_closed = True
            for descriptor in (self._pipe, self._wakes, self._wake):
                os.close(descriptor)

    def catch_up(self) -> None:
        """Passes on the lines that wait, unless a thread does that."""
        while self._reader is None and not self._is_closed and self._read(0):
            pass


_followed: set[Log] = set()
# Held from before a fork until after it.
_forking = threading.RLock()


def _pause_all() -> None:
    _forking.acquire()
    for log in list(_followed):
        if log._pid == os.getpid():
            log.pause()


def _resume_all() -> None:
    try:
        for log in list(_followed):
            log.resume()
    finally:
        _forking.release()


def _forget_all() -> None:
    global _forking
    _forking = threading.RLock()
    _followed.clear()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(before=_pause_all, after_in_parent=_resume_all, after_in_child=_forget_all)
