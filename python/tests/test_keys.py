"""Members, attributes, shared keys and owners."""

from __future__ import annotations

import math
import pickle
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from helpers import LONG, names

import bruit


def test_views_show_members_and_attributes(a: bruit.Node, b: bruit.Node) -> None:
    b.set_attributes({"ready": "true", "port": "80"})
    view = a.wait_until(lambda view: view.members[1].attributes)
    member = view.members[1]
    assert (names(view), member.addr, member.tags) == (["a", "b"], b.addr, {"role": "web"})
    assert (member.attributes, view.id) == ({"ready": "true", "port": "80"}, b.view().id)
    assert set(a.members()) == set(b.members())
    assert a.owners("k", 2) == b.owners("k", 2)
    assert a.owners(b"\xff", 2, attributes={"ready": "true"}) == [bruit.Owner("b", b.addr, "")]
    assert a.owners("k", tags={"role": "db"}) == []
    b.set_attributes({"port": None})
    assert b.members()[1].attributes == {"ready": "true"}


def test_keys_reach_other_members(a: bruit.Node, b: bruit.Node) -> None:
    a.set("größe", "grün")
    a.set("\udcff", b"\xff\x00")
    a.set("empty", "")
    for node, element in [(a, "x"), (b, "y")]:
        node.add("hits", 2)
        node.insert("who", element)
        node.set("top", element, rule="max")
        node.wait_held(timeout=LONG)
    b.remove("who", "x")
    assert b.wait_kept(timeout=LONG)
    expected = {"größe": "grün".encode(), "\udcff": b"\xff\x00", "empty": b"", "hits": b"4", "top": b"y"}
    assert {key: b.get(key) for key in expected} == expected
    assert (b.view().keys, b.view().sets) == ({**expected, "who": b""}, {"who": frozenset([b"y"])})
    assert (b.elements("who"), b.elements("none"), b.get("none")) == (frozenset([b"y"]), frozenset(), None)
    for _ in range(2):
        b.unset("hits")
    assert b.get("hits") is None


def test_many_keys_are_set_at_once(a: bruit.Node) -> None:
    # Requests and answers are each more than a socket holds.
    values = {f"key{nth}": b"%100d" % nth for nth in range(3000)}
    a.set_many(values)
    a.set_many({})
    assert a.view().keys == values
    a.add("counter")
    with pytest.raises(bruit.Refused, match=r"at index 1: .*counter"):
        a.set_many({"before": "1", "counter": "2", "after": "3"})
    assert [a.get(key) for key in ("before", "counter", "after")] == [b"1", b"1", b"3"]
    with pytest.raises(bruit.Refused, match="none was sent"):
        a.set_many({"before": "4", "huge": "x" * 600_000})
    assert a.get("before") == b"1"
    assert a.request("view", members_only=True)["keys"] == []
    assert len(a.wait_until(lambda view: view.keys, prefix="key299").keys) == 11


def test_many_owners_are_found_at_once(a: bruit.Node, b: bruit.Node) -> None:
    a.wait_until(lambda view: len(view.members) == 2)
    keys = [f"job{nth}" for nth in range(5000)]
    found = a.owners_of(keys, 2)
    assert (len(found), found[::500]) == (5000, [b.owners(key, 2) for key in keys[::500]])
    with pytest.raises(TypeError, match="list of keys"):
        a.owners_of("job")


def test_all_reads_choose_the_last_value_of_a_conflict(a: bruit.Node) -> None:
    a.set("k", "2")
    a.request("set", key="k", value="1", beside=True)
    assert (a.get("k"), a.view().keys["k"], a.watch("k").receive(LONG).value) == (b"1", b"1", b"1")
    assert a.view().conflicts == {"k": [b"1", b"2"]}


def test_a_set_is_asked_for_one_element(a: bruit.Node) -> None:
    for element in ("x", b"\xff", ""):
        assert not a.contains("set", element)
        a.insert("set", element)
        assert a.contains("set", element)
    a.remove("set", "x")
    assert not a.contains("set", "x")
    a.set("value", "x")
    with pytest.raises(bruit.Refused, match="not a set"):
        a.contains("value", "x")


def test_a_value_expires(a: bruit.Node) -> None:
    a.set("lease", "a", ttl=0.05)
    assert a.wait_until(lambda view: "lease" not in view.keys).keys == {}


