"""Addresses, processes and waits for the tests."""

from __future__ import annotations

import contextlib
import itertools
import os
import signal
import socket
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Sequence

import bruit
from bruit._process import _find_program

# The seconds after which a test gives up. No test that passes waits that long.
LONG = 60.0
_ports = itertools.cycle(range(5300, 5390))


def address() -> str:
    """Returns a free address on loopback."""
    for port in itertools.islice(_ports, 90):
        with socket.socket(type=socket.SOCK_DGRAM) as probe, contextlib.suppress(OSError):
            probe.bind(("127.0.0.1", port))
            return f"127.0.0.1:{port}"
    raise AssertionError("no port is free")


def eventually(condition: Callable[[], object]) -> None:
    end = time.monotonic() + LONG
    while not condition():
        assert time.monotonic() < end, "the condition was not met in time"
        time.sleep(0.02)


def names(view: bruit.View) -> list[str]:
    return [member.name for member in view.members]


def fate(events: bruit.Stream[bruit.Event], name: str) -> str:
    """Returns how a member has gone: `left` or `failed`."""
    coming = (events.receive(LONG) for _ in range(1000))
    return next(event.kind for event in coming if event.name == name and event.kind in ("left", "failed"))


class Program:
    """A Python program in a process group of its own, as a shell starts it."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self.process = process

    def line(self) -> str:
        assert self.process.stdout is not None
        return str(self.process.stdout.readline()).rstrip("\n")

    def go_on(self) -> None:
        print(file=self.process.stdin, flush=True)

    def press_ctrl_c(self) -> None:
        os.killpg(self.process.pid, signal.SIGINT)


@contextlib.contextmanager
def program(code: str, *args: str, under: Sequence[str] = ()) -> Iterator[Program]:
    # A shell makes its background jobs ignore SIGINT, and children inherit that.
    code = "import signal; signal.signal(signal.SIGINT, signal.default_int_handler)\n" + code
    command, pipe = [*under, sys.executable, "-u", "-c", code, *args], subprocess.PIPE
    with subprocess.Popen(command, stdin=pipe, stdout=pipe, text=True, start_new_session=True) as process:
        try:
            yield Program(process)
        finally:
            process.kill()


def command(*args: str) -> None:
    subprocess.run([_find_program(), *args], check=True, stdout=subprocess.DEVNULL)


class Service:
    """An agent named `s` that no node owns."""

    def __init__(self, control: str) -> None:
        self.control = control
        self.start()

    def start(self) -> None:
        self._agent = subprocess.Popen(
            [_find_program(), "agent", "--name=s", "--in-memory", f"--bind={address()}", f"--control={self.control}"]
        )
        command("wait", "--members=1", f"--control={self.control}")

    def stop(self, how: signal.Signals) -> None:
        self._agent.send_signal(how)
        self._agent.wait(LONG)
