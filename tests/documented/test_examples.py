"""Runs the examples that `.ci/documented` has built. It copies this file beside the Python tests of their commit."""

from __future__ import annotations

import contextlib
import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import bruit
import pytest
from helpers import LONG, address, eventually, names

OLD = Path(__file__).resolve().parents[2]
HEADERS = ["present_header", "old_header"]


def output(*command: str | Path) -> str:
    """Runs a program, which must succeed. Returns its output."""
    done = subprocess.run(command, stdout=subprocess.PIPE, text=True, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout


@contextlib.contextmanager
def running(*command: str | Path) -> Iterator[subprocess.Popen[str]]:
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def agent(name: str, folder: Path, bind: str, *flags: str) -> Iterator[subprocess.Popen[str]]:
    """Runs an agent whose control socket is in this folder, under its name."""
    control = f"--control={folder / name}"
    with running("bruit", "agent", "--in-memory", f"--name={name}", f"--bind={bind}", control, *flags) as process:
        output("bruit", "wait", "--members=1", control)
        yield process


def prints(process: subprocess.Popen[str], text: str) -> bool:
    """Reads up to a line with this text. The alarm of `conftest.py` limits the time."""
    return any(text in line for line in process.stdout or ())


@pytest.mark.parametrize(
    ("program", "result"),
    [
        ("cache", "test result: ok. 1 passed"),
        ("consensus", "All of them hold the same settings: true"),
        ("federation", "has reached all 9 other hosts"),
        ("gateway", "test result: ok. 3 passed"),
        ("guide", "all parts of the guide have worked"),
        ("pages", "founded"),
        ("service", "test result: ok. 1 passed"),
        ("settings", "c reads 5"),
        ("tokio_pages", f"test result: ok. {int(os.environ['COMMIT'] == '55553646')} passed"),
    ],
)
def test_a_program_ends_with_its_result(program: str, result: str) -> None:
    signal.alarm(int(10 * LONG))
    assert result in output(f"documented_{program}")


def test_the_listener_hears_the_teller() -> None:
    # The example listens for only a second, which a busy machine can miss.
    eventually(lambda: "listener hears EURUSD 1.0842" in output("documented_rumors"))


def test_the_visitor_reads_and_counts(a: bruit.Node) -> None:
    a.set("color", "red")
    assert output("documented_visit", a.addr) == "2 members are up\nthe color is red\n"
    eventually(lambda: a.get("visits") == b"1")


def test_an_own_loop_joins_an_embedded_node() -> None:
    seed = address()
    with running("documented_embed", "e", seed) as embed, running("documented_own_loop", "o", address(), seed) as own:
        assert prints(embed, "we are 2")
        assert prints(own, "e alive")


def test_the_command_works_on_an_attached_node() -> None:
    with running("documented_attach", "attached") as attach:
        assert prints(attach, "attached is at")
        assert "attached" in output("bruit", "members")


@pytest.mark.parametrize("header", HEADERS)
def test_c_greets_and_hears_a_death(header: str, tmp_path: Path) -> None:
    with (
        agent("a", tmp_path, seed := address()) as a,
        bruit.connect(tmp_path / "a") as node,
        node.subscribe("greetings") as greetings,
        running(f"join_{header}", "c", address(), seed) as c,
    ):
        assert greetings.receive(LONG).payload == b"hello from C"
        a.kill()
        assert prints(c, "a is dead, so this program ends")
        assert c.wait(LONG) == 0


@pytest.mark.parametrize("header", HEADERS)
def test_an_own_loop_in_c_joins(header: str, a: bruit.Node) -> None:
    with running(f"own_loop_{header}", "c", address().split(":")[1], a.addr):
        a.wait_until(lambda view: names(view) == ["a", "c"], LONG)


def test_a_copy_of_the_python_client_works(tmp_path: Path) -> None:
    with agent("a", tmp_path, seed := address()), agent("b", tmp_path, address(), f"--join={seed}"):
        output("bruit", "wait", "--members=2", f"--control={tmp_path / 'a'}")
        printed = output(sys.executable, OLD / "tools/cli/tests/python_client.py", tmp_path / "a", tmp_path / "b")
        assert printed.count("passed: ") == {"55553646": 7, "2fa7b362": 8}[os.environ["COMMIT"]]
