"""The results of calls and the items of streams. Programs read them and do not make them, so fields may be added."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any

from ._client import Connection, encode

_ANSWER_MAX = 65_536


@dataclass(frozen=True)
class Member:
    """A member that is up. Its `addr` is `IP:PORT`, and its `boot_id` changes with each restart."""

    name: str
    addr: str
    zone: str
    boot_id: str
    tags: Mapping[str, str] = field(hash=False)
    attributes: Mapping[str, str] = field(hash=False)
    suspected: bool
    leaving: bool


@dataclass(frozen=True)
class View:
    """The members that are up and the shared keys, at one moment."""

    id: str
    """A hash of the members with their zones, tags and attributes. Nodes with the same id name the same owners."""
    members: list[Member]
    """Sorted by name. This node is among them."""
    keys: Mapping[str, bytes]
    """The value of each shared key. That of a counter is decimal digits, and that of a set is empty."""
    sets: Mapping[str, frozenset[bytes]]
    """The elements of each set that has any."""
    conflicts: Mapping[str, list[bytes]]
    """The concurrent values of each key in conflict. `keys` has the one that all members choose."""
    ready: bool
    """Whether the node held the keys of its cluster. If not, keys may be absent or old."""


@dataclass(frozen=True)
class Owner:
    """A member that owns a key."""

    name: str
    addr: str
    zone: str


@dataclass(frozen=True)
class Change:
    """The new state of a shared key. `value` is None if the key was removed, and empty for a set with `elements`."""

    key: str
    value: bytes | None
    elements: frozenset[bytes]


@dataclass(frozen=True)
class Event:
    """An event or a notice of the agent, such as `up`, `failed` or `left`."""

    kind: str
    name: str | None
    """The member, if the event is about one."""
    fields: Mapping[str, Any]
    """The whole line of JSON, as in `bruit events --json`."""


@dataclass(frozen=True)
class Rumor:
    """A message that the member `origin` has published."""

    origin: str
    topic: str
    payload: bytes


@dataclass(frozen=True)
class Answer:
    """The outcome of a question at the member `name`."""

    name: str
    payload: bytes | None
    """None if the answer is missing."""
    missing: str | None
    """Why it is missing: `dead`, `no_handler`, `busy` or `silent`."""


@dataclass(frozen=True)
class Question:
    """A question of the member `asker`. Call `reply` or `decline`, from any thread or task."""

    asker: str
    payload: bytes
    seconds_left: float
    """The time for the reply, from the moment at which the stream returned the question. 0 if it has expired."""
    _id: int = field(repr=False)
    _link: Connection = field(repr=False)

    def reply(self, payload: str | bytes) -> None:
        """Sends the answer, of at most 65,536 bytes. A late or second one is ignored."""
        fields = encode("payload", payload)
        # The agent would report this mistake to the reader of the stream, and not to the caller.
        size = len(payload.encode() if isinstance(payload, str) else payload)
        if size > _ANSWER_MAX:
            raise ValueError(f"the answer has {size} bytes, but can have at most {_ANSWER_MAX}")
        self._link.send("reply", id=self._id, **fields)

    def decline(self) -> None:
        """Tells the asker at once that this member is `silent`."""
        self._link.send("decline", id=self._id)


class Lost(Exception):
    """A stream has lost `count` items at this point. It goes on with the next one.

    `origin` names the publisher of rumors that no member could supply. They may belong to any topic. It is None if the
    program has read too slowly.
    """

    def __init__(self, count: int, origin: str | None) -> None:
        super().__init__(count, origin)
        self.count, self.origin = count, origin

    def __str__(self) -> str:
        if self.origin is None:
            return f"items lost: {self.count}; read the stream faster, or give on_loss to go on after a loss"
        return f"rumors of {self.origin} that no member could supply: {self.count}; give on_loss to go on after a loss"
