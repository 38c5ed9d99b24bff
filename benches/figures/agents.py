"""The tables of agent processes: beside Serf, with many keys, and their memory."""

import json
import random
import signal
import time
from statistics import mean, median

from .cells import compared, duration, markdown, size
from .processes import PATIENCE, Agent, Bruit, Cluster, Serf, wait_until
from .programs import Setup, say

AGENTS = 32
PROCESSOR = "quiet: processor time of an agent in a second"
RESIDENT = "resident memory of an agent"
SILENT = "an agent falls silent: all others know"
KEYS = 100_000
# The title of each row, its limit, and two values of that limit.
LIMITS = [
    ("a member", "members", 2_048, 4_096),
    ("a member that publishes rumors", "origins", 256, 512),
    ("a retained rumor, without its payload", "rumors", 4_096, 8_192),
    ("a byte of payloads", "rumor_bytes", 1 << 20, 1 << 21),
    ("a key, without its text and value", "state_keys", 16_384, 32_768),
    ("a byte of keys and values", "state_bytes", 1 << 20, 1 << 21),
    ("an owner of keys", "state_owners", 16_384, 32_768),
]


def quiet_run(clusters: list[Cluster], seconds: float) -> list[list[float]]:
    """Waits. Returns for each cluster the average agent's processor time a second, resident memory and own pages."""

    def spent() -> list[float]:
        return [mean(agent.processor_ns() for agent in cluster.agents) for cluster in clusters]

    began, before = time.monotonic(), spent()
    time.sleep(seconds)
    elapsed, after = time.monotonic() - began, spent()
    return [
        [(end - start) / elapsed, *(mean(a.memory(field) for a in cluster.agents) for field in ("VmRSS", "RssAnon"))]
        for cluster, start, end in zip(clusters, before, after)
    ]


def silent_run(clusters: list[Cluster]) -> list[float]:
    """Stops one agent of each cluster, and replaces it afterwards. Returns the nanoseconds until all others knew."""
    # The time depends on the moment within the probe interval.
    time.sleep(random.random())
    victims = [random.choice(cluster.agents[1:]) for cluster in clusters]
    unaware = [[agent for agent in cluster.agents if agent is not victim] for cluster, victim in zip(clusters, victims)]
    times = [0.0] * len(clusters)
    began = time.monotonic_ns()
    for victim in victims:
        victim.process.send_signal(signal.SIGSTOP)

    def all_know() -> bool:
        for nth, (cluster, victim, waiting) in enumerate(zip(clusters, victims, unaware)):
            while waiting and victim.name in waiting[-1].logged(cluster.DEAD):
                waiting.pop()
                times[nth] = time.monotonic_ns() - began
        return not any(unaware)

    wait_until("all agents know of the silent one", all_know, pause=0.01)
    for cluster, victim in zip(clusters, victims):
        victim.end()
        cluster.agents.remove(victim)
        cluster.start(f"{victim.name}x")
    time.sleep(1)
    return times


def beside_serf(setup: Setup) -> str:
    """Measures a cluster of bruit and one of Serf at the same time."""
    count = setup.runs(5)
    with Bruit(setup) as bruit, Serf(setup) as serf:
        clusters = [bruit, serf]
        say(f"    {AGENTS} agents of each program join")
        for cluster in clusters:
            for nth in range(AGENTS):
                cluster.start(f"n{nth}")
            wait_until("all agents see all others", cluster.is_complete, pause=0.2)
        say("    quiet")
        # The gossip about the joins has to end first.
        time.sleep(1 if setup.smoke else 10)
        quiet = [quiet_run(clusters, 1 if setup.smoke else 3) for _ in range(count)]
        silent = []
        for nth in range(count):
            say(f"    silent agent {nth + 1} of {count}")
            silent.append(silent_run(clusters))
    figures = [(PROCESSOR, duration), (RESIDENT, size), ("of that, pages that it shares with no other process", size)]
    rows = [
        [title, *compared([run[0][nth] for run in quiet], [run[1][nth] for run in quiet], show)]
        for nth, (title, show) in enumerate(figures)
    ]
    rows.append([SILENT, *compared([run[0] for run in silent], [run[1] for run in silent], duration)])
    version = setup.run("serf", "version").splitlines()[0]
    table = markdown([f"{AGENTS} agents", "bruit", "Serf"], rows)
    return f"{table}\n\nMedians of {count} runs. `serf version` prints {version}."


