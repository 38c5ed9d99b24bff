"""The calls of a node, and the two ways to get one."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import math
import os
import time
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Literal

from . import _convert
from ._client import Refused, encode, if_key_exists, value_of
from ._links import GRACE, Link, Links
from ._process import UNCONFIRMED, Process, leave_at_sigterm
from ._results import Answer, Change, Event, Lost, Member, Owner, Question, Rumor, View
from ._stream import Stream


def start(
    name: str,
    *,
    seeds: Iterable[str] = (),
    bind: str | None = None,
    advertise: str | None = None,
    cluster: str | None = None,
    zone: str | None = None,
    tags: Mapping[str, str] | None = None,
    voters: int | None = None,
    key_file: str | os.PathLike[str] | None = None,
    unsealed: bool = False,
    data_dir: str | os.PathLike[str] | None = None,
    config: str | os.PathLike[str] | None = None,
    timeout: float | None = 30.0,
) -> Node:
    """Runs a private agent, which ends when the node is closed or the program ends.

    `name` must be unique in the cluster. `seeds` are the `HOST` or `HOST:PORT` of members. The call returns when the
    agent has joined and holds the shared keys. Without seeds, it founds a cluster, unless a former one finds it within
    about a second. A restarted node may then be alone, and lack the shared keys. To avoid that, give all nodes the same
    two or more seeds. Each then waits for another node, so start the first ones at the same time.

    Without `key_file`, the node encrypts with the user's default key, `~/.config/bruit/cluster.key`. It makes that file
    if all its seeds are on loopback; other hosts need a copy. With `unsealed`, it has no key, and anybody can join.
    Without `data_dir`, it stores nothing.

    The other options are the flags of `bruit agent`. `bind` is `IP:PORT`, by default port 4100 of all addresses; with
    port 0, `Node.addr` has the one that the system chose. All further settings come from the TOML file `config` and
    from the variables `BRUIT_*`. The agent's log goes to the logger `bruit`.

    Raises `StartError` if the agent ends, or has not joined after `timeout` seconds. With None, it tries for ever.
    """
    if not isinstance(name, str):
        raise TypeError(f"name must be str, not {type(name).__name__}")
    seeds = [seeds] if isinstance(seeds, str) else list(seeds)
    for seed in seeds:
        if not isinstance(seed, str):
            raise TypeError(f'a seed must be a str such as "10.0.0.1:4100", not {seed!r}')
    if not isinstance(bind, (str, type(None))):
        raise TypeError(f'bind must be a str such as "0.0.0.0:4100", not {bind!r}')
    if any("=" in key for key in tags or ()):
        raise ValueError("the key of a tag cannot contain `=`")
    options = {"name": name, "bind": bind, "advertise": advertise, "cluster": cluster, "zone": zone, "voters": voters}
    paths = {"key-file": key_file, "data-dir": data_dir, "config": config}
    flags = [f"--{flag}={value}" for flag, value in options.items() if value is not None]
    flags += [f"--{flag}={os.fspath(path)}" for flag, path in paths.items() if path is not None]
    flags += ["--unsealed"] if unsealed else []
    flags += [f"--join={seed}" for seed in seeds]
    flags += [f"--tag={key}={value}" for key, value in (tags or {}).items()]
    process = Process(flags)
    try:
        leave_at_sigterm()
        process.wait_started(seeds, timeout)
        return Node(process.control, process)
    except BaseException:
        process.stop()
        raise


def connect(path: str | os.PathLike[str]) -> Node:
    """Uses the agent that has this control socket. Raises `ConnectionError` if there is none."""
    return Node(os.path.abspath(path), None)


def _views(line: dict[str, Any]) -> list[View]:
    return [_convert.view(line)]


def _key(key: str) -> bytes:
    if key == "":
        raise ValueError("the key is empty; give it a name")
    return _convert.key_bytes(key)


def _millis(seconds: float) -> int:
    if not isinstance(seconds, (int, float)):
        raise TypeError(f"a time must be a number of seconds, not {seconds!r}")
    if not 0 <= seconds < math.inf:
        raise ValueError(f"a time must be a finite number of seconds from 0 on, not {seconds!r}")
    return math.ceil(seconds * 1000)


class Node:
    """A member of a cluster. `start` and `connect` return one.

    Threads can share a node, and a forked child can go on using it. Keys are `str`. Values, elements and payloads are
    given as `str` or `bytes`, and returned as `bytes`. Times are seconds.

    A call raises `Refused` with the agent's reason, or `ConnectionError` if the agent is gone. In the second case, a
    write may have been made. The next call connects again.
    """

    name: str
    """The name of this member."""
    control: str
    """The path of the control socket, for `connect` in another process and for `bruit --control`."""

    def __init__(self, control: str, process: Process | None) -> None:
        self.control, self._process = control, process
        self._links = Links(control, None if process is None else process.log)
        self.name = self._links.request("info")["name"]

    @property
    def addr(self) -> str:
        """The `IP:PORT` at which other members reach this one. They can use it as a seed."""
        return str(self._links.request("info")["addr"])

    # Members and views

    def members(self) -> list[Member]:
        """Returns the members that are up, sorted by name. This node is among them."""
        return _convert.view(self._links.request("view", members_only=True)).members

    def view(self, prefix: str = "") -> View:
        """Returns the members, with the attributes and shared keys that begin with `prefix`."""
        return _convert.view(self._links.request("view", prefix=prefix))

    def views(self, prefix: str = "") -> Stream[View]:
        """Returns the present view and each next one. A slow reader skips views, and always gets the latest."""
        return Stream(self._subscribe("view", prefix=prefix, follow=True), _views, is_latest_only=True)

    def wait_until(
        self, condition: Callable[[View], object], timeout: float | None = 30.0, *, prefix: str = ""
    ) -> View:
        """Returns the first view that meets a condition, or raises `TimeoutError`. `prefix` is as for `view`."""
        end = None if timeout is None else time.monotonic() + timeout
        with self._links.open() as link:
            link.timeout = None if timeout is None else max(timeout, GRACE)
            link.request("view", prefix=prefix, follow=True)
            views = Stream(link, _views)
            view = views.receive(link.timeout)
            while not condition(view):
                left = None if end is None else end - time.monotonic()
                if left is not None and left <= 0:
                    raise TimeoutError(f"no view of {self.name} has met the condition within {timeout} s")
                with contextlib.suppress(TimeoutError):
                    view = views.receive(left)
            return view

    def events(self, *, on_loss: Callable[[Lost], object] | None = None) -> Stream[Event]:
        """Returns the events from now on, such as members that come and go. Losses are reported as by `subscribe`."""
        return Stream(self._subscribe("events"), _convert.events, on_loss)

    def set_attributes(self, changes: Mapping[str, str | None], *, bound: bool = False) -> None:
        """Changes attributes of this member at once. None removes one.

        Attributes end with the agent. Bound ones also end with this process, when this node is closed, and when an
        exception such as `KeyboardInterrupt` interrupts a call with `bound`. Bind them if the agent is not private.

        Several processes can bind one attribute. It stays while any of them holds it, with the latest of their values.
        With `bound`, None ends only the hold of this process.
        """
        for key, value in changes.items():
            if not isinstance(value, (str, type(None))):
                raise TypeError(f"the attribute {key!r} must be str or None, not {type(value).__name__}")
        values = {key: value for key, value in changes.items() if value is not None}
        request = self._links.request_bound if bound else self._links.request
        request("set_attributes", set=values, unset=[key for key in changes if key not in values], bound=bound)

    def owners(
        self,
        key: str | bytes,
        count: int = 1,
        *,
        tags: Mapping[str, str] | None = None,
        attributes: Mapping[str, str] | None = None,
        skip_suspects: bool = False,
    ) -> list[Owner]:
        """Returns up to `count` owners of a key, the first owner first, among members with these tags and attributes.

        Nodes with the same view name the same owners. An owner holds no lock: two views can differ for a while.
        """
        return self.owners_of([key], count, tags=tags, attributes=attributes, skip_suspects=skip_suspects)[0]

    def owners_of(
        self,
        keys: Iterable[str | bytes],
        count: int = 1,
        *,
        tags: Mapping[str, str] | None = None,
        attributes: Mapping[str, str] | None = None,
        skip_suspects: bool = False,
    ) -> list[list[Owner]]:
        """Returns the `owners` of each key, much sooner than a call for each. The view may change between two keys."""
        if isinstance(keys, (str, bytes)):
            raise TypeError("keys must be a list of keys; call owners() for a single one")
        among = {"tags": dict(tags or {}), "attributes": dict(attributes or {}), "skip_suspects": skip_suspects}
        requests = [{"count": count, **encode("key", key), **among} for key in keys]
        answers = self._links.request_all("owner", requests)
        return [[Owner(it["name"], it["addr"], it["zone"]) for it in answer["owners"]] for answer in answers]

    # Shared keys

    def get(self, key: str) -> bytes | None:
        """Returns the value of a shared key, or None. A counter reads as decimal digits, which `int` takes.

        All members choose the same of concurrent values. Raises `TypeError` for a set.
        """
        value = self._read(key)
        if isinstance(value, frozenset):
            raise TypeError(f"the key {key!r} is a set; read it with elements()")
        return value

    def elements(self, key: str) -> frozenset[bytes]:
        """Returns the elements of a set, or none if the key does not exist. Raises `TypeError` for another key."""
        value = self._read(key)
        if isinstance(value, bytes):
            raise TypeError(f"the key {key!r} is not a set; read it with get()")
        return value or frozenset()

    def contains(self, key: str, element: str | bytes) -> bool:
        """Returns whether a set has this element. A missing key has none. Raises `Refused` if the key is no set."""
        return bool(self._links.request("contains", key_hex=_key(key).hex(), **encode("element", element))["contains"])

    def set(
        self,
        key: str,
        value: str | bytes,
        *,
        ttl: float | None = None,
        rule: Literal["conflict", "latest", "max", "min"] | None = None,
    ) -> None:
        """Sets a shared key. The value disappears after `ttl`. The key's first write determines its merge `rule`."""
        self._write(key, ttl_ms=None if ttl is None else _millis(ttl), rule=rule, **encode("value", value))

    def set_many(
        self,
        values: Mapping[str, str | bytes],
        *,
        ttl: float | None = None,
        rule: Literal["conflict", "latest", "max", "min"] | None = None,
    ) -> None:
        """Does a `set` for each key, in order, and much sooner than a call for each. Members may see a part of them.

        If the agent refuses some keys, the others are still set, and the call then raises the first refusal. Nothing is
        set if a key is empty or reserved, a type is wrong, or a value has hundreds of kilobytes.
        """
        if not isinstance(values, Mapping):
            raise TypeError(f"values must be a dict, not {type(values).__name__}")
        same = {"ttl_ms": None if ttl is None else _millis(ttl), "rule": rule, "quick": True, "brief": True}
        requests = [{"key_hex": self._writable(key).hex(), **encode("value", it), **same} for key, it in values.items()]
        self._links.request_all("set", requests)

    def add(self, key: str, amount: int = 1, *, ttl: float | None = None) -> None:
        """Adds to a counter. The amount can be negative.

        All that this node has added to the key with a `ttl` counts until `ttl` after the last such addition.
        """
        if not isinstance(amount, int):
            raise TypeError(f"amount must be int, not {type(amount).__name__}")
        if not -(2**63) <= amount < 2**63:
            raise ValueError(f"a counter has 64 bits with a sign, so it cannot add {amount}")
        self._write(key, add=int(amount), ttl_ms=None if ttl is None else _millis(ttl))

    def insert(self, key: str, element: str | bytes) -> None:
        """Inserts an element into a set."""
        self._write(key, **encode("insert", element))

    def remove(self, key: str, element: str | bytes) -> None:
        """Removes an element from a set, if it is there. If the key does not exist, it becomes an empty set."""
        self._write(key, **encode("remove", element))

    def unset(self, key: str) -> None:
        """Removes a shared key of any kind, if it exists."""
        if_key_exists(functools.partial(self._links.request, quick=True), "unset", self._writable(key))

    def wait_kept(self, *, timeout: float = 5.0) -> bool:
        """Waits until all writes of this node so far would survive a crash of its agent: on its disk or at a member.

        The calls that write return before that. Returns False if the agent has no data folder and is its whole cluster.
        Raises `Refused` if the time passes. The writes are made even so, and go on spreading.
        """
        kept = self._links.request_alone("wait_held", {"wait": 0, "timeout_ms": _millis(timeout)}, timeout + GRACE)
        return not kept.get("only_in_memory", False)

    def wait_held(self, share: float = 1.0, *, stored: bool = False, timeout: float = 5.0) -> None:
        """Waits until a share of the members, from 0 to 1, holds all writes that this node has made so far.

        If voters are declared, only they count. A member with a data folder counts when it has stored the writes, and
        with `stored`, members without one do not count. Raises `TimeoutError` if too few do. The writes are made even
        so, and go on spreading.
        """
        if timeout is None or timeout == math.inf:
            raise ValueError(f"wait_held needs a finite timeout, not {timeout}; give a long one, such as 3600")
        fields = {"wait": share, "stored": stored, "timeout_ms": _millis(timeout)}
        held = self._links.request_alone("wait_held", fields, timeout + GRACE)["held"]
        if not held["met"]:
            causes = [f"{held['held']} of {held['of']} {'voters' if held['voters'] else 'members'} hold the writes"]
            causes += [] if held["ready"] else [f"{self.name} is not ready yet"]
            causes += [f"{self.name} is stranded; see `bruit remove --missing`"] if held["stranded"] else []
            causes += [f"missing: {', '.join(held['missing'])}"] if held["missing"] else []
            causes += [f"{member['name']} cannot store them ({member['why']})" for member in held["unable"]]
            raise TimeoutError("; ".join([*causes, "the writes are made, so do not repeat them"]))

    def watch(self, prefix: str = "") -> Stream[Change]:
        """Returns the shared keys that begin with `prefix`, and then their changes. Attributes are in `views`.

        A slow reader skips values and may get one again, but always gets the last state of each key. The stream raises
        `ConnectionError` if the agent ends, even by leaving.
        """
        return Stream(self._subscribe("watch", prefix_hex=_convert.key_bytes(prefix).hex()), _convert.Changes())

    def _read(self, key: str) -> bytes | frozenset[bytes] | None:
        found = if_key_exists(self._links.request, "get", _key(key))
        return None if found is None else value_of(found)

    def _write(self, key: str, **fields: Any) -> None:
        self._links.request("set", key_hex=self._writable(key).hex(), quick=True, **fields)

    @staticmethod
    def _writable(key: str) -> bytes:
        name = _key(key)
        if name.startswith(b"bruit."):
            raise ValueError(f"keys that begin with `bruit.` belong to bruit; give {key!r} another name")
        return name

    # Messages and questions

    def publish(
        self, topic: str, payload: str | bytes, *, class_: Literal["urgent", "normal", "bulk"] = "urgent"
    ) -> None:
        """Sends a rumor to the subscribers at all other members. Waits up to four seconds if the agent has no room."""
        self._links.request("publish", topic=topic, **encode("payload", payload), **{"class": class_})

    def subscribe(
        self,
        topic: str,
        *,
        order: Literal["arrival", "origin"] = "arrival",
        local: bool = False,
        on_loss: Callable[[Lost], object] | None = None,
    ) -> Stream[Rumor]:
        """Returns the rumors that other members publish from now on. With the order `origin`, those of each in order.

        With `local`, it also has those that the clients of this agent publish, this node among them.

        In the place of lost rumors, the stream raises `Lost`, or calls `on_loss` with it. It then goes on.
        `on_loss` is never awaited: an `async def` raises `TypeError`, as does an awaitable result that is no future.
        """
        return Stream(self._subscribe("subscribe", topic=topic, order=order, local=local), _convert.rumors, on_loss)

    def ask(
        self,
        topic: str,
        payload: str | bytes = b"",
        *,
        to: str | None = None,
        tags: Mapping[str, str] | None = None,
        zone: str | None = None,
        timeout: float = 5.0,
    ) -> Stream[Answer]:
        """Asks the member `to`, or all members with these tags and in this zone. By default it asks all, this one too.

        The stream has one answer for each, as they arrive, and then ends. It raises `Refused` if no member matches.
        Closing or dropping it cancels the question. If this node's own agent hangs, the stream raises `TimeoutError`
        five seconds after `timeout`.
        """
        fields = {"to": to, "tags": dict(tags or {}), "zone": zone, **encode("payload", payload)}
        timeout_ms = _millis(timeout)
        link = self._links.open()
        link.timeout = timeout + GRACE
        link.send("ask", topic=topic, timeout_ms=timeout_ms, **fields)
        return Stream(link, _convert.answers, ends_within=timeout)

    def answer(self, topic: str, *, at_once: int = 16) -> Stream[Question]:
        """Returns the questions on a topic. At most `at_once` of them, up to 64, are without a reply at one time.

        If several streams at one agent answer a topic, each question goes to one of them.
        """
        link = self._subscribe("answer", topic=topic, at_once=at_once)
        return Stream(link, functools.partial(_convert.questions, link))

    def _subscribe(self, cmd: str, **fields: Any) -> Link:
        link = self._links.open()
        try:
            link.request(cmd, **fields)
        except BaseException:
            link.close()
            raise
        return link

    # The agent

    def request(self, cmd: str, /, **fields: Any) -> dict[str, Any]:
        """Sends any request of the control protocol that has one answer, such as `info`, and returns that."""
        return self._links.request_alone(cmd, fields)

    def close(self) -> None:
        """Ends all streams and bound attributes. A private agent leaves the cluster, unless this is a forked child.

        Raises `Refused` with the code 4 if no member has confirmed the keys and rumors of that agent.
        """
        try:
            self._links.close()
        finally:
            is_kept = self._process is None or self._process.stop()
        if not is_kept:
            error = "the node has ended, but its last writes and rumors may have reached nobody"
            advice = "if it has a data_dir, start it on that folder when it can reach the others"
            raise Refused({"error": error, "advice": advice, "code": UNCONFIRMED})

    def __enter__(self) -> Node:
        if self._process is not None:
            # `start` cannot do this if it runs in another thread.
            leave_at_sigterm()
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    async def __aenter__(self) -> Node:
        return self.__enter__()

    async def __aexit__(self, *_: object) -> None:
        # Other tasks run while the agent leaves.
        await asyncio.to_thread(self.close)

    def __repr__(self) -> str:
        return f"<bruit.Node {self.name!r} at {self.control}>"
