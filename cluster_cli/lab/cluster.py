"""Lab cluster: a cluster on the lab's machines, formed and administered with ordinary commands.

``Cluster`` uses only the ``cluster`` program, on any node that responds, so it sees exactly what a user would see. The
program runs inside this process, because a new process for every command and every poll would overload the host.
"""

from __future__ import annotations

import io
import itertools
import json
import re
import subprocess
from collections.abc import Callable, Sequence
from contextlib import redirect_stderr, redirect_stdout
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Final

from clussvc.model.states import NodePhase
from cluster_cli.cluster_exe.execution import execute
from cluster_cli.lab.lab import REPOSITORY, Lab, Node, WaitTimeout, eventually

NAME: Final = "DEMO"
TOKEN: Final = re.compile(r"clj1-\S+")
GROUP: Final = "WEB"
WEB_SERVER: Final = REPOSITORY / "resource_scripts" / "web_server.py"
WORKER: Final = Path(__file__).with_name("demo_app.py")
WEB_RESOURCES: Final = ("WEB IP", "WEB Server", "WEB Worker")
STEP_TIMEOUT_S: Final = 60.0
"""Timeout of one step. A step takes a few seconds at most, but the host may be busy."""


class CommandFailed(AssertionError):
    """A ``cluster`` command failed. The message contains all of its output."""

    def __init__(self, node: Node, words: Sequence[str], result: subprocess.CompletedProcess[str]) -> None:
        super().__init__(
            f"on {node.name}: cluster {' '.join(words)}: exit code {result.returncode}\n{result.stdout}{result.stderr}"
        )


@dataclass(frozen=True, slots=True, kw_only=True)
class GroupState:
    """One row of ``cluster group``."""

    node: str
    state: str


