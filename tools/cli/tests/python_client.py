"""Tests examples/bruit_client.py. Usage: python_client.py SOCKET_OF_A SOCKET_OF_B, of two agents in one cluster."""

from __future__ import annotations

import os
import signal
import socket
import sys
import threading
from pathlib import Path
from typing import Callable

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "examples"))
from bruit_client import Agent, Answer, Line, Refused, Rumor

a, b = Agent(sys.argv[1]), Agent(Path(sys.argv[2]))


def until(condition: Callable[[Line], object]) -> Line:
    """Follows the views of `b` until one meets the condition."""
    with b.views() as views:
        return next(view for view in views if condition(view))


def attributes(view: Line, name: str) -> dict[str, str]:
    member = next(member for member in view["members"] if member["name"] == name)
    return {entry["key"]: entry["value"] for entry in member["attributes"]}


def views_and_keys() -> None:
    assert [member["name"] for member in a.view()["members"]] == ["a", "b"]
    a.set("colour", "grün")
    a.set("raw", b"\xff\x00")
    until(lambda view: len(view["keys"]) == 2)
    assert (b.get("colour"), b.get("raw"), b.get("col")) == ("grün".encode(), b"\xff\x00", None)
    a.unset("raw")
    assert a.get("raw") is None


def unusual_keys_and_values() -> None:
    a.request("set", key="blocked", insert="x")
    assert (a.contains("blocked", "x"), a.contains("blocked", b"y")) == (True, False)
    a.request("set", key="bruit.x", value="v", imported=True)
    try:
        a.set("port", 8080)  # type: ignore[arg-type]
    except TypeError:
        assert (a.get("blocked"), a.get("bruit.x"), a.get("port")) == (frozenset([b"x"]), b"v", None)
    else:
        raise AssertionError("a number is a value")


def forked_child() -> None:
    a.set("parent", "1")
    a.set("child", "2")
    with a.subscribe("near", local=True) as rumors:
        child = os.fork()
        key, value = ("parent", b"1") if child else ("child", b"2")
        is_right = all(a.get(key) == value for _ in range(300))
        if not child:
            a.publish("near", "from the child")
            rumors.close()
            os._exit(not is_right)
        assert (is_right, os.waitpid(child, 0)[1]) == (True, 0)
        assert next(rumors) == Rumor("a", "near", b"from the child")


def timeout_and_close() -> None:
    with a.subscribe("quiet") as rumors:
        rumors.timeout = 0.01
        try:
            next(rumors)
        except socket.timeout:
            rumors.timeout = 250
        b.publish("quiet", "late")
        assert next(rumors) == Rumor("b", "quiet", b"late")
        threading.Timer(0.1, rumors.close).start()
        assert list(rumors) == []


def bound_attributes_and_owners() -> None:
    with Agent(a.path) as service:
        service.set_attributes({"ready": "true", "port": "80"}, bound=True)
        assert attributes(until(lambda view: attributes(view, "a")), "a") == {"ready": "true", "port": "80"}
        assert a.owners("k", count=2) == b.owners("k", count=2)
        assert [owner["name"] for owner in b.owners(b"\xff", count=2, attributes={"ready": "true"})] == ["a"]
    assert attributes(until(lambda view: "ready" not in attributes(view, "a")), "a") == {}


def questions() -> None:
    with b.answer("reverse") as asked:

        def serve() -> None:
            question = next(asked)
            asked.reply(question, question.payload[::-1])
            asked.decline(next(asked))

        server = threading.Thread(target=serve, daemon=True)
        server.start()
        payload = bytes(range(256)) * 256
        answers = sorted(a.ask("reverse", payload, timeout=250))
        assert answers == [Answer("a", None, "no_handler"), Answer("b", payload[::-1], None)]
        assert a.ask("reverse", to="b", timeout=250) == [Answer("b", None, "silent")]
        server.join()
    try:
        a.answer("bruit.doctor")
    except Refused as refused:
        assert refused.code == 2
    else:
        raise AssertionError("a topic of bruit can be answered")


def interrupted_question() -> None:
    main = threading.get_ident()
    with b.answer("echo") as asked:

        def serve() -> None:
            first = next(asked)
            signal.pthread_kill(main, signal.SIGINT)
            second = next(asked)
            asked.reply(first, first.payload)
            asked.reply(second, second.payload)

        # A shell makes its background jobs ignore this signal.
        signal.signal(signal.SIGINT, signal.default_int_handler)
        server = threading.Thread(target=serve, daemon=True)
        server.start()
        try:
            a.ask("echo", "first", to="b", timeout=250)
        except KeyboardInterrupt:
            assert a.ask("echo", "second", to="b", timeout=250) == [Answer("b", b"second", None)]
        else:
            raise AssertionError("the first question was not interrupted")
        server.join()


def rumors_until_the_agent_leaves() -> None:
    with b.subscribe("news") as rumors, b.views() as views:
        a.publish("news", "hello")
        assert next(rumors) == Rumor("a", "news", b"hello")
        b.request("leave")
        assert (list(rumors), list(rumors)) == ([], [])
        assert len(list(views)) >= 1


for test in [
    views_and_keys,
    unusual_keys_and_values,
    forked_child,
    timeout_and_close,
    bound_attributes_and_owners,
    questions,
    interrupted_question,
    rumors_until_the_agent_leaves,
]:
    test()
    print("passed:", test.__name__, flush=True)
