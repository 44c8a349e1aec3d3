"""One fault of NODE1, which has the cluster address and all subscribers."""

from __future__ import annotations

import contextlib
import json
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from pathlib import Path
from typing import Any, Final

from clussvc.admin.client import connect
from cluster_cli.lab.cluster import NAME
from cluster_cli.lab.lab import VIP, Lab, environment, eventually
from tests.lab.cluster import Cluster

SUBSCRIBERS: Final = {
    "Python, by name": ("python", NAME),
    "Python, by address": ("python", VIP),
    "HTTP, by address": ("http", VIP),
}
FAULTS: Final[Mapping[str, Callable[[Lab], None]]] = {
    "crash": lambda lab: lab[1].crash(),
    "frozen": lambda lab: lab[1].freeze(),
    "cut off from the nodes": lambda lab: lab.drop((lab[1], lab[2]), (lab[1], lab[3]), both=True),
}
QUIET_S: Final = 3.0
"""How long the subscribers are idle before the fault. A connection is reset only if the other nodes know of it."""


def grant_access(cluster: Cluster) -> None:
    """Enable the HTTP API, and put a certificate into the lab's directory."""
    cluster.command("api", "/enable")
    cluster.command("admincert", "ann", "/role:administrator", f"/folder:{cluster.lab.directory / 'ann'}")


def delays_s(cluster: Cluster, fault: str) -> dict[str, float]:
    """Return how long after it was recorded each subscriber got ``node.down``. Each must get every event once."""
    lab = cluster.lab
    cluster.command("group", "Cluster Group", "/moveto:NODE1", "/wait:60")
    with contextlib.ExitStack() as stack:
        survivor = stack.enter_context(connect(socket_path=str(lab[2].socket)))
        cursor = survivor.call("EventStream", "newest", 1, fresh=True)["cursor"]
        outputs = {name: stack.enter_context(_subscriber(lab, name, cursor)) for name in SUBSCRIBERS}
        survivor.change("Group", "create", "MARK")
        _wait_for(outputs, "group.created")
        time.sleep(QUIET_S)
        FAULTS[fault](lab)
        _wait_for(outputs, "node.down")
        survivor.change("Group", "delete", "MARK")
        _wait_for(outputs, "group.deleted")
        received = {name: _events(path) for name, path in outputs.items()}
        history = survivor.call("EventStream", "poll", cursor, 1_000, 0, fresh=True)["events"]
    delays = {}
    for name, events in received.items():
        assert [event["cursor"] for event in history[: len(events)]] == [event["cursor"] for event in events], name
        down = next(event for event in events if event["name"] == "node.down")
        delays[name] = (down["arrived_ms"] - down["at_ms"]) / 1_000
    cluster.command("node", "NODE1", "/clearfailures", on=lab[2])
    cluster.repair()
    return delays


@contextlib.contextmanager
def _subscriber(lab: Lab, name: str, cursor: int) -> Iterator[Path]:
    path = lab.directory / f"{name}.jsonl"
    argv = lab.enter_client(sys.executable, str(Path(__file__).with_name("client.py")), *SUBSCRIBERS[name], str(cursor))
    variables = environment(CLUSSVC_CERTS=str(lab.directory / "ann"))
    with path.open("w") as output, subprocess.Popen(argv, stdout=output, env=variables) as process:
        try:
            yield path
        finally:
            process.kill()


def _events(path: Path) -> list[Any]:
    return [json.loads(line) for line in path.read_text().split("\n")[:-1]]


def _has_event(path: Path, name: str) -> bool:
    return any(event["name"] == name for event in _events(path))


def _wait_for(outputs: Mapping[str, Path], event: str) -> None:
    for name, path in outputs.items():
        eventually(partial(_has_event, path, event), f"the subscriber '{name}' gets {event}", timeout_s=45)
