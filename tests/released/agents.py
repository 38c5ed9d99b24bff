"""Compares the present command with those of released commits, and runs their agents in one cluster.

Usage: agents.py PRESENT RELEASED...   (paths of programs; `.ci/released` builds them)

All agents listen on loopback. Each step waits for a condition, and fails only after PATIENCE seconds.
"""

import contextlib
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import tempfile
import time
import urllib.error
import urllib.request

PATIENCE = 120
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("BRUIT_")}
# These commands only read. Their JSON must keep every key that a release had.
QUESTIONS = [["members"], ["info"], ["stat"], ["keys"], ["views"], ["get", "color"], ["zones"], ["tags"]]
# A configuration as the manual of the first release shows it.
CONFIGURATION = """\
cluster = "orders"
zone = "eu-west"
tags = { role = "db", rack = "7" }
profile = "lan"
leave_on_term = false

[protocol]
probe_interval = "500ms"

[limits]
members = 4096
state_keys = 128

[net]
spin = "20us"
"""


def run(program, *args):
    """Runs a command that must succeed, and returns its output."""
    done = subprocess.run([program, *args], capture_output=True, text=True, env=ENVIRONMENT, timeout=PATIENCE + 10)
    assert done.returncode == 0, f"{program} {' '.join(args)}: {done.stdout}{done.stderr}"
    return done.stdout


def until(what, condition):
    end = time.monotonic() + PATIENCE
    while not condition():
        assert time.monotonic() < end, f"{what}: not within {PATIENCE} s"
        time.sleep(0.05)


def keeps(what, released, present):
    """Asserts that the present set has everything that the released one has."""
    assert released, f"{what}: nothing was found to compare"
    assert released <= present, f"{what}: the present command lacks {sorted(released - present)}"


def usage(program, *command):
    """Returns every command and every flag that the help names."""
    text = run(program, *command, "-h")
    found = {" ".join(command)}
    found |= {" ".join([*command, flag]) for flag in re.findall(r"^ +(?:-\w, )?(--[\w-]+)", text, re.M)}
    # The commands stand under one heading or under several, before the options.
    commands = text.partition("\nOptions:\n")[0]
    for name in re.findall(r"^  ([a-z][\w-]*)", commands, re.M):
        if name != "help":
            found |= usage(program, *command, name)
    return found


def paths(value, prefix=""):
    """Returns the path of every key in a JSON document. The items of a list share one path."""
    if isinstance(value, dict):
        return {path for key, inner in value.items() for path in paths(inner, f"{prefix}.{key}") | {f"{prefix}.{key}"}}
    if isinstance(value, list):
        return {path for inner in value for path in paths(inner, prefix)}
    return set()


def free_port(kind):
    with socket.socket(type=kind) as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


@contextlib.contextmanager
def process(*command, **options):
    child = subprocess.Popen(command, env=ENVIRONMENT, stdin=subprocess.DEVNULL, **options)
    try:
        yield child
    finally:
        child.kill()
        child.wait()


class Agent:
    """A running agent, which ends with `stack`."""

    def __init__(self, stack, folder, program, name, *args):
        self.program, self.name, self.control = program, name, f"{folder}/{name}.sock"
        self.address = f"127.0.0.1:{free_port(socket.SOCK_DGRAM)}"
        self.http = f"127.0.0.1:{free_port(socket.SOCK_STREAM)}" if "agent --http" in USAGE[program] else None
        command = [program, "agent", "--name", name, "--bind", self.address, "--control", self.control, *args]
        command += ["--config", f"{folder}/bruit.toml"] + (["--http", self.http] if self.http else [])
        self.child = stack.enter_context(process(*command))
        until(f"the socket of {name}", lambda: os.path.exists(self.control))

    def ask(self, *args, client=None):
        return run(client or self.program, *args, "--control", self.control)

    def get(self, path):
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        return direct.open(f"http://{self.http}{path}", timeout=PATIENCE).read().decode()

    def answers(self, path):
        try:
            return bool(self.get(path))
        except urllib.error.HTTPError:
            return False

    def metrics(self):
        return set(re.findall(r"^bruit_\w+", self.get("/metrics"), re.M))


def start_cluster(stack, folder, programs, label, *args):
    """Starts an agent of each program. The first one is the seed."""
    agents = [Agent(stack, folder, programs[0], f"{label}0", *args)]
    for nth, program in enumerate(programs[1:], 1):
        agents.append(Agent(stack, folder, program, f"{label}{nth}", "--join", agents[0].address, *args))
    for agent in agents:
        agent.ask("wait", "--members", str(len(agents)), "--timeout", f"{PATIENCE}s")
    return agents


