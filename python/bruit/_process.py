"""Runs a private agent, and makes sure that it ends with the program."""

from __future__ import annotations

import atexit
import contextlib
import importlib.metadata
import os
import shutil
import signal
import subprocess
import tempfile
import threading
import time
from collections.abc import Sequence
from pathlib import Path

from ._client import Refused
from ._links import GRACE, Link
from ._log import Log

if os.name == "posix":
    import fcntl

# The path of a Unix socket has about 100 bytes at most. The rest is for our folder and file.
_TEMPORARY_MAX = 70
# Linux gives the namespace of the host's processes this number.
_HOST_NAMESPACE = 0xEFFFFFFC
# The exit code of a private agent whose keys and rumors no member has confirmed.
UNCONFIRMED = 4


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
    """A running agent, with its control socket at `control`.

    The agent runs while this process holds a record lock on a file, the lifeline. The kernel ends such a lock at an
    exit, a kill or an exec, and gives it to no forked child.
    """

    def __init__(self, flags: Sequence[str]) -> None:
        if os.name != "posix":
            raise StartError("the package `bruit` needs Unix sockets, as on Linux and macOS")
        program, temporary = _find_program(), tempfile.gettempdir()
        is_short = len(os.fsencode(temporary)) <= _TEMPORARY_MAX
        self._pid = os.getpid()
        self._stopping = threading.RLock()
        with contextlib.ExitStack() as theirs, contextlib.ExitStack() as ours:
            self._folder = tempfile.mkdtemp(prefix="bruit-", dir=temporary if is_short else "/tmp")
            ours.callback(shutil.rmtree, self._folder, ignore_errors=True)
            self.control, lifeline = os.path.join(self._folder, "control"), os.path.join(self._folder, "lifeline")
            self._lifeline = os.open(lifeline, os.O_CREAT | os.O_WRONLY, 0o600)
            ours.callback(os.close, self._lifeline)
            fcntl.lockf(self._lifeline, fcntl.LOCK_EX)
            log, agent_end = os.pipe()
            theirs.callback(os.close, agent_end)
            self.log = Log(log)
            ours.callback(self.log.close)
            # The agent marks the level of each line if it takes the pipe for the journal.
            pipe = os.fstat(agent_end)
            environment = {**os.environ, "JOURNAL_STREAM": f"{pipe.st_dev}:{pipe.st_ino}"}
            # Under systemd, the agent must not report the state of the program's service.
            environment.pop("NOTIFY_SOCKET", None)
            self._agent = subprocess.Popen(
                [
                    program,
                    "agent",
                    f"--control={self.control}",
                    f"--private={self._folder}",
                    "--log-format=text",
                    *flags,
                ],
                stdin=subprocess.DEVNULL,
                stdout=subprocess.DEVNULL,
                stderr=agent_end,
                env=environment,
                # Ctrl-Z and a kill of the process group then reach only the program.
                start_new_session=True,
            )
            ours.pop_all()
        _running.add(self)

    def wait_started(self, seeds: Sequence[str], timeout: float | None) -> None:
        """Waits until the agent is a member and holds the keys of its cluster."""
        began, pause = time.monotonic(), 0.002
        while self._agent.poll() is None:
            goal = f"joined its cluster through {', '.join(seeds) or 'its seeds'}"
            # The agent opens its socket a moment after its start, and refuses requests while no seed has an address.
            with contextlib.suppress(ConnectionError, Refused, TimeoutError), Link(self.control) as link:
                link.timeout = min(GRACE, timeout or GRACE)
                info = link.request("info")
                if info["phase"] == "joined":
                    goal = "received the keys of its cluster"
                    if info["ready"]:
                        return self.log.follow()
            self.log.catch_up()
            if timeout is not None and time.monotonic() - began >= timeout:
                advice = "it reports:" if self.log.last_lines else "check that a seed runs, or raise timeout"
                raise self._failure(f"the agent has not {goal} within {timeout} s; {advice}")
            time.sleep(pause)
            pause = min(2 * pause, 0.05)
        self.log.catch_up()
        raise self._failure(f"the agent has ended with exit code {self._agent.returncode}")

    def _failure(self, cause: str) -> StartError:
        return StartError("\n".join([cause, *self.log.last_lines]))

    def stop(self) -> bool:
        """Lets the agent leave, and waits for its end. Does nothing in a forked child.

        Returns `False` if this call has ended the agent, and no member has confirmed its keys and rumors.
        """
        if self._pid != os.getpid():
            self.disown()
            return True
        with self._stopping:
            if self not in _running:
                return True
            fcntl.lockf(self._lifeline, fcntl.LOCK_UN)
            try:
                is_kept = self._agent.wait(60) != UNCONFIRMED
            except subprocess.TimeoutExpired:
                self._agent.kill()
                self._agent.wait()
                is_kept = False
            # A signal handler may have stopped it meanwhile.
            if self not in _running:
                return is_kept
            _running.remove(self)
            os.close(self._lifeline)
            shutil.rmtree(self._folder, ignore_errors=True)
        self.log.close()
        return is_kept

    def stop_in_handler(self) -> None:
        """Like `stop`, but with system calls alone, since the interrupted code may hold any lock."""
        if self._pid == os.getpid():
            fcntl.lockf(self._lifeline, fcntl.LOCK_UN)
            # The agent holds a lock on its folder until it has left, and then removes the folder.
            with contextlib.suppress(FileNotFoundError):
                fcntl.flock(os.open(self._folder, os.O_RDONLY), fcntl.LOCK_EX)

    def disown(self) -> None:
        """Leaves the agent to the parent of a forked child."""
        _running.discard(self)
        # The agent is no child of this process, so Python must not warn at the exit that it still runs.
        self._agent.returncode = 0


# The agents that were started and not stopped.
_running: set[Process] = set()


@atexit.register
def _stop_all() -> None:
    for process in list(_running):
        process.stop()


def leave_at_sigterm() -> None:
    """Makes a program in a container wait for its agents when SIGTERM ends it, unless it handles that signal itself.

    A container ends with its program, and the kernel then kills the agent. Elsewhere the agent can leave afterwards,
    and a handler would only do harm: it cannot run while the main thread is busy outside Python.
    """
    # Only Linux has these files, and only the main thread can set a handler.
    with contextlib.suppress(OSError, ValueError):
        if os.stat("/proc/self/ns/pid").st_ino != _HOST_NAMESPACE and not _is_handled(signal.SIGTERM):
            signal.signal(signal.SIGTERM, _on_sigterm)


def _is_handled(number: int) -> bool:
    """Whether a signal is caught or ignored. `signal.getsignal` misses the handlers of a server in C."""
    status = [line.split() for line in Path("/proc/self/status").read_bytes().splitlines()]
    return any(
        int(fields[1], 16) >> (number - 1) & 1 for fields in status if fields[:1] in ([b"SigCgt:"], [b"SigIgn:"])
    )


def _on_sigterm(number: int, _: object) -> None:
    # A later handler may call the former one, and then go on with its work.
    if signal.getsignal(number) is not _on_sigterm:
        return
    signal.signal(number, signal.SIG_DFL)
    for process in list(_running):
        process.stop_in_handler()
    signal.raise_signal(number)
    # The kernel does not end process 1 of a container by its own signal.
    os._exit(128 + number)


def _disown_all() -> None:
    if signal.getsignal(signal.SIGTERM) is _on_sigterm:
        signal.signal(signal.SIGTERM, signal.SIG_DFL)
    for process in list(_running):
        process.disown()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_disown_all)
