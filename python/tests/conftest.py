"""The fixtures: two members, a service, and a time limit for each test."""

from __future__ import annotations

import os
import signal
import tempfile
from collections.abc import Iterator

import pytest
from helpers import LONG, Service, address

import bruit


@pytest.fixture(autouse=True)
def _surroundings(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> Iterator[None]:
    for name in [name for name in os.environ if name.startswith("BRUIT_")]:
        monkeypatch.delenv(name)
    monkeypatch.delenv("STATE_DIRECTORY", raising=False)
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path_factory.mktemp("config")))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path_factory.mktemp("state")))
    # A new cluster is ready after one and a half of these.
    monkeypatch.setenv("BRUIT_PROTOCOL_REVIVE_INTERVAL", "200ms")
    signal.signal(signal.SIGALRM, lambda *_: pytest.fail("the test hangs"))
    signal.alarm(int(2 * LONG))
    yield
    signal.alarm(0)


@pytest.fixture
def a() -> Iterator[bruit.Node]:
    with bruit.start("a", bind=address()) as node:
        yield node


@pytest.fixture
def b(a: bruit.Node) -> Iterator[bruit.Node]:
    with bruit.start("b", bind=address(), seeds=[a.addr], tags={"role": "web"}) as node:
        a.wait_until(lambda view: len(view.members) == 2)
        yield node


@pytest.fixture
def service() -> Iterator[Service]:
    # pytest's own folders can be too long for a socket.
    with tempfile.TemporaryDirectory() as folder:
        agent = Service(os.path.join(folder, "s.sock"))
        try:
            yield agent
        finally:
            agent.stop(signal.SIGKILL)
