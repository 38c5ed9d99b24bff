"""Runs a private agent, and makes sure that it ends with the program."""

from __future__ import annotations

import atexit
import contextlib
import importlib.metadata
import logging
import os
import re
import shutil
import subprocess
import tempfile
import threading
import time
from collections import deque
from collections.abc import Sequence
from pathlib import Path

from ._client import Refused
from ._links import Link

_log = logging.getLogger("bruit")

# The shell becomes the agent, after it has started a guard. The guard reads the lifeline, a pipe that only the program
# holds open, so it wakes however the program ends. (Linux's PR_SET_PDEATHSIG would fire at the end of a thread, and
# macOS lacks it.) The guard is in the agent's process group, so no other process can get the id that it signals.
_GUARDED = """
folder=$1
shift
exec 3<&0 </dev/null
(
    PATH=$PATH:/usr/bin:/bin
    read -r _ <&3
    kill -TERM $$
    seconds=0
    while kill -0 $$ && [ $((seconds += 1)) -le 60 ]; do sleep 1; done
    kill -KILL $$
    rm -f "$folder/control"
    rmdir "$folder"
) >/dev/null 2>&1 &
exec "$@" 3<&-
"""
# The path of a Unix socket has about 100 bytes at most. The rest is for our folder and file.
_TEMPORARY_MAX = 70
_LOG_LINE = re.compile(r"(?:<(\d)>)?(\d{4}-\S+Z )?(.*)", re.DOTALL)
_LEVELS = {"3": logging.ERROR, "4": logging.WARNING}


class StartError(Exception):
    """The agent could not start or join. The message ends with the agent's own."""


def _find_program() -> str:
    """Returns the command that was installed with this package, even outside the PATH, or else the one on the PATH."""
    package = Path(__file__).parent
    installed = [package.parent / "bin" / "bruit"]  # The place for `pip install --target`.
    for wheel in importlib.metadata.distributions(name="bruit", path=[str(package.parent)]):
        installed += [Path(str(file.locate())) for file in wheel.files or () if file.name == "bruit"]
    for candidate in [*map(str, installed), "bruit"]:
        if found := shutil.which(candidate):
            return found
    raise StartError("the command `bruit` is neither beside this package nor on the PATH; install the package's wheel")