class Cluster:
    """A cluster in the lab, controlled through its command line."""

    def __init__(self, lab: Lab) -> None:
        self.lab = lab
        self.worker_file = lab.directory / "worker.txt"
        self.used_tokens: list[str] = []
        self._worker_lines_skipped = 0

    def command(self, *words: str, on: Node | None = None) -> str:
        """Run a command on a node (default: NODE1) and return its output. Raises CommandFailed if it fails."""
        node = on or self.lab[1]
        # A node on an older release must use the program of that release.
        result = run_cli(node.socket, words) if node.release is None else node.cluster(*words)
        if result.returncode:
            raise CommandFailed(node, words, result)
        return result.stdout

    def query(self, *words: str, on: Node) -> Any:
        """Run a command and return its parsed JSON output, or None if it fails or the node does not respond."""
        result = run_cli(on.socket, words, as_data=True)
        return None if result.returncode else json.loads(result.stdout)

    def node_states(self, on: Node) -> dict[str, str]:
        """Return the state of each node as seen from ``on``. The result is empty if that node does not respond."""
        return {node["name"]: node["state"] for node in self.query("node", on=on) or ()}

    def group(self, name: str = GROUP, *, on: Node) -> GroupState | None:
        """Return the owner and state of a group as seen from ``on``."""
        for group in self.query("group", name, on=on) or ():
            return GroupState(node=group["node"], state=group["state"])
        return None

    def is_active_member(self, node: Node) -> bool:
        """Return whether the node reports that it is a member and has quorum."""
        status = self.query("cluster", on=node)
        return bool(status and status["holds_quorum"] and status["phase"] == NodePhase.MEMBER.value)

    def wait_nodes(self, expected: dict[str, str], *, on: Node, timeout_s: float = STEP_TIMEOUT_S) -> None:
        """Wait until ``on`` reports these node states."""
        self._wait(lambda: self.node_states(on), expected, f"{on.name} reports the nodes as", timeout_s)

    def wait_all_up(self, *, on: Node | None = None, timeout_s: float = STEP_TIMEOUT_S) -> None:
        """Wait until all nodes are Up, as seen from ``on`` or by default from every node."""
        for node in [on] if on else self.lab.nodes:
            # A service that has just started still reports the state from before it stopped.
            self._wait(partial(self.is_active_member, node), True, f"active membership of {node.name} is", timeout_s)
            self.wait_nodes({one.name: "Up" for one in self.lab.nodes}, on=node, timeout_s=timeout_s)

    def wait_group(self, node: str, state: str = "Online", *, on: Node, timeout_s: float = STEP_TIMEOUT_S) -> None:
        """Wait until ``on`` reports the web group on ``node`` in this state."""
        expected = GroupState(node=node, state=state)
        self._wait(lambda: self.group(on=on), expected, f"{on.name} reports group {GROUP} as", timeout_s)

    def owner(self, *, on: Node, timeout_s: float = STEP_TIMEOUT_S) -> Node:
        """Wait until the web group is Online, and return its owner."""
        seen: list[GroupState | None] = [None]

        def online() -> bool:
            seen[0] = self.group(on=on)
            return seen[0] is not None and seen[0].state == "Online"

        eventually(online, f"{on.name} reports group {GROUP} as online", timeout_s=timeout_s)
        assert seen[0] is not None
        return self.lab.named(seen[0].node)

    def _wait(self, poll: Callable[[], object], expected: object, what: str, timeout_s: float) -> None:
        seen: list[object] = [None]

        def matches() -> bool:
            seen[0] = poll()
            return seen[0] == expected

        try:
            eventually(matches, what, timeout_s=timeout_s)
        except WaitTimeout:
            logs = "\n".join(node.tail() for node in self.lab.nodes)
            raise WaitTimeout(
                f"timed out after {timeout_s:g} s waiting until {what} {expected}; last seen: {seen[0]}\n{logs}"
            ) from None

    # --- the demo application -----------------------------------------------------------------------------------------

    def check_worker(self) -> None:
        """Assert that two instances of the demo application never ran at the same time.

        All instances append to one file, and each continues from the last number in it.
        """
        lines = [line.split() for line in self.worker_file.read_text().splitlines()][self._worker_lines_skipped :]
        wrong = [pair for pair in itertools.pairwise(lines) if int(pair[1][1]) != int(pair[0][1]) + 1]
        assert lines and not wrong, f"two instances of the application ran at the same time: {wrong[:5]}"

    # --- forming the cluster ------------------------------------------------------------------------------------------

    def create(self, profile: str | None, quorum: str = "majority") -> None:
        """Create a one-node cluster on NODE1. Without a profile, it has the default timing."""
        first = self.lab[1]
        first.clussvc(
            *("create", "--cluster", NAME, "--quorum", quorum),
            *(("--profile", profile) if profile else ()),
            *("--node", first.name, *_addresses(first)),
            *first.paths,
        )
        first.start_service()
        self.wait_nodes({first.name: "Up"}, on=first)

    def tokens(self) -> list[str]:
        """Return a one-time join token for each of the other nodes, in node order."""
        names = [node.name for node in self.lab.nodes[1:]]
        tokens = TOKEN.findall(self.command(f"/addnodes:{','.join(names)}")) if names else []
        assert len(tokens) == len(names), f"requested {len(names)} tokens but received {len(tokens)}"
        return tokens

    def join(self, node: Node, token: str) -> None:
        """Join a machine to the cluster and start its service."""
        node.clussvc(
            *("join", token, "--node", node.name, *_addresses(node)),
            *node.paths,
        )
        self.used_tokens.append(token)
        node.start_service()

    def form(self, profile: str | None, quorum: str = "majority") -> None:
        """Create the cluster, join all other machines, and wait until every node is up and has a vote."""
        self.create(profile, quorum)
        for node, token in zip(self.lab.nodes[1:], self.tokens(), strict=True):
            self.join(node, token)
            self.wait_nodes({one.name: "Up" for one in self.lab.nodes[: node.number]}, on=self.lab[1])
        self.wait_all_up()
        # A node gets its vote only after it has been admitted.
        names = [node.name for node in self.lab.nodes]
        for node in self.lab.nodes:
            self._wait(partial(self._voters, node), names, f"{node.name} reports the voters as", STEP_TIMEOUT_S)

    def _voters(self, on: Node) -> list[str]:
        quorum = self.query("/quorum", on=on)
        return list(quorum["voters"]) if quorum else []


def run_cli(socket: Path, words: Sequence[str], *, as_data: bool = False) -> subprocess.CompletedProcess[str]:
    """Run the ``cluster`` program inside this process, at a twentieth of the cost of a new process."""
    with io.StringIO() as stdout, io.StringIO() as stderr, redirect_stdout(stdout), redirect_stderr(stderr):
        status = execute(tuple(words), json=as_data, socket_path=str(socket))
        return subprocess.CompletedProcess(words, status, stdout.getvalue(), stderr.getvalue())


def _addresses(node: Node) -> list[str]:
    return [word for address in node.configured_addresses for word in ("--address", address)]
