"""The table of the longest calls of a node."""

import csv

from .cells import duration, markdown
from .programs import Setup, say

MEMBERS = [100, 1_000]
ZONES = [1_000, 10_000]
CHAIN = [30, 300]
CROWD = [10, 100]
WRITERS = [100, 1_000, 10_000]
TABLES = [4_096, 40_960, 102_400]
KEYS = [4_096, 40_960, 100_000]
# These calls ask for everything. The page says so, and the event loop takes steps instead.
AT_ONCE = ["ask", "remove_zone", "remove_missing", "remove_element"]
# Each row has its title and its history.
ROWS: list[tuple[str, str]] = [
    ("members join, half are cut off, the cut heals (100; 1,000 members)", "members"),
    ("members in four zones, with three voters: questions, lost zones, a lost name (1,000; 10,000 members)", "zones"),
    ("writers of counters come and go, with folds; a newcomer copies all", "folds"),
    ("an owner of many attributes writes under loss, changes a tag and restarts; the state is reset", "attributes"),
    ("an owner of attributes changes a tag 256 times (2,560; 6,250), and restarts", "generations"),
    ("many keys expire or are removed, new ones take their room, a member returns", "removals"),
    ("a set gets an element for every second key, shrinks, and is unset", "sets"),
    ("one key gets 256 concurrent values (2,560; 6,250), which are overwritten or expire", "values"),
    ("processes set one key in turn, and the last value expires (30; 300 processes)", "chain"),
    ("all members set one key at once, again and again, or unset a counter (10; 100 members)", "crowd"),
    ("played members set one key, remove their values and leave (100; 1,000; 10,000 members)", "writers"),
    ("all members remove the same elements of a set at once, and insert them (10; 100 members)", "elements"),
    ("rumors, origins, topics, watches, relays, questions and the outbox are at their limits", "tables"),
]


def phases(setup: Setup, history: str, sizes: list[int]) -> list[dict[str, str]]:
    """Plays a history in several sizes. Returns the columns of the bench for each size and phase."""
    say(f"    {history}")
    return list(csv.DictReader(setup.run("longest_call", history, *sizes).splitlines(), delimiter="\t"))


def longest(setup: Setup) -> str:
    """Measures the longest call of each history."""
    sizes = {"members": MEMBERS, "zones": ZONES, "chain": CHAIN, "crowd": CROWD, "elements": CROWD}
    sizes |= {"writers": WRITERS, "tables": TABLES, "keys": KEYS}
    if setup.smoke:
        sizes = {history: [8, 16] for history in sizes}
        sizes |= {"zones": [100, 200], "writers": [60, 120]}
        sizes |= {"tables": [1_024, 2_048], "keys": [512, 768, 1_024]}
    measured = [phase for history, its_sizes in sizes.items() for phase in phases(setup, history, its_sizes)]
    rows = []
    for title, history in ROWS:
        wanted = [m for m in measured if m["history"] == history and m["method"] not in AT_ONCE]
        of_size = [[m for m in wanted if int(m["size"]) == size] for size in sizes.get(history, sizes["keys"])]
        cells = [duration(1_000 * max(float(m["longest_us"]) for m in all_phases)) for all_phases in of_size]
        rows.append([title, *cells, *[""] * (len(KEYS) - len(cells))])
    return markdown(["the longest call", "usual size", "ten times", "100,000 keys"], rows)
