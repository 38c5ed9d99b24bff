"""Cluster membership, shared keys, messages and questions by gossip, without a server.

    with bruit.start("web-1", seeds=["10.0.0.1"]) as node:
        node.set("color", "red")
        for view in node.views():
            print([member.name for member in view.members])

`start` runs a private agent, and `connect` uses one that runs already. Both return a `Node`.
"""

from ._client import Refused
from ._node import Node, connect, start
from ._process import StartError
from ._results import Answer, Change, Event, Lost, Member, Owner, Question, Rumor, View
from ._stream import Stream

__all__ = [
    "Answer",
    "Change",
    "Event",
    "Lost",
    "Member",
    "Node",
    "Owner",
    "Question",
    "Refused",
    "Rumor",
    "StartError",
    "Stream",
    "View",
    "connect",
    "start",
]

# Tracebacks then show the public names.
Lost.__module__ = Refused.__module__ = StartError.__module__ = __name__
