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
WORKER, JOBS, LISTENER, FOLLOWER = blocks(PACKAGE.parent / "docs/python.md", "python")
[OUTPUT] = blocks(PACKAGE.parent / "docs/python.md", "console")


def test_the_worker_prints_what_the_page_shows() -> None:
    seed, shown = address(), OUTPUT.splitlines()[1:]
    with program(WORKER, "a", seed) as a:
        assert [a.line(), a.line()] == ["members: a", "starts: 1"]
        with program(WORKER, "b", address(), seed) as b:
            assert [b.line() for _ in shown] == shown


def test_a_worker_takes_over_the_jobs_of_another(a: bruit.Node) -> None:
    with program(JOBS, "b", address(), a.addr) as b:
        a.wait_until(lambda view: len(view.members) == 2, LONG)
        of_b = {job for n in range(30) if a.owners(job := f"job-{n}".encode())[0].name == "b"}
        eventually(lambda: a.elements("done") == of_b)
        assert 0 < len(of_b) < 30
        a.close()
        assert (b.line(), b.process.wait(LONG)) == ("all jobs are done", 0)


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


def test_the_front_page_visits_a_cluster(a: bruit.Node) -> None:
    [code] = blocks(PACKAGE.parent / "README.md", "python")
    a.set("color", "red")
    with program(code.replace("127.0.0.1:4101", a.addr)) as p:
        assert (p.line(), p.process.wait(LONG)) == ("['a', 'visitor'] b'red'", 0)
    eventually(lambda: a.get("visits") == b"1")
