"""The tables of real clusters in one process, by `bruit-lab` and `bruit load`."""

from statistics import median
from typing import Any

from .cells import duration, markdown, number, size
from .programs import Setup, say


def lab(setup: Setup, command: str) -> Any:
    """Runs `bruit-lab`, which fails if a count is not as promised."""
    say(f"    bruit-lab {command}")
    return setup.json("bruit-lab", "--unsealed", *command.split())


def reactions(setup: Setup) -> str:
    """Measures how soon all members know of a join, a crash, a rumor or the keys."""
    rows = []

    def row(title: str, command: str, spread: Any) -> None:
        times = [duration(spread[figure] * 1e6) for figure in ("median", "max")]
        rows.append([title, f"`{command}`", *times, str(spread["count"])])

    for nodes in (64, 200):
        command = f"storm --nodes {nodes}"
        storm = lab(setup, f"{command} --watch 1 --runs {setup.runs(5)}")
        row(f"{nodes} nodes join through one seed: all see all", command, storm["all_see_all_ms"])
    kill = lab(setup, f"kill --runs {setup.runs(15)}")
    row(f"one of {kill['nodes']} nodes crashes, and its kernel reports the port: all know", "kill", kill["all_know_ms"])
    rumor = lab(setup, f"rumor --runs {setup.runs(5)}")
    row(f"an urgent rumor: all of {rumor['nodes']} have it", "rumor", rumor["urgent"]["all_have_it_ms"])
    row("a normal rumor, by gossip rounds alone", "rumor", rumor["rounds"]["all_have_it_ms"])
    newcomer = lab(setup, f"newcomer --runs {setup.runs(3)}")
    row(f"a new member holds all of {newcomer['keys']:,} keys", "newcomer", newcomer["held_ms"])
    return markdown(["", "`bruit-lab`", "median", "slowest", "runs"], rows)


def quiet(setup: Setup) -> str:
    """Measures a quiet cluster whose nodes share threads."""
    report = lab(setup, f"quiet --seconds {setup.seconds(8, 1):.0f}")
    each = report["per_node_and_second"]
    rows = [
        ["processor time", duration(each["cpu_us"] * 1e3)],
        ["the same for bare sockets that only ping and answer", duration(report["floor_cpu_us"] * 1e3)],
        ["datagrams sent", number(each["datagrams_sent"])],
        ["payload sent", size(each["payload_bytes_sent"])],
    ]
    return markdown([f"{report['nodes']} nodes on {report['loops']} threads", "for each node and second"], rows)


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
