#!/usr/bin/env python3
"""Times the everyday calls through each interface, with default settings, and prints one table.

Each node has one other member, on loopback. redis-py runs beside them, with a server of its own. Needs Linux, a C
compiler, `redis-server` and the package `redis`. Nothing else should run on the machine meanwhile.
"""

import contextlib
import importlib
import json
import os
import re
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parents[2]
SERIES_NS = 500_000_000
SIZES = [100, 2_000]
PAYLOAD = "p" * 100
MANY = {f"many{nth}": "some value" for nth in range(1_000)}

# The cells of a column, by call and number of keys.
Column = dict[tuple[str, int], str]
Calls = dict[str, Callable[[], object]]


def cell(nanoseconds: float, allocations: float = 0) -> str:
    """Formats a time with two significant digits, and the allocations if there are any."""
    unit, scale = ("ms", 1e6) if nanoseconds >= 1e6 else ("µs", 1e3)
    return f"{float(f'{nanoseconds / scale:.2g}'):g} {unit}" + (f" ({allocations:.0f})" if allocations >= 0.5 else "")


def of_program(*command: object) -> Column:
    """Runs a program that times its own calls."""
    printed = subprocess.check_output(list(map(str, command)), cwd=ROOT, text=True)
    print(printed, end="", file=sys.stderr)
    lines = re.findall(r"^(.*): (\d+) keys, (\d+) ns(?:, (\S+) allocations)?$", printed, re.MULTILINE)
    return {(call, int(keys)): cell(int(ns), float(count or 0)) for call, keys, ns, count in lines}


def of_calls(fill: Callable[[dict[str, str]], object], calls: Calls) -> Column:
    """Repeats each call, with a small and with a large store."""
    column = {}
    for keys in SIZES:
        fill({f"key{nth}": "some value" for nth in range(keys)})
        for name, call in calls.items():
            if name == "1,000 writes at once" and keys != SIZES[-1]:
                continue
            began, count = time.monotonic_ns(), 0
            while (took := time.monotonic_ns() - began) < SERIES_NS:
                call()
                count += 1
            column[name, keys] = cell(took / count)
    return column


def value() -> str:
    """Returns another value each time."""
    return str(time.monotonic_ns())


def python_calls(node: Any) -> Calls:
    """Returns the calls of the Python package."""
    return {
        "get": lambda: node.get("key7"),
        "set": lambda: node.set("color", value()),
        "add": lambda: node.add("hits"),
        "set_attribute": lambda: node.set_attributes({"load": value()}),
        "publish": lambda: node.publish("t", PAYLOAD, class_="urgent"),
        "1,000 writes at once": lambda: node.set_many(MANY),
    }


def socket_calls(node: Any) -> Calls:
    """Returns the requests of the control socket. Writes are `quick`, as those of the libraries are."""
    client = socket.socket(socket.AF_UNIX)
    client.connect(node.control)

    def request(**fields: object) -> Callable[[], None]:
        line = json.dumps(fields).encode() + b"\n"

        def send() -> None:
            client.sendall(line)
            if b'"error"' in (answer := client.recv(1 << 16)):
                raise RuntimeError(answer)

        return send

    return {
        "get": request(cmd="get", key="key7"),
        "set": request(cmd="set", key="color", value="blue", quick=True),
        "add": request(cmd="set", key="hits", add=1, quick=True),
        "set_attribute": request(cmd="set", key="load", value="7", mine=True, quick=True),
        "publish": request(cmd="publish", topic="t", payload=PAYLOAD, **{"class": "urgent"}),
    }


def command_calls(node: Any) -> Calls:
    """Returns the commands. A write waits until the other member has it."""

    def run(*args: str) -> object:
        return subprocess.check_output(["bruit", *args, "--control", node.control])

    return {
        "get": lambda: run("get", "key7"),
        "set": lambda: run("set", "color", value()),
        "add": lambda: run("set", "hits", "--add", "1"),
        "set_attribute": lambda: run("set", "load", value(), "--mine"),
        "publish": lambda: run("publish", "t", PAYLOAD, "--class", "urgent"),
    }


