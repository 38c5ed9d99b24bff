"""The tables of real clusters in one process, by `bruit-lab` and `bruit load`."""

from statistics import median
from typing import Any

from .cells import duration, markdown, number
from .programs import Setup, say


def lab(setup: Setup, command: str) -> Any:
    """Runs `bruit-lab`, which fails if a count is not as promised."""
    say(f"    bruit-lab {command}")
    return setup.json("bruit-lab", "--unsealed", *command.split())


def throughput(setup: Setup) -> str:
    """Measures how many rumors four nodes deliver."""
    rows, count = [], setup.runs(3)
    for kind in ("urgent", "normal"):
        command = f"load --flat-out --nodes 4 --duration 1s --class {kind}"
        say(f"    bruit {command}")
        runs = [setup.json("bruit", *command.split()) for _ in range(count)]
        figures = ("delivered_per_s", "delivered_per_core_s", "copies_per_node")
        medians = [number(median(run[figure] for run in runs)) for figure in figures]
        rows.append([kind, *medians, f"{sum(run['lost'] for run in runs):,}"])
    titles = ["class", "deliveries a second", "the same for each busy core", "copies that reach a node", "lost in all"]
    return f"{markdown(titles, rows)}\n\nMedians of {count} runs."


def loops(setup: Setup) -> str:
    """Measures how much a second event loop relieves the first."""
    report = lab(setup, f"receive --loops 1 --loops 2 --seconds {setup.seconds(2, 1):.0f}")
    rows = [
        [str(run["loops"]), duration(run["busiest_ns_per_rumor"]), f"{number(100 * run['received'] / run['sent'])} %"]
        for run in report["runs"]
    ]
    titles = ["event loops", "processor time of the busiest one, for each rumor of the node", "received"]
    return f"{markdown(titles, rows)}\n\n{report['publishers']} publishers send {report['rate']:,} rumors a second."
