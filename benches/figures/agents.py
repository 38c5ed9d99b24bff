"""The tables of agents: with many keys, and their memory."""

import json

from .cells import duration, markdown, size
from .programs import Setup, say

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
    command = f"restart --runs {setup.runs(3)}"
    say(f"    bruit-lab {command}")
    report = setup.json("bruit-lab", *command.split())

    def start(key: str) -> list[str]:
        return [duration(report[key]["ready_ms"]["median"] * 1e6), size(report[key]["resident_bytes"]["median"])]

    rows = [
        ["`bruit import`, until two agents have all on disk", duration(report["import_ms"] * 1e6), ""],
        ["an agent starts with them in its data folder", *start("with_folder")],
        ["an agent starts without a data folder, and fetches them", *start("without_folder")],
    ]
    table = markdown([f"{report['keys']:,} shared keys", "time", "resident memory"], rows)
    return f"{table}\n\nThe starts are medians of {setup.runs(3)} runs."


def memory(setup: Setup) -> str:
    """Finds out how much memory the node of an agent allocates with different limits."""
    key = setup.scratch / "key"
    setup.run("bruit", "keygen", key)

    def allocated(encrypted: bool, **limits: int) -> int:
        env = {f"BRUIT_LIMITS_{name.upper()}": str(n) for name, n in limits.items()}
        sealing = ["--key-file", str(key)] if encrypted else ["--unsealed"]
        checked = setup.run("bruit", "config", "check", "--json", "--in-memory", *sealing, env=env)
        return int(json.loads(checked)["memory_bytes"])

    both = (True, False)
    rows = [["the node of an agent with the default limits", "", *(size(allocated(encrypted)) for encrypted in both)]]
    for title, limit, low, high in LIMITS:
        steps = [allocated(encrypted, **{limit: high}) - allocated(encrypted, **{limit: low}) for encrypted in both]
        rows.append([title, f"`{limit}` from {low:,} to {high:,}", *(size(step / (high - low)) for step in steps)])
    return markdown(["room for", "limit", "with encryption", "without"], rows)
