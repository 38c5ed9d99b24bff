"""The tables of the criterion benches: single inputs of a node, the simulator, and a hop between two programs."""

import json
import re
from functools import cache
from statistics import median

from .cells import duration, markdown, number
from .programs import Failure, Setup, say

SIZES = [100, 1_000, 10_000]
# Each row has its title, its bench, and criterion's name of the case. A size takes the place of `{}`.
MEMBERSHIP = [
    ("a ping in, its ack out, encrypted", "ping_ack", "ping_ack_sealed/{}"),
    ("the same without encryption", "ping_ack", "ping_ack/{}"),
    ("an update that is known", "claims_apply", "claims_apply/redundant/{}"),
    ("an update that is new", "claims_apply", "claims_apply/news/{}"),
    ("an update that accuses a member", "claims_apply", "claims_apply/suspicion/{}"),
    ("an update that refutes a suspicion", "claims_apply", "claims_apply/refutation/{}"),
    ("all calls of one second in a quiet cluster", "second", "second/{}"),
]
DATA = [
    ("a full datagram of known updates in, encrypted", "sealed", "full_datagram/sealed"),
    ("the same without encryption", "sealed", "full_datagram/plain"),
    ("the cipher alone, for as many bytes", "sealed", "full_datagram/cipher"),
    ("an ack out, filled with updates; 100 wait, among 101 members", "fill", "fill/100 waiting/101"),
    ("the same; 10,000 wait, among 10,001 members", "fill", "fill/10000 waiting/10001"),
    ("a new rumor in; one origin", "rumors", "rumors/new/1"),
    ("the same; 100 origins", "rumors", "rumors/new/100"),
    ("the same, and forwarded to four members", "rumors", "rumors/relayed/100"),
    ("a known rumor in", "rumors", "rumors/known/100"),
    ("a write of a shared key", "state", "state/write_shared"),
    ("a read of a shared key with one writer", "state", "state/read_shared"),
    ("a write of an attribute", "state", "state/own"),
    ("a new entry in", "state", "state/new"),
    ("a known entry in", "state", "state/known"),
    ("an entry out, beside an ack", "state", "state/fill"),
    ("an entry is added to the fingerprint", "state", "state/settle"),
    ("asking whether a fence is valid", "fence", "fence/is_valid"),
]
HOPS = [
    ("a thread for the socket, which sleeps", "thread/waits"),
    ("the same, spinning for 50 µs before it sleeps", "thread/spins"),
    ("the application's own loop, which sleeps", "own/waits"),
    ("the same, which never sleeps", "own/spins"),
]


def criterion(setup: Setup, bench: str, seconds: float) -> str:
    """Runs all cases of a bench, each for this time after a warm-up. Returns the output."""
    times = ["--warm-up-time", seconds / 3, "--measurement-time", seconds, "--sample-size", 15, "--nresamples", 2000]
    return setup.run(bench, "--bench", "--noplot", *times, env={"CRITERION_HOME": str(setup.scratch / bench)})


@cache
def cases(setup: Setup, bench: str) -> dict[str, float]:
    """Runs a bench. Returns for each case the median time of one element, in nanoseconds."""
    say(f"    {bench}")
    criterion(setup, bench, setup.seconds(0.6, 0.02))
    times = {}
    for path in (setup.scratch / bench).rglob("new/benchmark.json"):
        case, estimates = (json.loads(file.read_text()) for file in (path, path.with_name("estimates.json")))
        times[case["full_id"]] = estimates["median"]["point_estimate"] / (case["throughput"] or {}).get("Elements", 1)
    return times


def cell(setup: Setup, bench: str, case: str) -> str:
    """Returns the time of one element of a case."""
    if case not in cases(setup, bench):
        raise Failure(f"the bench `{bench}` has no case `{case}`, only {sorted(cases(setup, bench))}")
    return duration(cases(setup, bench)[case])


def membership(setup: Setup) -> str:
    """Measures the inputs whose time could depend on the size of the cluster."""
    rows = [
        [title, f"`{bench}`", *(cell(setup, bench, case.format(members)) for members in SIZES)]
        for title, bench, case in MEMBERSHIP
    ]
    return markdown(["", "bench", *(f"{members:,} members" for members in SIZES)], rows)


def data(setup: Setup) -> str:
    """Measures full datagrams, rumors and keys."""
    rows = [[title, f"`{bench}`", cell(setup, bench, case)] for title, bench, case in DATA]
    return markdown(["", "bench", "time"], rows)


def simulator(setup: Setup) -> str:
    """Measures how long the simulator takes to play a quiet cluster."""
    row = ["one simulated second of one node", "`world`", *(cell(setup, "world", f"world/{n}") for n in (100, 1_000))]
    return markdown(["", "bench", "100 nodes", "1,000 nodes"], [row])


def hop(setup: Setup) -> str:
    """Measures a hop between two programs, beside plain sockets."""
    outputs, count = [], setup.runs(5)
    for nth in range(count):
        say(f"    run {nth + 1} of {count}")
        outputs.append(criterion(setup, "hop", 0.15))
    rows = []
    for title, case in HOPS:
        found = re.findall(rf"hop/{case}, \d+ turns.*\n +median: plain (\S+) µs, bruit (\S+) µs", "".join(outputs))
        if not found:
            raise Failure(f"the bench `hop` has made too few round trips in the case `{case}`: is the machine busy?")
        pairs = [(float(plain) * 1e3, float(bruit) * 1e3) for plain, bruit in found]
        ratios = [bruit / plain for plain, bruit in pairs]
        spread = f"{number(min(ratios))} to {number(max(ratios))}"
        rows.append([title, *(duration(median(times)) for times in zip(*pairs)), number(median(ratios)), spread])
    titles = ["case", "plain sockets", "bruit", "ratio", "range of the ratio"]
    return f"{markdown(titles, rows)}\n\nMedians of {count} runs."
