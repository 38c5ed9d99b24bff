"""The package in servers that fork, and with greenlets. `servers.sh` installs them, and runs this file."""

from __future__ import annotations

import contextlib
import http.client
import os
import signal
import socket
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
from helpers import LONG, address, eventually, fate, program

import bruit

APPLICATION = """
import os, sys, threading, bruit
node = bruit.start("web", bind=os.environ["BIND"], seeds=[os.environ["SEED"]])
node.set_attributes({"loaded": "true"}, bound=True)
assert threading.active_count() == 1 or "uwsgi" not in sys.modules, "a fork can meet a thread that holds the GIL"

def application(environ, start):
    node.set_attributes({"ready": "true"}, bound=True)
    body = b"%s %d" % (node.get(environ["PATH_INFO"][1:]), os.getpid())
    start("200 OK", [("Content-Length", str(len(body)))])
    return [body]
"""
# Each loads the application once, forks three workers, and replaces a worker after 20 requests.
GUNICORN = "-m gunicorn --preload --workers=3 --max-requests=20 --bind=fd://{} web:application"
UWSGI = "serve.py --master --die-on-term --processes=3 --max-requests=20 --min-worker-lifetime=0 --module=web"
UWSGI += " --need-app --disable-logging --http-socket=fd://{}"
SERVERS = {
    "gunicorn": GUNICORN,
    "gunicorn-threads": GUNICORN + " --threads=4",
    "gunicorn-gevent": GUNICORN + " --worker-class=gevent",
    "uwsgi": UWSGI,
    "uwsgi-threads": UWSGI + " --threads=4",
}


@contextlib.contextmanager
def server(words: str, folder: Path, seed: str) -> Iterator[tuple[subprocess.Popen[bytes], int]]:
    """Runs a server, and returns it with its port."""
    (folder / "web.py").write_text(APPLICATION)
    (folder / "serve.py").write_text("import pyuwsgi, sys; pyuwsgi.run(sys.argv[1:])")
    with socket.create_server(("127.0.0.1", 0)) as listener:
        command = [sys.executable, *words.format(listener.fileno()).split()]
        env = {**os.environ, "BIND": address(), "SEED": seed, "HOME": str(folder)}
        with subprocess.Popen(command, cwd=folder, env=env, pass_fds=[listener.fileno()], start_new_session=True) as it:
            try:
                yield it, listener.getsockname()[1]
            finally:
                with contextlib.suppress(ProcessLookupError):
                    os.killpg(it.pid, signal.SIGKILL)


@pytest.mark.parametrize("name", SERVERS)
def test_workers_share_the_agent_of_their_server(a: bruit.Node, name: str, tmp_path: Path) -> None:
    def fetch(number: int) -> list[bytes]:
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, timeout=LONG)) as connection:
            connection.request("GET", f"/k{number % 8}")
            return connection.getresponse().read().split()

    def fetch_despite_restarts(number: int) -> list[bytes]:
        # A worker that is being replaced can drop a connection that it has accepted.
        for _ in range(5):
            with contextlib.suppress(ConnectionError):
                return fetch(number)
        return fetch(number)

    for number in range(8):
        a.set(f"k{number}", str(number))
    with a.events() as events, server(SERVERS[name], tmp_path, a.addr) as (web, port):
        workers: set[bytes] = set()

        def has_replaced_a_worker() -> bool:
            with ThreadPoolExecutor(8) as pool:
                answers = list(pool.map(fetch_despite_restarts, range(160)))
            assert [value for value, _ in answers] == [b"%d" % (number % 8) for number in range(160)]
            workers.update(pid for _, pid in answers)
            return len(workers) > 3

        eventually(has_replaced_a_worker)
        both = {"loaded": "true", "ready": "true"}
        eventually(lambda: fetch_despite_restarts(0) and a.members()[1].attributes == both)

        def has_stopped() -> bool:
            # uWSGI misses a worker that it starts just then, so all get the signal until the server has ended.
            os.killpg(web.pid, signal.SIGTERM)
            return web.poll() is not None

        eventually(has_stopped)
        assert fate(events, "web") == "left"


GREENLETS = """
import os, sys, time
{before}
{patch}
import bruit
node = bruit.start("green", bind=sys.argv[1], seeds=[sys.argv[2]])
rumors = node.subscribe("t", local=True)
waiter = spawn(rumors.receive)
time.sleep(0.1)
node.publish("t", "others run")
print(result(waiter).payload)
binders = [spawn(node.set_attributes, {{"k": "v"}}, bound=True) for _ in range(40)]
print(len([result(binder) for binder in binders]))
if not (child := os.fork()):
    os._exit(node.get("missing") is not None)
print(os.waitpid(child, 0)[1])
try:
    bruit.start("lonely", bind="127.0.0.1:0", seeds=[sys.argv[2]], cluster="other", timeout=0.2)
except bruit.StartError:
    print("timeout")
node.close()
"""
PATCHES = {
    "gevent": "from gevent import monkey, spawn; monkey.patch_all(); result = lambda it: it.get()",
    "eventlet": "from eventlet import monkey_patch, spawn; monkey_patch(); result = lambda it: it.wait()",
}


@pytest.mark.parametrize("before", ["", "import bruit"])
@pytest.mark.parametrize("library", PATCHES)
def test_other_greenlets_run(a: bruit.Node, library: str, before: str) -> None:
    with a.events() as events, program(GREENLETS.format(before=before, patch=PATCHES[library]), address(), a.addr) as p:
        assert [p.line() for _ in range(4)] == ["b'others run'", "40", "0", "timeout"]
        assert (p.process.wait(LONG), fate(events, "green")) == (0, "left")
