"""Makes the table of the README from cells of the measured tables, so that the two cannot differ."""

from . import agents, peers
from .cells import markdown, rows_of
from .pages import Pages
from .programs import Failure

# The words of the README; the table and row that have the figures; which pair of its cells; the other program.
ROWS = [
    (f"one of {agents.AGENTS} agents falls silent: all others know", "agents", agents.SILENT, 0, "Serf"),
    ("a quiet agent process: processor time in a second", "agents", agents.PROCESSOR, 0, "Serf"),
    ("the same: resident memory", "agents", agents.RESIDENT, 0, "Serf"),
    ("a ping in and its ack out, 100 members", "foca", peers.PING, 0, "foca"),
    ("the same, 1,000 members", "foca", peers.PING, 1, "foca"),
    ("bytes of a ping and its ack", "foca", peers.PING_BYTES, 1, "foca"),
    ("updates in a full datagram, 1,000 members", "foca", peers.UPDATES, 1, "foca"),
    ("a new message of 64 bytes in, 100 members", "foca", peers.NEW_RUMOR, 0, "foca"),
    ("the same and all sending that it causes, 1,000 members", "foca", peers.WHOLE_RUMOR, 1, "foca"),
    ("two nodes compare 10,000 keys, 1 % differ: time", "chitchat", peers.REPAIR_TIME, 1, "chitchat"),
    ("the same: bytes", "chitchat", peers.REPAIR_BYTES, 1, "chitchat"),
    ("the same: datagrams", "chitchat", peers.REPAIR_DATAGRAMS, 1, "chitchat"),
]


def table(pages: Pages) -> str:
    """Returns the rows whose tables have been measured."""
    rows = []
    for words, name, row, pair, other in ROWS:
        if measured := rows_of(pages.read(name)):
            if row not in measured:
                raise Failure(f"the table `{name}` has no row `{row}`. Measure it again")
            ours, theirs = measured[row][2 * pair : 2 * pair + 2]
            rows.append([words, ours, f"{other} {theirs}"])
    return markdown(["", "bruit", "the other"], rows) if rows else ""