def exchange(agents):
    """Each agent writes a key and publishes a rumor, and all others get both."""
    for writer in agents:
        writer.ask("set", "color", writer.name, "--wait", "100%", "--timeout", f"{PATIENCE}s")
        for reader in agents:
            assert json.loads(reader.ask("get", "color", "--json"))["value"] == writer.name, (writer.name, reader.name)
            if reader is writer:
                continue
            listen = ["subscribe", "news", "--count", "1", "--timeout", f"{PATIENCE}s", "--json"]
            with process(reader.program, *listen, "--control", reader.control, stdout=subprocess.PIPE) as listener:
                listener.stdout.readline()
                writer.ask("publish", "news", f"for {reader.name}", "--class", "urgent")
                assert f"for {reader.name}".encode() in listener.stdout.read(), (writer.name, reader.name)


def write_all_rules(agent, nth):
    """Writes a key of each rule. `expected` returns what the writes 1 to `nth` give."""
    rules = [["sum", "--add", str(nth)], ["names", "--insert", f"e{nth}"], ["text", f"t{nth}"]]
    rules += [[rule, str(nth), "--rule", rule] for rule in ("latest", "max", "min")]
    for args in rules + [["names", "--remove", f"e{nth - 1}"]] * (nth % 2 == 0):
        agent.ask("set", *args, "--wait", "100%", "--timeout", f"{PATIENCE}s")