class Process:
    """A running agent, with its control socket at `control`."""

    def __init__(self, flags: Sequence[str]) -> None:
        if os.name != "posix":
            raise StartError("the package `bruit` needs Unix sockets, as on Linux and macOS")
        program, temporary = _find_program(), tempfile.gettempdir()
        is_short = len(os.fsencode(temporary)) <= _TEMPORARY_MAX
        self._folder = tempfile.mkdtemp(prefix="bruit-", dir=temporary if is_short else "/tmp")
        self.control = os.path.join(self._folder, "control")
        self._last_lines: deque[str] = deque(maxlen=12)
        self._has_started = False
        self._stopping = threading.RLock()
        command = [program, "agent", f"--control={self.control}", "--log-format=text", *flags]
        try:
            with _forking:
                log = self._spawn(command)
                _running.add(self)
        except BaseException:
            os.rmdir(self._folder)
            raise
        self._reader = threading.Thread(target=self._read_log, args=[log], name="bruit-log", daemon=True)
        self._reader.start()

    def _spawn(self, command: list[str]) -> int:
        """Starts the agent, and returns the descriptor of its log."""
        with contextlib.ExitStack() as theirs, contextlib.ExitStack() as ours:
            guard_end, self._lifeline = os.pipe()
            theirs.callback(os.close, guard_end)
            ours.callback(os.close, self._lifeline)
            log, agent_end = os.pipe()
            theirs.callback(os.close, agent_end)
            ours.callback(os.close, log)
            # The agent marks the level of each line if it takes the pipe for the journal.
            pipe = os.fstat(agent_end)
            environment = {**os.environ, "JOURNAL_STREAM": f"{pipe.st_dev}:{pipe.st_ino}"}
            # Under systemd, the agent must not report the state of the program's service.
            environment.pop("NOTIFY_SOCKET", None)
            self._agent = subprocess.Popen(
                ["/bin/sh", "-c", _GUARDED, "bruit-guard", self._folder, *command],
                stdin=guard_end,
                stdout=subprocess.DEVNULL,
                stderr=agent_end,
                env=environment,
                # Ctrl-C then reaches only the program, which can use its node until it closes it.
                start_new_session=True,
            )
            ours.pop_all()
        return log

    def _read_log(self, descriptor: int) -> None:
        with open(descriptor, encoding="utf-8", errors="replace") as log:
            for line in log:
                match = _LOG_LINE.match(line.rstrip())
                if match and (text := match[3]):
                    level = _LEVELS.get(match[1], logging.INFO)
                    if level > logging.INFO or not match[1]:
                        self._last_lines.append(text)
                    # `StartError` reports the errors of a start.
                    if self._has_started or level < logging.ERROR:
                        _log.log(level, "%s", text)

    def wait_started(self, seeds: Sequence[str], timeout: float | None) -> None:
        """Waits until the agent is a member and holds the keys of its cluster. A lone founder does not wait."""
        began, pause = time.monotonic(), 0.002
        while self._agent.poll() is None:
            goal = f"joined its cluster through {', '.join(seeds) or 'its seeds'}"
            # The agent opens its socket a moment after its start, and refuses requests while no seed has an address.
            with contextlib.suppress(ConnectionError, Refused), Link(self.control) as link:
                info = link.request("info")
                if info["phase"] == "joined":
                    goal = "received the keys of its cluster"
                    if info["ready"] or (not seeds and info["members"]["alive"] <= 1):
                        self._has_started = True
                        return
            if timeout is not None and time.monotonic() - began >= timeout:
                advice = "it reports:" if self._last_lines else "check that a seed runs, or raise timeout"
                raise self._failure(f"the agent has not {goal} within {timeout} s; {advice}")
            time.sleep(pause)
            pause = min(2 * pause, 0.05)
        self._reader.join(5)
        raise self._failure(f"the agent has ended with exit code {self._agent.returncode}")

    def _failure(self, cause: str) -> StartError:
        return StartError("\n".join([cause, *self._last_lines.copy()]))

    def stop(self) -> None:
        """Lets the agent leave, and waits for its end. Does nothing in a forked child."""
        if self not in _running:
            return
        with self._stopping:
            if self not in _running:
                return
            try:
                self._leave()
            finally:
                # If the wait was interrupted, the guard does the rest.
                with _forking:
                    self.let_go()
            shutil.rmtree(self._folder, ignore_errors=True)
        if threading.current_thread() is not self._reader:
            self._reader.join(1)

    def _leave(self) -> None:
        # A request is safer than a signal: a service manager may have sent one, and a second cuts the departure short.
        try:
            with Link(self.control) as link:
                link.request("leave")
        except TimeoutError:
            self._agent.kill()
        except (ConnectionError, Refused):
            self._agent.terminate()
        try:
            self._agent.wait(60)
        except subprocess.TimeoutExpired:
            self._agent.kill()
            self._agent.wait()

    def let_go(self) -> None:
        """Closes this process's end of the lifeline."""
        if self in _running:
            _running.remove(self)
            os.close(self._lifeline)

    def disown(self) -> None:
        """Leaves the agent to the parent of a forked child."""
        self.let_go()
        # The agent is no child of this process. This call notices that, so that Python does not warn at the exit.
        self._agent.poll()


# The agents that this process has started and not stopped.
_running: set[Process] = set()
# Keeps other threads from forking while a lifeline is open but not in `_running`.
_forking = threading.RLock()


@atexit.register
def _stop_all() -> None:
    for process in list(_running):
        process.stop()


def _disown_all() -> None:
    global _forking
    _forking = threading.RLock()
    for process in list(_running):
        process.disown()


if hasattr(os, "register_at_fork"):
    # The lambdas look the lock up at each fork, since a child has a new one.
    os.register_at_fork(
        before=lambda: _forking.acquire(), after_in_parent=lambda: _forking.release(), after_in_child=_disown_all
    )
