"""Control server of ``script/lab``: executes requests on the machines of a running lab.

A request is one line of JSON, a list of arguments, sent to the Unix socket ``control.sock`` in the lab's directory. The
response is one line of JSON. It has either ``status`` and ``text``, or ``words``, the command prefix that enters a
machine.
"""

from __future__ import annotations

import itertools
import json
import re
import socket
import subprocess
import time
from collections.abc import Callable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc.admin.connecting.endpoints import WAITING_SUFFIX
from cluster_cli.lab import hiccups, private_dirs
from cluster_cli.lab.lab import REPOSITORY, Endpoint, Lab, LabError, Node, eventually
from cluster_cli.lab.routed import RoutedLab

SOCKET: Final = "control.sock"
REQUEST_TIMEOUT_S: Final = 5.0
START_TIMEOUT_S: Final = 60.0
STOP_TIMEOUT_S: Final = 120.0
INACTIVE: Final = 3
"""The exit status of systemctl for a unit that is not running."""

Response = dict[str, Any]


class ControlServer:
    """The control socket of one lab. ``down`` becomes true when a client has requested a shutdown."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._split_off: list[Node] = []
        self.down = False
        self.enabled: set[str] = set()
        """The nodes whose service starts at boot."""
        (lab.directory / "home").mkdir()
        (lab.directory / "home" / "clussvc").symlink_to(REPOSITORY)
        (lab.directory / "lab").write_text(f'#!/bin/sh\nexec {private_dirs.lab_command(lab.directory)} "$@"\n')
        (lab.directory / "lab").chmod(0o755)
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(lab.directory / SOCKET))
        Path(lab.directory / SOCKET).chmod(0o600)
        self.listener.listen()

    def serve_one(self) -> None:
        """Wait for one request and respond to it."""
        with self.listener.accept()[0] as client:
            client.settimeout(REQUEST_TIMEOUT_S)
            try:
                with client.makefile() as lines:
                    action, *words = json.loads(lines.readline())
                client.sendall(json.dumps(self._respond(action, words)).encode() + b"\n")
            except OSError, ValueError:
                return  # The client was interrupted.

    def _respond(self, action: str, words: Sequence[str]) -> Response:
        try:
            return self._execute(action, words) or {}
        except (AssertionError, LabError, subprocess.SubprocessError) as problem:
            return {"status": 1, "text": str(problem)}

    def _execute(self, action: str, words: Sequence[str]) -> Response | None:
        match action:
            case "down":
                self.down = True
            case "status":
                machines = map(self._status, self._lab.machines)
                return {"text": "\n".join((*machines, *self._lab.partial_faults()))}
            case "on":
                return {"words": self._node(words[0]).enter()}
            case "systemctl":
                return self._systemctl(self._node(words[0]), words[1:])
            case "start":
                _start(self._node(words[0]), *words[1:])
            case "split":
                assert not self._split_off, "the network is already split; run 'join' first"
                nodes = [self._node(word) for word in words]
                self._lab.split(*nodes)
                self._split_off = nodes
            case "join":
                assert self._split_off, "the network is not split"
                self._lab.unsplit(*(node for node in self._split_off if node.up))
                self._split_off = []
            case "cut-link" | "heal-link":
                assert isinstance(self._lab, RoutedLab), "the lab has no sites; create it with 'up --sites'"
                change = self._lab.cut_link if action == "cut-link" else self._lab.heal_link
                change(*map(int, words))
            case "stall":
                with hiccups.stalled_network(self._lab):
                    time.sleep(float(words[0]))
            case "pause":
                with hiccups.paused(self._lab, [node for node in self._nodes(words[0]) if node.up]):
                    time.sleep(float(words[1]))
            case "cut" | "mute" | "heal":
                for node in self._targets(action, words[0]):
                    getattr(node, action)(self._network(*words[1:]))
            case "drop":
                self._drop(*words)
            case "slow-disk":
                for node in self._nodes(words[0]):
                    node.slow_disk(int(words[1]))
            case _:
                for node in self._targets(action, words[0]):
                    self._machine_actions()[action](node)
        return None

    def _network(self, word: str = "") -> int | None:
        assert not word or int(word) <= self._lab.networks, f"the lab has no network {word}"
        return int(word) - 1 if word else None

    def _drop(self, senders: str, receivers: str, both: str, only: str, percent: str, network: str) -> None:
        pairs = itertools.product(self._endpoints(senders), self._endpoints(receivers))
        links = [(sender, receiver) for sender, receiver in pairs if sender != receiver]
        assert links, f"there is no link from {senders} to {receivers}; name two different machines"
        self._lab.drop(*links, both=bool(both), only=only or None, percent=int(percent), network=self._network(network))

    def _endpoints(self, word: str) -> Sequence[Endpoint]:
        match word.casefold():
            case "client":
                return ["client"]
            case "any":
                return ["any"]
        return self._nodes(word)

    def _machine_actions(self) -> dict[str, Callable[[Node], None]]:
        return {
            "boot": self._boot,
            "crash": Node.crash,
            "freeze": Node.freeze,
            "thaw": Node.thaw,
            "stop": _stop,
            "kill": Node.kill_service,
        }

    def _boot(self, node: Node) -> None:
        node.boot()
        if node.name in self.enabled:
            _start(node)

    def _status(self, node: Node) -> str:
        state = "off" if not node.up else "on, service running" if node.service() else "on, service stopped"
        if node.up and node not in self._lab.nodes:
            state = "on"
        return f"{node.name}  {', '.join(node.network_addresses)}  {state}"

    def _targets(self, action: str, word: str) -> Iterator[Node]:
        """Yield the named machine, or those nodes of a set to which the action applies when their turn comes."""
        nodes = self._node_set(word)
        if nodes is None:
            yield self._node(word)
        else:
            yield from (node for node in nodes if _applies(action, node))

    def _nodes(self, word: str) -> list[Node]:
        nodes = self._node_set(word)
        return [self._node(word)] if nodes is None else nodes

    def _node_set(self, word: str) -> list[Node] | None:
        """Return the nodes that ``all`` or a site stands for, or None for any other word."""
        if isinstance(self._lab, RoutedLab) and (site := re.fullmatch(r"site(\d+)", word.casefold())):
            return self._lab.nodes_of(int(site[1]))
        return self._lab.nodes if word.casefold() == "all" else None

    def _node(self, word: str) -> Node:
        if isinstance(self._lab, RoutedLab) and word.upper() == self._lab.router.name:
            return self._lab.router
        machines = self._lab.machines
        found = [node for node in machines if word.upper() in (node.name.upper(), str(node.number))]
        assert found, f"there is no machine {word!r}; there are {', '.join(node.name for node in machines)}"
        return found[0]

    def _systemctl(self, node: Node, words: Sequence[str]) -> Response | None:
        verb = next((word for word in words if not word.startswith("-")), "")
        now, running = "--now" in words, node.service() is not None
        if verb in ("status", "is-active"):
            return {"status": 0 if running else INACTIVE, "text": "active" if running else "inactive"}
        if verb == "is-enabled":
            # The status 1 of the real program is reserved for errors of the lab.
            enabled = node.name in self.enabled
            return {"status": 0 if enabled else INACTIVE, "text": "enabled" if enabled else "disabled"}
        if verb == "show" and "--property=LoadState" in words:
            return {"text": "loaded"}
        if verb == "start" and "--no-block" in words and not running:
            node.start_service()
            return None
        known = ("start", "stop", "restart", "enable", "disable", "daemon-reload")
        assert verb in known, f"the lab's systemctl supports only {', '.join(known)}, status, is-active, is-enabled"
        if verb == "enable":
            self.enabled.add(node.name)
        if verb == "disable":
            self.enabled.discard(node.name)
        if running and (verb in ("stop", "restart") or (verb == "disable" and now)):
            _stop(node)
        if node.service() is None and (verb in ("start", "restart") or (verb == "enable" and now)):
            _start(node)
        return None


def _applies(action: str, node: Node) -> bool:
    """Return whether the machine is in a state in which the action has an effect."""
    match action:
        case "boot":
            return not node.up
        case "stop" | "kill":
            return node.service() is not None
        case "heal":
            return True  # Dropped packets and a slow disk outlast a crash.
    return node.up


def _start(node: Node, *switches: str) -> None:
    """Start the service, and wait until it listens, waits for other nodes or has exited."""
    assert node.service() is None, f"the service of {node.name} is already running"
    node.start_service(*switches)
    waits = node.socket.with_name(node.socket.name + WAITING_SUFFIX)
    eventually(
        lambda: _listens(node) or waits.exists() or node.service_exited,
        f"{node.name} starts",
        timeout_s=START_TIMEOUT_S,
    )
    assert not node.service_exited, f"the service of {node.name} did not start\n{node.tail()}"


def _listens(node: Node) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(node.socket)) == 0


def _stop(node: Node) -> None:
    node.stop_service()
    node.wait_service_exit(STOP_TIMEOUT_S)
