"""Runs the programs in the manual and in the README of the package."""

from __future__ import annotations

import re
import signal
from pathlib import Path

from helpers import LONG, Service, address, eventually, program

import bruit

PACKAGE = Path(__file__).resolve().parents[1]


def blocks(page: Path, language: str) -> list[str]:
    return re.findall(rf"^```{language}\n(.*?)^```", page.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE)


# A further block in the page fails here until it has a test.
WORKER, LISTENER, FOLLOWER = blocks(PACKAGE.parent / "docs/python.md", "python")
[OUTPUT] = blocks(PACKAGE.parent / "docs/python.md", "console")


def test_the_worker_prints_what_the_page_shows() -> None:
    seed, shown = address(), OUTPUT.splitlines()[1:]
    with program(WORKER, "a", seed) as a:
        assert [a.line(), a.line()] == ["members: a", "starts: 1"]
        with program(WORKER, "b", address(), seed) as b:
            assert [b.line() for _ in shown] == shown


def test_the_listener_hears_a_rumor(a: bruit.Node) -> None:
    with program(LISTENER, "b", address(), a.addr) as b:
        a.wait_until(lambda view: any("listening" in member.attributes for member in view.members), LONG)
        a.publish("news", "hello")
        assert b.line() == "a hello"
        b.press_ctrl_c()
        assert b.process.wait(LONG) == -signal.SIGINT


def test_the_follower_survives_a_restart(service: Service) -> None:
    with program(FOLLOWER, service.control) as follower, bruit.connect(service.control) as node:
        assert follower.line() == "ready: s"
        service.stop(signal.SIGKILL)
        service.start()
        eventually(lambda: node.members()[0].attributes == {"ready": "true"})


def test_the_readme_prints_its_comments() -> None:
    [code] = blocks(PACKAGE / "README.md", "python")
    shown = re.findall(r"  # (.*)", code)
    with program(re.sub(r"127\.0\.0\.1:\d+", lambda _: address(), code)) as p:
        assert ([p.line(), p.line()], p.process.wait(LONG)) == (shown, 0)