def many_keys(setup: Setup) -> str:
    """Measures how soon an agent is ready in a cluster with many shared keys, with and without them on its disk."""
    limits = {"BRUIT_LIMITS_STATE_KEYS": str(KEYS + KEYS // 10), "BRUIT_LIMITS_STATE_BYTES": str(16 << 20)}
    count = setup.runs(3)
    with Bruit(setup) as bruit:

        def is_ready(agent: Agent, keys: int) -> bool:
            # An agent that has waited long for the keys reports that it is ready without them.
            info = bruit.ask(agent, "info")
            return bool(info["ready"] and info["limits"]["state_keys"]["used"] >= keys)

        def start(name: str, keys: int, *args: str) -> tuple[Agent, int]:
            began = time.monotonic_ns()
            agent: Agent = bruit.start(name, *args, env=limits)
            wait_until(f"{name} is ready", lambda: is_ready(agent, keys), pause=0.01)
            return agent, time.monotonic_ns() - began

        def restart(name: str, *args: str) -> list[str]:
            runs = []
            for _ in range(count):
                agent, took = start(name, KEYS, *args)
                runs.append((took, agent.memory("VmRSS")))
                agent.process.terminate()
                agent.process.wait()
            return [duration(median(took for took, _ in runs)), size(median(resident for _, resident in runs))]

        lines = (json.dumps({"key": f"service/{nth}", "value": "10.0.0.1:8080"}) for nth in range(KEYS))
        file = bruit.folder / "keys.jsonl"
        file.write_text("\n".join(lines) + "\n")
        first, _ = start("a", 0, "--data-dir", str(bruit.folder / "a"))
        folder = ["--data-dir", str(bruit.folder / "b")]
        second, _ = start("b", 0, *folder)
        say(f"    {KEYS:,} keys are imported")
        began = time.monotonic_ns()
        bruit.ask(first, "import", file, "--wait", "100%", "--stored", "--timeout", f"{PATIENCE}s")
        rows = [["`bruit import`, until two agents have all on disk", duration(time.monotonic_ns() - began), ""]]
        second.process.terminate()
        second.process.wait()
        say("    restarts")
        rows.append(["an agent starts with them in its data folder", *restart("b", *folder)])
        rows.append(["an agent starts without a data folder, and fetches them", *restart("c")])
    table = markdown([f"{KEYS:,} shared keys", "time", "resident memory"], rows)
    return f"{table}\n\nThe starts are medians of {count} runs."


def memory(setup: Setup) -> str:
    """Asks agents with different limits how much memory their nodes have allocated."""

    def allocated(encrypted: bool, **limits: int) -> int:
        with Bruit(setup, encrypted) as bruit:
            agent = bruit.start("a", env={f"BRUIT_LIMITS_{name.upper()}": str(n) for name, n in limits.items()})
            return int(bruit.ask(agent, "info")["memory_bytes"])

    both = (True, False)
    rows = [["the node of an agent with the default limits", "", *(size(allocated(encrypted)) for encrypted in both)]]
    for title, limit, low, high in LIMITS:
        steps = [allocated(encrypted, **{limit: high}) - allocated(encrypted, **{limit: low}) for encrypted in both]
        rows.append([title, f"`{limit}` from {low:,} to {high:,}", *(size(step / (high - low)) for step in steps)])
    return markdown(["room for", "limit", "with encryption", "without"], rows)
