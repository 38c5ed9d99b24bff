"""Converts the agent's lines of JSON to results. docs/control.md describes the lines."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator
from datetime import datetime

from ._client import Connection, Line, decode, value_of
from ._results import Answer, Change, Event, Lost, Member, Question, Rumor, View


def key_bytes(key: str) -> bytes:
    """Returns the bytes of a key. As in file names, surrogates stand for bytes that are not UTF-8."""
    if not isinstance(key, str):
        raise TypeError(f"a key must be str, not {type(key).__name__}")
    return key.encode(errors="surrogateescape")


def _bytes(field: str, line: Line) -> bytes:
    return decode(field, line) or b""


def _text(field: str, line: Line) -> str:
    return _bytes(field, line).decode(errors="surrogateescape")


def view(line: Line) -> View:
    entries = {_text("key", entry): entry for entry in line["keys"]}

    def lists(field: str) -> dict[str, list[bytes]]:
        return {key: [_bytes("value", it) for it in entry[field]] for key, entry in entries.items() if field in entry}

    return View(
        id=line["view"],
        members=[_member(member) for member in line["members"]],
        keys={key: _bytes("value", entry) for key, entry in entries.items()},
        sets={key: frozenset(elements) for key, elements in lists("elements").items()},
        conflicts=lists("conflict"),
        ready=line["ready"],
    )


def _member(line: Line) -> Member:
    same = {field: line[field] for field in ("name", "addr", "zone", "boot_id", "tags", "suspected", "leaving")}
    return Member(attributes={_text("key", entry): _text("value", entry) for entry in line["attributes"]}, **same)


def events(line: Line) -> Iterator[Event | Lost]:
    yield Lost(line["lost"], None) if line["event"] == "resync" else Event(line["event"], line.get("name"), line)


def rumors(line: Line) -> Iterator[Rumor | Lost]:
    if line["event"] == "rumor":
        yield Rumor(line["origin"], line["topic"], _bytes("payload", line))
    elif line["event"] == "rumors_lost":
        yield Lost(line["to"] - line["from"] + 1, line["origin"])
    elif line["event"] == "resync":
        yield Lost(line["lost"], None)


def answers(line: Line) -> Iterator[Answer]:
    if line["event"] == "answer":
        yield Answer(line["name"], _bytes("payload", line), None)
    elif line["event"] == "missing":
        yield Answer(line["name"], None, line["reason"])


def _seconds_left(line: Line) -> float:
    # The agent runs on this host, so it has the same clock. `fromisoformat` takes `Z` only from Python 3.11 on.
    waited = time.time() - datetime.fromisoformat(line["time"].replace("Z", "+00:00")).timestamp()
    return max(float(line["left_ms"]) / 1000 - max(waited, 0), 0.0)


def questions(link: Connection, line: Line) -> Iterator[Question]:
    if line["event"] == "question":
        question = Question(line["from"], _bytes("payload", line), _seconds_left(line), line["id"], link)
        if line["message"]:
            # The sender has its receipt already, but the agent counts a message as open until it is told otherwise.
            with contextlib.suppress(ConnectionError):
                question.decline()
        yield question


class Changes:
    """Converts the lines of a watch. After a loss the agent lists all keys again, and absent ones were removed."""

    def __init__(self) -> None:
        self._present: set[str] = set()
        self._unconfirmed: set[str] = set()

    def __call__(self, line: Line) -> Iterator[Change]:
        event = line["event"]
        if event == "resync":
            self._unconfirmed = set(self._present)
        elif event == "current":
            for key in sorted(self._unconfirmed):
                yield self._removed(key)
        elif event == "removed" and line["shared"]:
            yield self._removed(_text("key", line))
        elif event in ("state", "changed") and line["shared"]:
            key, value = _text("key", line), value_of(line)
            self._present.add(key)
            self._unconfirmed.discard(key)
            yield Change(key, value, frozenset()) if isinstance(value, bytes) else Change(key, b"", value)

    def _removed(self, key: str) -> Change:
        self._present.discard(key)
        self._unconfirmed.discard(key)
        return Change(key, None, frozenset())
