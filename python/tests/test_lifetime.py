"""A private agent lives exactly as long as its program."""

from __future__ import annotations

import os
import signal
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest
from helpers import LONG, Service, address, eventually, fate, program

import bruit

START = """
import ctypes, os, sys, time, bruit
node = bruit.start("p", bind=sys.argv[1], seeds=[sys.argv[2]])
print(node.control)
"""
# The child outlives its parent, until the test closes its standard input.
FORK = "if os.fork() == 0:\n    sys.stdin.read()\n    os._exit(0)\n"
# A server such as uWSGI forks without telling Python.
FORK_IN_C = "ctypes.PyDLL(None).fork()"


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
        (FORK.replace("os.fork()", FORK_IN_C) + "os.kill(os.getpid(), signal.SIGKILL)", -signal.SIGKILL),
    ],
    ids=["with", "exit", "with-exception", "exception", "_exit", "term", "kill-group", "kill-with-child", "c-child"],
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


@pytest.mark.parametrize("fork", ["os.fork()", FORK_IN_C])
def test_a_forked_child_does_no_harm(a: bruit.Node, fork: str) -> None:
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
    with program(START + ending.replace("os.fork()", fork), address(), a.addr) as p:
        assert [p.line() for _ in range(5)][1:] == [
            "300",
            "this stream belongs to the parent process; open another one after the fork",
            "0 300",
            "b'yes' {'up': 'yes'}",
        ]
        assert p.process.wait(LONG) == 0


def test_an_idle_child_keeps_nothing_open(service: Service) -> None:
    code = f"""
import ctypes, os, sys, bruit
node = bruit.connect(sys.argv[1])
node.set_attributes({{"up": "yes"}}, bound=True)
if {FORK_IN_C}:
    node.close()
    print("closed")
sys.stdin.read()
"""
    with program(code, service.control) as p, bruit.connect(service.control) as node:
        assert p.line() == "closed"
        eventually(lambda: not node.members()[0].attributes)


def test_a_fork_meets_no_thread_and_the_log_goes_on(a: bruit.Node) -> None:
    code = """
import logging, os, sys, threading
os.register_at_fork(before=lambda: print(threading.active_count()))
import bruit
with bruit.start("p", bind=sys.argv[1]) as node:
    os.wait() if os.fork() else os._exit(0)
    logging.basicConfig(stream=sys.stdout, level=logging.INFO)
    node.request("join", addrs=[sys.argv[2]])
    input()
"""
    with program(code, address(), a.addr) as p:
        assert p.line() == "1"
        assert any(a.addr in p.line() for _ in range(20))


def test_a_signal_to_all_processes_leaves_the_agent_to_its_program(a: bruit.Node) -> None:
    pid = a.request("info")["pid"]
    for number in (signal.SIGTERM, signal.SIGINT, signal.SIGTERM):
        os.kill(pid, number)
        # The agent takes its signals in order, and would refuse both calls once it leaves.
        a.request("reload")
        a.add("hits")
    with bruit.start("b", bind=address(), seeds=[a.addr]) as b:
        assert b.get("hits") == b"3"


def test_the_agent_inherits_no_blocked_signal(a: bruit.Node, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    block = "signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM, signal.SIGHUP])\n"
    (config := tmp_path / "p.toml").touch()
    monkeypatch.setenv("BRUIT_CONFIG", str(config))
    with a.events() as events, program(block + START + "input()", address(), a.addr) as p:
        with bruit.connect(p.line()) as node:
            config.write_text('tags = { reloaded = "yes" }')
            os.kill(node.request("info")["pid"], signal.SIGHUP)
            node.wait_until(lambda view: view.members[1].tags, LONG)
        p.process.kill()
        assert fate(events, "p") == "left"


@pytest.mark.parametrize("same", ["bind", "data_dir", "name"])
def test_a_killed_program_can_start_again_at_once(a: bruit.Node, same: str, tmp_path: Path) -> None:
    options: dict[str, Any] = {"name": "p", "bind": address(), "data_dir": str(tmp_path / "p"), "seeds": [a.addr]}
    again = {"name": "p" if same == "data_dir" else "q", "bind": "127.0.0.1:0", "seeds": [a.addr], same: options[same]}
    code = f"import os, bruit; os.environ['BRUIT_LEAVE_DELAY'] = '1s'; print(bruit.start(**{options}).control); input()"
    with program(code) as p:
        control = Path(p.line())
    with bruit.start(**again) as node:
        assert not control.exists(), "it has not waited for its predecessor"
        node.set("k", "v")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux has such containers")
@pytest.mark.parametrize("init", [[], ["/bin/sh", "-c", '"$@"; exit', "init"]], ids=["process-1", "under-init"])
def test_a_stopped_container_leaves(a: bruit.Node, init: list[str]) -> None:
    container = ["/usr/bin/unshare", "--map-root-user", "--pid", "--kill-child", *init]
    # The container still has the /proc of the host.
    ending = "print(os.readlink('/proc/self')); input()"
    with a.events() as events, program(START + ending, address(), a.addr, under=container) as p:
        os.kill(int([p.line(), p.line()][1]), signal.SIGTERM)
        assert (p.process.wait(LONG), fate(events, "p")) == (128 + signal.SIGTERM, "left")


def test_a_node_closes_after_its_agent_was_killed(a: bruit.Node) -> None:
    rumors, pid = a.subscribe("t"), a.request("info")["pid"]
    os.kill(pid, signal.SIGKILL)
    with pytest.raises(ConnectionError):
        next(rumors)
    os.waitpid(pid, 0)
    with pytest.raises(ConnectionError, match="call start again"):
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


def test_close_reports_writes_that_nobody_has_confirmed(a: bruit.Node) -> None:
    pid = a.request("info")["pid"]
    node = bruit.start("b", bind=address(), seeds=[a.addr])
    os.kill(pid, signal.SIGSTOP)
    try:
        with pytest.raises(bruit.Refused, match="may have reached nobody") as refusal, node:
            node.add("done")
    finally:
        os.kill(pid, signal.SIGCONT)
    assert refusal.value.code == 4
    node.close()
