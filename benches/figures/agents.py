"""The tables of agent processes: with many keys, and their memory."""

import json
import time
from statistics import median

from .cells import duration, markdown, size
from .processes import PATIENCE, Agent, Bruit, wait_until
from .programs import Setup, say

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
