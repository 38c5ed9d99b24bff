"""A private agent lives exactly as long as its program."""

from __future__ import annotations

import os
import signal
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from helpers import LONG, address, eventually, fate, program

import bruit

START = """
import os, sys, time, bruit
node = bruit.start("p", bind=sys.argv[1], seeds=[sys.argv[2]])
print(node.control)
"""
# The child outlives its parent, until the test closes its standard input.
FORK = "if os.fork() == 0:\n    sys.stdin.read()\n    os._exit(0)\n"


@pytest.mark.parametrize(
    ("ending", "code"),
    [
        ("with node: pass", 0),
        ("pass", 0),
        ("with node: raise RuntimeError", 1),
        ("raise RuntimeError", 1),
        ("os._exit(7)", 7),
        ("os.kill(os.getpid(), signal.SIGTERM)", -signal.SIGTERM),
        ("os.killpg(os.getpid(), signal.SIGKILL)", -signal.SIGKILL),
        (FORK + "os.kill(os.getpid(), signal.SIGKILL)", -signal.SIGKILL),
    ],
    ids=["with", "exit", "with-exception", "exception", "_exit", "term", "kill-group", "kill-with-child"],
)
def test_the_agent_leaves_with_its_program(a: bruit.Node, ending: str, code: int) -> None:
    with a.events() as events, program(START + ending, address(), a.addr) as p:
        folder = Path(p.line()).parent
        assert p.process.wait(LONG) == code
        if code in (0, 1):
            assert not folder.exists(), "the program has not waited for its agent"
        assert fate(events, "p") == "left"


def test_the_folder_goes_after_a_kill() -> None:
    code = "import sys, bruit; print(bruit.start('p', bind=sys.argv[1]).control); input()"
    with program(code, address()) as p:
        control = Path(p.line())
        assert control.parent.stat().st_mode & 0o777 == 0o700
    eventually(lambda: not control.parent.exists())


def test_ctrl_c_leaves_the_node_usable(a: bruit.Node) -> None:
    ending = """
with node, node.subscribe("t") as rumors:
    try:
        print("waiting")
        next(rumors)
    except KeyboardInterrupt:
        input()
        node.set("last", "words")
"""
    with a.events() as events, program(START + ending, address(), a.addr) as p:
        control = p.line()
        assert p.line() == "waiting"
        with bruit.connect(control) as other:
            assert os.getpgid(other.request("info")["pid"]) != p.process.pid
        p.press_ctrl_c()
        p.go_on()
        assert (p.process.wait(LONG), fate(events, "p"), a.get("last")) == (0, "left", b"words")


def test_the_agent_outlives_the_thread_that_started_it() -> None:
    with ThreadPoolExecutor() as pool:
        node = pool.submit(bruit.start, "t", bind=address()).result()
    with node:
        eventually(lambda: node.request("info")["ready"])
        assert node.request("info")["phase"] == "joined"


def test_a_forked_child_does_no_harm(a: bruit.Node) -> None:
    ending = """
with node, node.watch("done") as changes:
    node.set_attributes({"up": "yes"}, bound=True)
    node.set("parent", "1"), node.set("child", "2")
    child = os.fork()
    key, value = ("parent", b"1") if child else ("child", b"2")
    right = sum(node.get(key) == value for _ in range(300))
    if not child:
        print(right)
        try:
            next(changes)
        except ConnectionError as error:
            print(error)
        sys.exit(0)
    print(os.waitpid(child, 0)[1], right)
    node.set("done", "yes")
    print(next(changes).value, node.members()[1].attributes)
"""
    with program(START + ending, address(), a.addr) as p:
        assert [p.line() for _ in range(5)][1:] == [
            "300",
            "this stream belongs to the parent process; open another one after the fork",
            "0 300",
            "b'yes' {'up': 'yes'}",
        ]
        assert p.process.wait(LONG) == 0


def test_a_node_closes_after_its_agent_was_killed(a: bruit.Node) -> None:
    rumors = a.subscribe("t")
    os.kill(a.request("info")["pid"], signal.SIGKILL)
    with pytest.raises(ConnectionError):
        next(rumors)
    with pytest.raises(ConnectionError):
        a.get("k")
    a.close()
    assert not Path(a.control).parent.exists()
    with pytest.raises(ConnectionError, match="this node is closed"):
        a.get("k")


def test_no_descriptor_is_left() -> None:
    before = len(os.listdir("/dev/fd"))
    with bruit.start("a", bind=address()) as node:
        kept: list[bruit.Stream[Any]] = [node.views(), node.events(), node.answer("t")]
        node.set_attributes({"k": "v"}, bound=True)
    assert len(os.listdir("/dev/fd")) == before
    assert [list(stream) for stream in kept] == [[], [], []]