def expected(nth):
    names = sorted(f"e{n}" for n in range(1, nth + 1) if n % 2 == 0 or n == nth)
    return {"sum": str(nth * (nth + 1) // 2), "names": names, "text": f"t{nth}", "latest": str(nth), "max": str(nth), "min": "1"}


def values(agent):
    found = {key: json.loads(agent.ask("get", key, "--json")) for key in expected(1)}
    return {key: answer.get("value") or [one["value"] for one in answer["elements"]] for key, answer in found.items()}


def upgrade(stack, folder, released, label):
    """Replaces three released agents one by one, lets the present ones fold, and goes back. No value changes."""
    agents = start_cluster(stack, folder, [released] * 3, label)
    writes = 0

    def write_and_check(writer):
        nonlocal writes
        writes += 1
        write_all_rules(writer, writes)
        for agent in agents:
            until(f"{expected(writes)} at {agent.name}", lambda: values(agent) == expected(writes))

    def replace(nth, program):
        agents[nth].ask("leave")
        agents[nth].child.wait(PATIENCE)
        agents[nth] = Agent(stack, folder, program, f"{label}{nth}", "--join", agents[nth - 1].address)
        for agent in agents:
            agent.ask("wait", "--members", "3", "--timeout", f"{PATIENCE}s")
        write_and_check(agents[nth])

    for agent in agents:
        write_and_check(agent)
    for nth in range(3):
        replace(nth, PRESENT)
    # Each restart leaves entries, until the agents fold them and the sum has fewer writers.
    while len(json.loads(agents[0].ask("get", "sum", "--json"))["writers"]) > writes // 2 or writes < 10:
        assert writes < 60, "the agents never fold"
        replace(2, PRESENT)
        time.sleep(0.5)
    for nth in range(3):
        replace(nth, released)


def share_folder(stack, folder, released, label):
    """A released agent and the present one take turns at one data folder, and each keeps the other out."""
    data = ["--data-dir", f"{folder}/{label}.data"]
    for nth, (program, other) in enumerate([(released, PRESENT), (PRESENT, released), (released, PRESENT)], 1):
        agent = Agent(stack, folder, program, label, *data)
        agent.ask("wait", "--members", "1", "--timeout", f"{PATIENCE}s")
        write_all_rules(agent, nth)
        assert values(agent) == expected(nth), (program, values(agent))
        second = [other, "agent", "--name", label, "--bind", "127.0.0.1:0", "--control", f"{agent.control}2", *data]
        refusal = subprocess.run(second, capture_output=True, text=True, env=ENVIRONMENT, timeout=PATIENCE).stderr
        assert "in use" in refusal, (other, refusal)
        agent.ask("leave")
        agent.child.wait(PATIENCE)


def compare(released, present):
    """The present agent answers the released client, and its answers have all that the released agent's have."""
    for question in QUESTIONS:
        if question[0] in USAGE[released.program]:
            expected = paths(json.loads(released.ask(*question, "--json")))
            for client in (released.program, present.program):
                keeps(question[0], expected, paths(json.loads(present.ask(*question, "--json", client=client))))
    if released.http:
        keeps("metrics", released.metrics(), present.metrics())
        keeps("status", set(json.loads(released.get("/status.json"))), set(json.loads(present.get("/status.json"))))
        for route in ("/", "/healthz", "/readyz"):
            until(route, lambda: present.answers(route))


def run_tools(agents):
    """The first two agents examine and load the cluster, for the command of each version."""
    others = len(agents) - 1
    for agent in agents[:2]:
        for client in {other.program for other in agents}:

            def has_examined_all():
                command = [client, "doctor", "--json", "--control", agent.control]
                said = subprocess.run(command, capture_output=True, text=True, env=ENVIRONMENT, timeout=PATIENCE).stdout
                return f"has reached {others} of {others} other" in said and "answered with" in said and "did not" not in said

            def has_loaded_all():
                # The last run may not have ended everywhere.
                command = [client, "load", "--cluster", "--rate", "100", "--duration", "100ms", "--json"]
                done = subprocess.run([*command, "--control", agent.control], capture_output=True, env=ENVIRONMENT, timeout=PATIENCE)
                return done.returncode == 0 and json.loads(done.stdout)["delivered"] == 10 * others

            until(f"doctor of {client} at {agent.name}", has_examined_all)
            until(f"load of {client} at {agent.name}", has_loaded_all)


def rotate(agents, leader, key_file):
    """One agent replaces the key of all."""
    def listed():
        return json.loads(leader.ask("keyring", "list", "--json"))

    until(f"all describe their keys to {leader.name}", lambda: not listed()["unknown"])
    (old,) = (key["key"] for key in listed()["keys"])
    for _ in range(20):
        new_file = f"{key_file}.{time.monotonic_ns()}"
        run(leader.program, "keygen", new_file, "--beside", key_file)
        with open(new_file, encoding="utf-8") as file:
            new = re.search(r"# key (\w\w)", file.read())[1]
        if new not in listed()["removed"]:
            break
    for agent in agents:
        agent.ask("keyring", "install", new_file)
    leader.ask("keyring", "use", new, "--timeout", f"{PATIENCE}s")
    leader.ask("keyring", "remove", old, "--timeout", f"{PATIENCE}s")
    until("only the new key is left", lambda: [(key["key"], key["encrypting"]) for key in listed()["keys"]] == [(new, len(agents))])


def settings(program):
    return {setting["key"] for setting in json.loads(run(program, "config", "check", "--json"))["keys"]}


PRESENT, *RELEASED = sys.argv[1:]
USAGE = {program: usage(program) for program in sys.argv[1:]}
with tempfile.TemporaryDirectory() as folder:
    with open(f"{folder}/bruit.toml", "w", encoding="utf-8") as file:
        file.write(CONFIGURATION)
    for program in RELEASED:
        keeps("commands and flags", USAGE[program], USAGE[PRESENT])
        keeps("settings", settings(program), settings(PRESENT))
    # A released agent joins the present one, and the present one joins a released one.
    for label, programs in (("new-seed", [PRESENT, *RELEASED]), ("old-seed", [*RELEASED, PRESENT])):
        with contextlib.ExitStack() as stack:
            agents = start_cluster(stack, folder, programs, label)
            exchange(agents)
            present = agents.pop(programs.index(PRESENT))
            for agent in agents:
                compare(agent, present)
    for nth, program in enumerate(RELEASED):
        with contextlib.ExitStack() as stack:
            upgrade(stack, folder, program, f"upgrade{nth}-")
    for nth, program in enumerate(program for program in RELEASED if "agent --data-dir" in USAGE[program]):
        with contextlib.ExitStack() as stack:
            share_folder(stack, folder, program, f"folder{nth}")
    for nth, program in enumerate(program for program in RELEASED if "keygen" in USAGE[program]):
        with contextlib.ExitStack() as stack:
            key_file = f"{folder}/{nth}.key"
            run(program, "keygen", key_file)
            agents = []
            for own in (program, PRESENT, PRESENT):
                name = f"sealed{nth}-{len(agents)}"
                shutil.copy(key_file, f"{folder}/{name}.key")
                seeds = ["--join", agents[0].address] if agents else []
                agents.append(Agent(stack, folder, own, name, "--key-file", f"{folder}/{name}.key", *seeds))
            for agent in agents:
                agent.ask("wait", "--members", "3", "--timeout", f"{PATIENCE}s")
            exchange(agents[:2])
            run_tools(agents)
            for leader in agents[:2]:
                rotate(agents, leader, f"{folder}/{leader.name}.key")
print(f"the agents, commands, settings, JSON keys and metrics of {len(RELEASED)} released commits work with the present ones")
