"""Wrong values and exceptions, and the calls of the script API that receive them. Test scripts execute this file."""

from __future__ import annotations

import asyncio
import contextlib
import functools
import os
import random
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.model.resources.replicas import ReplicaStatus, WalPosition

COMBINATIONS = 20


class UnprintableError(Exception):
    def __str__(self):
        raise ValueError("no text")


class Broken:
    """Every conversion raises the given exception."""

    def __init__(self, error):
        self.error = error

    def fail(self, *_):
        raise self.error

    __str__ = __repr__ = __bool__ = __iter__ = __index__ = __fspath__ = __eq__ = fileno = fail
    __hash__ = object.__hash__


class Text(str):
    __slots__ = ()


CYCLE = []
CYCLE.append(CYCLE)
SCALARS = [
    *(None, True, -1, 8100, 2**31, 2**63, 10**5000, 0.5, float("nan"), float("inf")),
    *("", "a\0b", "a=b", "\ud800", "\udc80", "x" * 2_000_000, Text("text"), b"\xff", Path("missing")),
    *(object(), int, CYCLE, Broken(ValueError), Broken(SystemExit), Broken(UnprintableError)),
]
VALUES = [
    *SCALARS,
    *([value] for value in SCALARS),
    *({"nofile": value} for value in SCALARS),
    *({value: "1"} for value in SCALARS if value is not CYCLE),
]
ERRORS = [
    *(SystemExit(3), SystemExit(Broken(ValueError)), KeyboardInterrupt(), GeneratorExit(), asyncio.CancelledError()),
    *(UnprintableError(), ValueError(Broken(SystemExit)), ValueError("\0\ud800" * 1_000_000), ClusterError(None, None)),
]

_COMMAND = {"words": ["true"], "folder": "/", "environment": {}, "user": "", "group": "", "limits": {}, "host_name": ""}
CALLS = {
    **{name: {"text": "text"} for name in ("log_information", "log_warning", "log_error", "log_output")},
    **{name: {"type_name": "IP Address"} for name in ("provider", "providers", "current_providers")},
    **{name: {"name": "Port"} for name in ("property_exists", "remove_property", "local_copy")},
    **{f"properties.{name}": {"name": "Port"} for name in ("latest", "is_stored", "__getitem__", "__delitem__")},
    **{name: {"name": "Port", "value": 1} for name in ("add_property", "__setattr__", "properties.__setitem__")},
    **{name: {} for name in ("forget", "address_of_group", "properties.__iter__", "process.describe_end")},
    "server_certificate": {},
    "__getattr__": {"name": "Port"},
    "properties.__contains__": {"name": "Port"},
    "properties.get": {"name": "Port", "default": None},
    "process.wait": {"limit_ms": 1},
    "raise_warning": {"key": "key", "text": "text"},
    "clear_warning": {"key": "key"},
    "report_disk_protection": {"protected": True},
    "report_event": {"text": "text", "error": False},
    "report_progress": {"checkpoint": 1},
    "failed": {"why": "text"},
    "wait_until": {"question": lambda: True, "limit_ms": 1, "every_ms": float("inf"), "retry_on": None},
    "start_process": {**_COMMAND, "essential": False, "privileged_ports": False},
    "run": {**_COMMAND, "limit_ms": 10_000},
    "need_process": {"process": None},
    "last_output": {"limit_bytes": 10},
    "stop_left_ms": {"after_failure_ms": 1, "timeout_ms": 1},
    "report_serving": {"key": "key", "problem": "text", "at_least_ms": 1, "at_most_ms": 2},
    "report_waiting": {"subject": "text"},
    "report_drained": {},
    "limit_processes": {"memory_bytes": 0, "cpu_percent": 0},
    "report_memory_kills": {},
    "other_group_of": {"pid": 1},
    "process.send_signal": {"number": 0},
    "report_health": {"state": "busy", "answer": "text", "limit_ms": 1000},
    "hand_over_processes": {"successor": None},
    "report_kill": {"why": "text"},
    "stop_processes": {"grace_ms": 0},
    "watch_fd": {"fd": -1, "handler": int},
    "unwatch_fd": {"fd": -1},
    "tell_copies": {"nodes": None, "term": 0, "timeline": 0, "read_quorum": 0},
    "tell_standings": {"standings": [], "position": None, "term": 0},
    "remember": {"record": {}},
    "path_on_disk": {"path": "data"},
    "folder_on_disk": {"path": "data", "user": ""},
    "runtime_folder": {"user": ""},
}
"""Ordinary arguments for each method."""
NESTED = {
    "words": [["true", value] for value in SCALARS],
    "position": [WalPosition(system="1", timeline=1, offset=value) for value in SCALARS],
    "standings": [
        [ReplicaStatus(**{"node": "NODE1", "fitness": 1, field: value})]
        for field in ("node", "fitness", "until_ms", "words")
        for value in SCALARS
    ],
}


def argument_sets(method, seed):
    """Yield the arguments with each wrong value in each position, and then with random pairs of wrong values."""
    ordinary, chance = CALLS[method], random.Random(seed)
    yield ordinary
    for name in ordinary:
        for value in (*VALUES, *NESTED.get(name, ())):
            yield {**ordinary, name: value}
    for _ in range(COMBINATIONS if len(ordinary) > 1 else 0):
        yield {**ordinary, **{name: chance.choice(VALUES) for name in chance.sample(sorted(ordinary), 2)}}


def misuse(resource, method, seed):
    """Make all wrong calls of a method, ignoring their errors."""
    target = resource
    if method.startswith("process."):
        target = resource.start_process(["true"], essential=False)
    function = functools.reduce(getattr, method.removeprefix("process.").split("."), target)
    for arguments in argument_sets(method, seed):
        if method == "add_property":
            resource.remove_property("Port")
        with contextlib.suppress(BaseException):
            function(**arguments)


def watch_all_descriptors(resource):
    for name in os.listdir("/proc/self/fd"):
        resource.watch_fd(int(name), int)
        resource.unwatch_fd(int(name))
