"""The comparisons with foca and chitchat, by the program in `benches/peers`."""

from functools import cache
from typing import Any, Callable

from .cells import compared, duration, markdown, number, size
from .programs import Failure, Setup, say

PING = "a ping in, its ack out"
PING_BYTES = "length of a ping and its ack"
UPDATES = "updates in a full ack"
NEW_RUMOR = "a new rumor in"
WHOLE_RUMOR = "a new rumor in, and all sending"
REPAIR_TIME = "1 % different: time"
REPAIR_BYTES = "1 % different: sent"
REPAIR_DATAGRAMS = "1 % different: datagrams"

# The title of each row, and the task and unit by which the program names it.
FOCA = [
    (PING, "ping in, ack out", "ns"),
    (PING_BYTES, "ping and ack", "bytes"),
    ("a known update in", "a known update in", "ns"),
    ("a new update in, all others waiting", "a new update in", "ns"),
    ("allocations for a new update", "a new update in", "allocations"),
    ("a ping in, a full ack out, all others waiting", "ping in, full ack out", "ns"),
    ("the same for each update sent", "the same, per update out", "ns"),
    (UPDATES, "updates in a full ack", "updates"),
    ("memory of a member, in the bare state machine", "a member, nothing to tell", "bytes"),
    ("the same while an update about it waits", "a member, all to be told", "bytes"),
    ("a known rumor in", "a known rumor in", "ns"),
    (NEW_RUMOR, "a new rumor in", "ns"),
    ("allocations for a new rumor", "a new rumor in", "allocations"),
    ("a new rumor in, and forwarded", "in and passed on", "ns"),
    ("copies forwarded", "the same, copies sent", "copies"),
    ("time for each copy", "the same, per copy out", "ns"),
    (WHOLE_RUMOR, "in, passed on, told out", "ns"),
    ("the same if a datagram has one origin", "told out, of one publisher", "ns"),
    ("sent for a rumor in all", "the same, sent", "bytes"),
    ("rumors in a full datagram", "rumors in a full datagram", "rumors"),
]
CHITCHAT = [
    ("equal: time", "in step", "us"),
    ("equal: sent", "in step", "bytes"),
    ("equal: datagrams", "in step", "datagrams"),
    ("equal: allocations", "in step", "allocations"),
    (REPAIR_TIME, "1 % different", "us"),
    (REPAIR_BYTES, "1 % different", "bytes"),
    (REPAIR_DATAGRAMS, "1 % different", "datagrams"),
    ("1 % different: the longest datagram", "1 % different", "longest, bytes"),
    ("1 % different: allocations", "1 % different", "allocations"),
]
UNITS: dict[str, Callable[[float], str]] = {
    "ns": duration,
    "us": lambda micros: duration(micros * 1e3),
    "bytes": size,
    "longest, bytes": size,
}


@cache
def runs(setup: Setup) -> list[Any]:
    """Returns the documents of several runs of the program. Each has both comparisons."""
    documents, count = [], setup.runs(7)
    for nth in range(count):
        say(f"    run {nth + 1} of {count}")
        documents.append(setup.json("peers", "--repetitions", 1 if setup.smoke else 11))
    return documents


def comparison(setup: Setup, peer: str, rows: list[tuple[str, str, str]]) -> str:
    """Returns a table with a pair of columns for each size of the cluster."""
    results: dict[tuple[int, str, str], list[Any]] = {}
    for table in (table for run in runs(setup) for table in run["tables"] if table["peer"] == peer):
        for row in table["rows"]:
            results.setdefault((table["members"], row["task"], row["unit"]), []).append(row)
    sizes = sorted({members for members, _, _ in results})

    def pair(members: int, task: str, unit: str) -> list[str]:
        found = results.get((members, task, unit))
        if not found:
            raise Failure(f"`peers` reports no `{task}` in {unit}")
        ours, theirs = ([row[name] for row in found] for name in ("bruit", peer))
        return compared(ours, theirs, UNITS.get(unit, number), found[0]["less_is_better"])

    titles = [title for members in sizes for title in (f"{members:,} members: bruit", peer)]
    cells = [[title, *(cell for members in sizes for cell in pair(members, task, unit))] for title, task, unit in rows]
    return f"{markdown(['', *titles], cells)}\n\nMedians of {len(runs(setup))} runs."


def foca(setup: Setup) -> str:
    """Measures membership and rumors beside foca."""
    return comparison(setup, "foca", FOCA)


def chitchat(setup: Setup) -> str:
    """Measures the repair of replicated state beside chitchat."""
    return comparison(setup, "chitchat", CHITCHAT)
