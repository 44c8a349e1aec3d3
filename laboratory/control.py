"""The server side of ``script/lab``: carries out requests on the machines of a running lab.

A request is one line of JSON, a list of words, on the Unix socket ``control.sock`` in the lab's directory. The answer
is one line of JSON with ``status`` and ``text``, or with ``words`` that enter a machine.
"""

from __future__ import annotations

import json
import socket
import subprocess
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import Any, Final

from laboratory import own_files
from laboratory.lab import REPOSITORY, Lab, LabError, Node, eventually

SOCKET: Final = "control.sock"
REQUEST_LIMIT_S: Final = 5.0
START_LIMIT_S: Final = 60.0
STOP_LIMIT_S: Final = 120.0
INACTIVE: Final = 3
"""The exit status of systemctl for a unit that is not running."""

Answer = dict[str, Any]


class Control:
    """The control socket of one lab. ``down`` becomes true when a client has asked to end the lab."""

    def __init__(self, lab: Lab) -> None:
        self._lab = lab
        self._aside: list[Node] = []
        self.down = False
        self.enabled: set[str] = set()
        """The nodes whose service starts at boot."""
        (lab.folder / "home").mkdir()
        (lab.folder / "home" / "clussvc").symlink_to(REPOSITORY)
        (lab.folder / "lab").write_text(f'#!/bin/sh\nexec {own_files.lab_command(lab.folder)} "$@"\n')
        (lab.folder / "lab").chmod(0o755)
        self.listener = socket.socket(socket.AF_UNIX)
        self.listener.bind(str(lab.folder / SOCKET))
        Path(lab.folder / SOCKET).chmod(0o600)
        self.listener.listen()

    def serve_one(self) -> None:
        """Wait for one request and answer it."""
        with self.listener.accept()[0] as client:
            client.settimeout(REQUEST_LIMIT_S)
            try:
                with client.makefile() as lines:
                    action, *words = json.loads(lines.readline())
                client.sendall(json.dumps(self._answer(action, words)).encode() + b"\n")
            except (OSError, ValueError):
                return  # The client was interrupted.

    def _answer(self, action: str, words: Sequence[str]) -> Answer:
        try:
            return self._carry_out(action, words) or {}
        except (AssertionError, LabError, subprocess.SubprocessError) as problem:
            return {"status": 1, "text": str(problem)}

    def _carry_out(self, action: str, words: Sequence[str]) -> Answer | None:
        match action:
            case "down":
                self.down = True
            case "status":
                return {"text": "\n".join(map(self._status, self._lab.nodes))}
            case "on":
                client = words[0].casefold() == "client"
                return {"words": self._lab.enter_client() if client else self._node(words[0]).enter()}
            case "systemctl":
                return self._systemctl(self._node(words[0]), words[1:])
            case "start":
                _start(self._node(words[0]), *words[1:])
            case "split":
                assert not self._aside, "the network is already split; run 'join' first"
                self._aside = [self._node(word) for word in words]
                self._lab.split(*self._aside)
            case "join":
                assert self._aside, "the network is not split"
                self._lab.join_again(*(node for node in self._aside if node.up))
                self._aside = []
            case "cut" | "mute" | "heal":
                for node in self._nodes(words[0]):
                    network = int(words[1]) - 1 if words[1:] else None
                    assert network is None or network < self._lab.networks, f"the lab has no network {words[1]}"
                    getattr(node, action)(network)
            case _:
                for node in self._nodes(words[0]):
                    self._machine_actions()[action](node)
        return None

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
        return f"{node.name}  {', '.join(node.homes)}  {state}"

    def _nodes(self, word: str) -> list[Node]:
        return self._lab.nodes if word.casefold() == "all" else [self._node(word)]

    def _node(self, word: str) -> Node:
        found = [node for node in self._lab.nodes if word.upper() in (node.name, str(node.number))]
        assert found, f"there is no machine {word!r}; there are {', '.join(node.name for node in self._lab.nodes)}"
        return found[0]

    def _systemctl(self, node: Node, words: Sequence[str]) -> Answer | None:
        verb = next((word for word in words if not word.startswith("-")), "")
        now, running = "--now" in words, node.service() is not None
        if verb in ("status", "is-active"):
            return {"status": 0 if running else INACTIVE, "text": "active" if running else "inactive"}
        known = ("start", "stop", "restart", "enable", "disable", "daemon-reload")
        assert verb in known, f"the lab's systemctl knows only {', '.join(known)}, status and is-active"
        if verb == "enable":
            self.enabled.add(node.name)
        if verb == "disable":
            self.enabled.discard(node.name)
        if running and (verb in ("stop", "restart") or (verb == "disable" and now)):
            _stop(node)
        if node.service() is None and (verb in ("start", "restart") or (verb == "enable" and now)):
            _start(node)
        return None


def _start(node: Node, *switches: str) -> None:
    """Start the service, and wait until it listens or has ended."""
    assert node.service() is None, f"the service of {node.name} is already running"
    node.start_service(*switches)
    eventually(lambda: _listens(node) or node.service_ended, f"{node.name} starts", timeout_s=START_LIMIT_S)
    assert not node.service_ended, f"the service of {node.name} did not start\n{node.tail()}"


def _listens(node: Node) -> bool:
    with socket.socket(socket.AF_UNIX) as probe:
        return probe.connect_ex(str(node.socket)) == 0


def _stop(node: Node) -> None:
    node.stop_service()
    node.wait_service_ended(STOP_LIMIT_S)
