"""The typed view that a step has of its run and of the current node."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.run import Run
from clussvc.api.engine.typed_state import from_json
from clussvc.api.requests import Change
from clussvc.model.user_input import units
from clussvc.rollouts.patching.operations import stored_state
from clussvc.rollouts.patching.operations.state import Arguments, PatchState, Turn


@dataclass(frozen=True, kw_only=True)
class NodeState:
    """The result of ``Patch.node_state``; see ``PatchNodeState``."""

    at_ms: int
    failed_ms: int
    may_fail_back: tuple[str, ...]
    paused: bool
    paused_by_patch: bool
    left_over: bool
    failover_groups: tuple[str, ...]
    instances: tuple[str, ...]
    online: tuple[str, ...]
    withheld: tuple[str, ...]
    owners: Mapping[str, str]
    problem: str
    batches: int = 1


class PatchRun:
    """A run during one step, which is the only writer of its state."""

    def __init__(self, run: Run) -> None:
        self.run = run
        self.arguments = from_json(Arguments, run.arguments)
        self.state = stored_state.decode(run.state, self._all_names)
        self.limits = self.state.limits

    @property
    def turn(self) -> Turn:
        """The work on the current node."""
        return self.state.turn

    @property
    def node(self) -> str:
        """The current node."""
        return self.state.turn.node

    def save(self, state: PatchState, change: Change | None = None) -> None:
        """Save the state and make the change: both or neither. Raises Failed if the change is refused."""
        if change is not None:
            self.run.change(change, **stored_state.encode(state, self.run.state))
        elif state != self.state:
            self.run.save(**stored_state.encode(state, self.run.state))
        self.state = state

    def save_turn(self, turn: Turn, change: Change | None = None) -> None:
        """Like :meth:`save`, for the current turn."""
        self.save(replace(self.state, turn=turn), change)

    def node_state(self, node: str = "", awaited: Sequence[str] = ()) -> NodeState:
        """Query a node, by default the current one, and whether it and the awaited groups have recovered."""
        return from_json(NodeState, self.run.call(api.patch.node_state(node or self.node, list(awaited))))

    def groups(self) -> dict[str, str]:
        """Query the names of the groups by id, in order of creation."""
        return {row["id"]: row["name"] for row in self.run.call(api.group.status())}

    def wanted_groups(self) -> set[str]:
        """Query the groups that should be online, whether or not they have an owner."""
        return {row["name"] for row in self.run.call(api.group.status()) if row["wanted"]}

    def progress(self, sentence: str) -> None:
        """Report what happens in the current turn."""
        self.run.progress(f"{self.node}: {sentence}")

    def announce_wait(self, limit_s: float, awaited: str) -> None:
        """Report a wait and its limit. ``awaited`` begins with "for" or "until"."""
        self.progress(f"Waiting up to {units.exact(int(limit_s), 's')} {awaited}...")

    def _all_names(self) -> list[str]:
        return [row["name"] for row in waits.all_rows(self.run)]


def among(names: Sequence[str], *lists: Sequence[str]) -> tuple[str, ...]:
    """Return the names that are in any of the lists, in their order."""
    members = set[str]().union(*lists)
    return tuple(name for name in names if name in members)


def without(names: Sequence[str], *lists: Sequence[str]) -> tuple[str, ...]:
    """Return the names that are in none of the lists, in their order."""
    members = set[str]().union(*lists)
    return tuple(name for name in names if name not in members)