@contextlib.contextmanager
def redis_client(folder: Path) -> Iterator[Any]:
    """Runs a server that stores nothing, and listens only on a Unix socket."""
    path = folder / "redis.sock"
    command = ["redis-server", "--port", "0", "--unixsocket", str(path), "--save", ""]
    with subprocess.Popen(command, cwd=folder, stdout=subprocess.DEVNULL) as server:
        try:
            for _ in range(500):
                time.sleep(0 if path.exists() else 0.01)
            yield importlib.import_module("redis").Redis(unix_socket_path=str(path))
        finally:
            server.terminate()


def redis_calls(client: Any) -> Calls:
    """Returns the like calls of redis-py."""

    def pipeline() -> None:
        writes = client.pipeline(transaction=False)
        for key, text in MANY.items():
            writes.set(key, text)
        writes.execute()

    return {
        "get": lambda: client.get("key7"),
        "set": lambda: client.set("color", value()),
        "add": lambda: client.incr("hits"),
        "publish": lambda: client.publish("t", PAYLOAD),
        "1,000 writes at once": pipeline,
    }


def build(folder: Path) -> None:
    """Builds the command, which the Python package must find, and the program in C."""
    release = ROOT / os.environ.get("CARGO_TARGET_DIR", "target") / "release"
    subprocess.check_call(["cargo", "build", "--release", "-p", "bruit-cli", "-p", "bruit-c"], cwd=ROOT)
    sources = ["benches/interfaces/calls.c", str(release / "libbruit.a"), "-lm", "-pthread", "-ldl"]
    subprocess.check_call(["cc", "-O2", "-Ic/include", *sources, "-o", str(folder / "calls")], cwd=ROOT)
    os.environ["PATH"] = f"{release}{os.pathsep}{os.environ['PATH']}"


def measure(folder: Path) -> dict[str, Column]:
    """Returns the columns by their titles."""
    bench = ["cargo", "bench", "--bench", "everyday"]
    columns = {
        "`Handle`": of_program(*bench, "-p", "bruit-benches"),
        "tokio": of_program(*bench, "--manifest-path", "tokio/Cargo.toml"),
    }
    sys.path.insert(0, str(ROOT / "python"))
    start = importlib.import_module("bruit").start
    with start("other", bind="127.0.0.1:0") as other:
        columns["C"] = of_program(folder / "calls", other.addr)
    for title, calls in [("control socket", socket_calls), ("command", command_calls), ("Python", python_calls)]:
        with start("b", bind="127.0.0.1:0") as other, start("a", bind="127.0.0.1:0", seeds=[other.addr]) as node:
            columns[title] = of_calls(node.set_many, calls(node))
    with redis_client(folder) as client:
        columns["redis-py"] = of_calls(client.mset, redis_calls(client))
    return columns


def main() -> None:
    """Builds, measures, and prints the table."""
    sys.dont_write_bytecode = True
    with tempfile.TemporaryDirectory(prefix="bruit-interfaces-") as folder:
        # The nodes make their default key here, and the user's settings do not count.
        os.environ["XDG_CONFIG_HOME"] = folder
        for name in [name for name in os.environ if name.startswith("BRUIT_")]:
            del os.environ[name]
        build(Path(folder))
        columns = measure(Path(folder))
    rows = dict.fromkeys(row for column in columns.values() for row in column)
    print(f"| call | keys | {' | '.join(columns)} |\n{'|---' * (len(columns) + 2)}|")
    for row in sorted(rows, key=lambda row: [call for call, _ in rows].index(row[0])):
        print(f"| {row[0]} | {row[1]:,} | {' | '.join(column.get(row, '') for column in columns.values())} |")


if __name__ == "__main__":
    main()
