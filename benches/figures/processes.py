"""Starts agents of bruit on loopback, with encryption, and observes their processes."""

import re
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Any, Callable, Optional

from .programs import ENVIRONMENT, Command, Failure, Setup

# The longest wait for anything that agents should do, in seconds.
PATIENCE = 120


def wait_until(what: str, holds: Callable[[], bool], pause: float = 0.02) -> None:
    """Waits for a condition."""
    end = time.monotonic() + PATIENCE
    while not holds():
        if time.monotonic() > end:
            raise Failure(f"not within {PATIENCE} s: {what}")
        time.sleep(pause)


def free_address() -> str:
    """Returns an address of the loopback interface whose port is free for both TCP and UDP."""
    while True:
        with socket.socket() as tcp, socket.socket(type=socket.SOCK_DGRAM) as udp:
            tcp.bind(("127.0.0.1", 0))
            try:
                udp.bind(tcp.getsockname())
            except OSError:
                continue
            return f"127.0.0.1:{tcp.getsockname()[1]}"


class Agent:
    """A process that writes its log to a file."""

    def __init__(self, name: str, address: str, command: Command, env: dict[str, str], log: Path) -> None:
        self.name, self.address, self.log = name, address, log
        with log.open("w") as file:
            self.process = subprocess.Popen(
                command, env={**ENVIRONMENT, **env}, stdin=subprocess.DEVNULL, stdout=file, stderr=file
            )

    def logged(self, pattern: str) -> set[str]:
        """Returns the matches of a pattern in the log. Fails if the process has ended."""
        text = self.log.read_text(errors="replace")
        if self.process.poll() is not None:
            raise Failure(f"the agent {self.name} has ended:\n{text[-2000:]}")
        return set(re.findall(pattern, text))

    def memory(self, field: str) -> int:
        """Returns a size of `/proc/PID/status` in bytes."""
        status = Path(f"/proc/{self.process.pid}/status").read_text()
        return int(status.split(f"{field}:")[1].split()[0]) * 1024

    def end(self) -> None:
        """Kills the process."""
        self.process.kill()
        self.process.wait()


class Bruit:
    """Processes of `bruit agent`. The end of a `with` block kills them."""

    def __init__(self, setup: Setup, encrypted: bool = True) -> None:
        self.setup = setup
        self.folder = Path(tempfile.mkdtemp(dir=setup.scratch))
        self.agents: list[Agent] = []
        self.key: Command = ["--key-file", self.folder / "key"] if encrypted else ["--unsealed"]
        setup.run("bruit", "keygen", self.folder / "key")

    def __enter__(self) -> "Bruit":
        return self

    def __exit__(self, *_: object) -> None:
        for agent in self.agents:
            agent.end()

    def start(self, name: str, *args: str, env: Optional[dict[str, str]] = None) -> Agent:
        """Starts an agent, and waits until it has founded the cluster or joined through the first agent."""
        address, seed = free_address(), ["--join", self.agents[0].address] if self.agents else []
        command: Command = [self.setup.programs["bruit"], "agent", "--name", name, "--bind", address, *self.key]
        command += ["--control", self.folder / f"{name}.sock", "--log-format", "json", "--in-memory", *seed, *args]
        agent = Agent(name, address, command, env or {}, self.folder / f"{name}.log")
        self.agents.append(agent)
        wait_until(f"{name} joins", lambda: bool(agent.logged('"event":"joined"')), pause=0.002)
        return agent

    def ask(self, agent: Agent, *args: object) -> Any:
        """Runs a command of `bruit` on an agent, and returns its document."""
        return self.setup.json("bruit", *args, "--control", self.folder / f"{agent.name}.sock")