def test_waits_say_what_is_missing(a: bruit.Node) -> None:
    with pytest.raises(TimeoutError, match="no view of a"):
        a.wait_until(lambda view: len(view.members) == 2, timeout=0.05)
    a.set("k", "v")
    with pytest.raises(TimeoutError, match=r"0 of 1 members.*a cannot store them \(no_folder\)"):
        a.wait_held(stored=True, timeout=LONG)


def test_a_lone_agent_without_a_folder_keeps_nothing(a: bruit.Node) -> None:
    a.set("k", "v")
    assert not a.wait_kept(timeout=LONG)


def test_mistakes_are_explained(a: bruit.Node) -> None:
    a.insert("set", "x")
    a.set("value", "x")
    with pytest.raises(TypeError, match="value must be str or bytes, not int"):
        a.set("port", 8080)  # type: ignore[arg-type]
    with pytest.raises(TypeError, match="the attribute 'port' must be str"):
        a.set_attributes({"port": 8080})  # type: ignore[dict-item]
    with pytest.raises(TypeError, match="read it with elements"):
        a.get("set")
    with pytest.raises(TypeError, match="read it with get"):
        a.elements("value")
    with pytest.raises(ValueError, match="belong to bruit"):
        a.set("bruit.x", "v")
    with pytest.raises(ValueError, match="number of seconds"):
        a.set("k", "v", ttl=-1)
    with pytest.raises(TypeError, match="number of seconds"):
        a.set("k", "v", ttl="5")  # type: ignore[arg-type]
    with pytest.raises(ValueError, match="64 bits"):
        a.add("n", 2**70)
    with pytest.raises(bruit.Refused, match="merge rule") as refused:
        a.add("value")
    copy = pickle.loads(pickle.dumps(refused.value))
    assert (str(copy), copy.code, a.get("value")) == (str(refused.value), 1, b"x")


def test_wrong_arguments_are_explained(a: Any) -> None:
    cases: list[tuple[Callable[[], object], type[Exception], str]] = [
        (lambda: a.owners("x", tags={"n": 1}), bruit.Refused, "^an argument .*`1`, expected a string; see help"),
        (lambda: a.owners("x", -1), bruit.Refused, "^an argument .*`-1`"),
        (lambda: a.publish(None, "x"), bruit.Refused, "^an argument .*`topic`"),
        (lambda: list(a.ask("t", to=1)), bruit.Refused, "^an argument .*`1`"),
        (lambda: a.set("", "x"), ValueError, "key is empty"),
        (lambda: a.get(""), ValueError, "key is empty"),
        (lambda: a.wait_held(timeout=None), ValueError, "finite timeout"),
    ]
    for call, kind, message in cases:
        with pytest.raises(kind, match=message):
            call()


def test_a_wait_can_be_endless(a: bruit.Node) -> None:
    for timeout in (2_147_483, 2_147_484, math.inf):
        a.set("k", "v", ttl=0.1)
        assert a.wait_until(lambda view: not view.keys, timeout).keys == {}


def test_threads_share_a_node(a: bruit.Node) -> None:
    def work(number: int) -> bytes | None:
        a.add("hits")
        a.set(f"k{number}", str(number))
        return a.get(f"k{number}")

    # These are more threads than an agent takes connections.
    with ThreadPoolExecutor(200) as pool:
        assert list(pool.map(work, range(400))) == [str(number).encode() for number in range(400)]
    assert a.get("hits") == b"400"


def test_a_watch_has_keys_and_then_changes(a: bruit.Node) -> None:
    a.set("w/old", "1")
    with a.watch("w/") as changes:
        assert changes.receive(LONG) == bruit.Change("w/old", b"1", frozenset())
        a.set("other", "2")
        a.set_attributes({"w/attribute": "3"})
        a.insert("w/set", "x")
        assert changes.receive(LONG) == bruit.Change("w/set", b"", frozenset([b"x"]))
        a.unset("w/old")
        assert changes.receive(LONG) == bruit.Change("w/old", None, frozenset())


def test_a_slow_watch_misses_no_removal(a: bruit.Node) -> None:
    a.set("gone", "v")
    with a.watch() as changes:
        held = {changes.receive(LONG).key}
        # The agent drops changes beyond its socket's buffer and 256 more, and so the removal.
        for number in range(1500):
            a.set(f"k{number}", "v" * 50)
            if number == 1200:
                a.unset("gone")
        expected = set(a.view().keys)
        for _ in range(10_000):
            if held == expected:
                break
            change = changes.receive(LONG)
            (held.discard if change.value is None else held.add)(change.key)
    assert (held, len(held)) == (expected, 1500)
