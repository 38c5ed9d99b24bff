#!/usr/bin/env python3
"""A client for the control socket of a bruit agent, with only the standard library. docs/control.md has the protocol.

Copy this file into your project. It needs Python 3.8 and Unix sockets.

    with Agent("/run/bruit/bruit.sock") as agent:
        agent.set_attributes({"ready": "true"}, bound=True)      # ends with this connection
        print(agent.owners("user:42", count=2, attributes={"ready": "true"}))
        for answer in agent.ask("load", "cpu", tags={"role": "web"}):
            print(answer.name, answer.payload or answer.missing)

Values and payloads are given as `str` or `bytes`, and returned as `bytes`. An `Agent` is for one thread. Each stream
has a connection of its own, and can move to another thread. As a program, this file prints the members of each view.
"""

import json
import socket
import sys
from collections import namedtuple

# The outcome of a question at one member: its payload, or the reason why it is missing.
Answer = namedtuple("Answer", "name payload missing")
Question = namedtuple("Question", "id asker payload seconds_left")
Rumor = namedtuple("Rumor", "origin topic payload")


class Refused(Exception):
    """The agent has refused a request. `code` is the exit code of the command line."""

    def __init__(self, line):
        super().__init__("; ".join(filter(None, [line["error"], line.get("advice")])))
        self.code = line["code"]


def encode(field, data):
    """Returns the field of a request for text or bytes."""
    return {field: data} if isinstance(data, str) else {field + "_hex": data.hex()}


def decode(field, line):
    """Returns the bytes in a field of an answer, or None if it has none."""
    if field + "_hex" in line:
        return bytes.fromhex(line[field + "_hex"])
    return line[field].encode() if field in line else None


class Connection:
    """Sends and receives lines of JSON."""

    def __init__(self, path):
        self.path = path
        self._socket = socket.socket(socket.AF_UNIX)
        self._lines = self._socket.makefile("rb")
        try:
            self._socket.connect(path)
        except OSError:
            self.close()
            raise

    def send(self, cmd, **fields):
        given = {name: value for name, value in fields.items() if value is not None}
        self._socket.sendall(json.dumps({"cmd": cmd, **given}).encode() + b"\n")

    def receive(self):
        text = self._lines.readline()
        if not text.endswith(b"\n"):
            raise ConnectionError(f"the agent at {self.path} has closed the connection")
        line = json.loads(text)
        if "error" in line and "code" in line:
            raise Refused(line)
        return line

    def request(self, cmd, **fields):
        """Sends any request that has one answer, and returns that. An interruption closes the connection."""
        try:
            self.send(cmd, **fields)
            return self.receive()
        except (Refused, TypeError):
            raise
        except BaseException:
            # The next request would get the answer to this one.
            self.close()
            raise

    def close(self):
        self._lines.close()
        self._socket.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()


class Stream(Connection):
    """A subscription that has begun. It is an iterator, which ends when the agent leaves the cluster."""

    def __init__(self, path, convert, cmd, **fields):
        super().__init__(path)
        self._convert = convert
        try:
            self.request(cmd, **fields)
        except BaseException:
            self.close()
            raise

    def __iter__(self):
        return self

    def __next__(self):
        line = self.receive()
        if line["event"] == "ended":
            self.close()
            raise StopIteration
        return self._convert(line)


class Questions(Stream):
    """The questions on a topic. Call `reply` or `decline` for each."""

    def __init__(self, path, topic):
        def question(line):
            return Question(line["id"], line["from"], decode("payload", line), line["left_ms"] / 1000)

        super().__init__(path, question, "answer", topic=topic)

    def reply(self, question, payload):
        self.send("reply", id=question.id, **encode("payload", payload))

    def decline(self, question):
        self.send("decline", id=question.id)


class Agent(Connection):
    """A connection to an agent. The agent closes it after five idle minutes, unless it has bound attributes."""

    def view(self, prefix=""):
        """Returns the usable members with their attributes, and the shared keys."""
        return self.request("view", prefix=prefix)

    def views(self, prefix=""):
        """Returns a stream of the present view and each next one."""
        return Stream(self.path, lambda line: line, "view", prefix=prefix, follow=True)

    def owners(self, key, count=1, tags=None, attributes=None, skip_suspects=False):
        """Returns the members that own a key, the first owner first."""
        among = dict(tags=tags, attributes=attributes, skip_suspects=skip_suspects)
        return self.request("owner", count=count, **encode("key", key), **among)["owners"]

    def set(self, key, value):
        """Sets a shared key."""
        self.request("set", key=key, **encode("value", value))

    def get(self, key):
        """Returns the value of a shared key, or None. All agents choose the same of concurrent values."""
        found = [entry for entry in self.view(prefix=key)["keys"] if entry["key"] == key]
        return decode("value", found[0]) if found else None

    def unset(self, key):
        """Removes a shared key, which must exist."""
        self.request("unset", key=key)

    def set_attributes(self, changes, bound=False):
        """Changes attributes at once. Values are text, or None to remove one. Bound ones end with this connection."""
        values = {key: value for key, value in changes.items() if value is not None}
        self.request("set_attributes", set=values, unset=[key for key in changes if key not in values], bound=bound)

    def ask(self, topic, payload="", to=None, tags=None, zone=None, timeout=5.0):
        """Returns an `Answer` for each member that was asked, in the order of their arrival."""
        whom = dict(to=to, tags=tags, zone=zone)
        answers = []
        # With a connection of its own, an interrupted question is cancelled, and leaves no answers behind.
        with Connection(self.path) as asking:
            asking.send("ask", topic=topic, timeout_ms=round(timeout * 1000), **encode("payload", payload), **whom)
            while (line := asking.receive())["event"] != "done":
                answers.append(Answer(line["name"], decode("payload", line), line.get("reason")))
        return answers

    def answer(self, topic):
        """Answers a topic until the returned stream is closed."""
        return Questions(self.path, topic)

    def publish(self, topic, payload):
        """Publishes a rumor to the other members."""
        self.request("publish", topic=topic, **encode("payload", payload))

    def subscribe(self, topic):
        """Returns a stream with a `Rumor` for each rumor, and the agent's line for each loss."""

        def rumor(line):
            return Rumor(line["origin"], line["topic"], decode("payload", line)) if line["event"] == "rumor" else line

        return Stream(self.path, rumor, "subscribe", topic=topic)


if __name__ == "__main__":
    if len(sys.argv) != 2:
        sys.exit("usage: bruit_client.py CONTROL_SOCKET")
    with Agent(sys.argv[1]) as agent, agent.views() as views:
        for view in views:
            print(view["view"], *(member["name"] for member in view["members"]), flush=True)
