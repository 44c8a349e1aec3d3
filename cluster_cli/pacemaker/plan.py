"""What is to be made of a configuration of Pacemaker: for the cluster as changes, for people as lines."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from clussvc.model.secrets import MASK, looks_secret, masked_text
from cluster_cli.pacemaker.cib import INFINITY, added


@dataclass(slots=True, kw_only=True, eq=False)
class Part:
    """One resource."""

    name: str
    type: str
    private: dict[str, str]
    common: dict[str, str] = field(default_factory=dict)
    needs: list[Part] = field(default_factory=list)
    stickiness: int = 0

    def rests_on(self, other: Part) -> bool:
        """Whether it is that one, or needs it by way of whatever others."""
        seen, waiting = set(), [self]
        while waiting:
            seen.add(part := waiting.pop())
            waiting += [each for each in part.needs if each not in seen]
        return other in seen


@dataclass(slots=True, kw_only=True, eq=False)
class Home:
    """One group, with its resources in their order."""

    name: str
    parts: list[Part]
    instances: int | None = None
    """On how many nodes it runs at once; 0: on all. None: it is an ordinary group."""
    scores: dict[str, int] = field(default_factory=dict)
    """How much it wants each node."""
    classes: list[str] = field(default_factory=list)
    """It keeps away from other groups of these."""

    def want(self, node: str, score: int) -> None:
        """Besides what it wants already."""
        self.scores[node] = added(self.scores.get(node, 0), score)

    @property
    def preferred(self) -> list[str]:
        """Best first."""
        return sorted((node for node, score in self.scores.items() if score > 0), key=lambda node: -self.scores[node])

    @property
    def banned(self) -> list[str]:
        """Where it must not run."""
        return [node for node, score in self.scores.items() if score == -INFINITY]

    @property
    def common(self) -> dict[str, str]:
        """Its properties. Pacemaker moves a group to a node that it wants more than it sticks to the present one."""
        found: dict[str, str] = {}
        if self.instances is not None:
            found |= {"GroupType": "parallel", "MaxInstances": str(self.instances)}
        best, second, *_ = (*(self.scores[node] for node in self.preferred), 0, 0)
        if self.preferred and best - second > sum(part.stickiness for part in self.parts):
            found["AutoFailbackType"] = "1"
        if self.classes:
            found["AntiAffinityClassNames"] = ",".join(self.classes)
        return found


@dataclass(frozen=True, slots=True, kw_only=True)
class Stonith:
    """A fence device of Pacemaker, which may serve several nodes."""

    name: str
    agent: str
    parameters: dict[str, str]


@dataclass(slots=True, kw_only=True)
class Plan:
    """What it means here, and sentences on what it does not."""

    homes: list[Home] = field(default_factory=list)
    spans: dict[str, list[Part]] = field(default_factory=dict)
    """What each name of Pacemaker's has become: of a group all its resources, in their order."""
    leaders: dict[str, Part] = field(default_factory=dict)
    """What the promoted role of a clone has become."""
    fences: set[str] = field(default_factory=set)
    """Names of fence devices, which have no place of their own here."""
    stonith: dict[str, Stonith] = field(default_factory=dict)
    fence_notes: list[str] = field(default_factory=list)
    fence_commands: list[str] = field(default_factory=list)
    """Commands that set up the same fencing; the administrator runs them."""
    left_out: list[str] = field(default_factory=list)

    def home_of(self, part: Part) -> Home:
        """At present."""
        return next(home for home in self.homes if part in home.parts)

    def changes(self) -> Iterator[Sequence[Any]]:
        """What to ask the cluster for; everything is made offline. Copies stand before their Leadership."""
        for home in sorted(self.homes, key=lambda each: each.instances is None):
            yield "Group", "create", home.name, None
            if home.common:
                yield "Group", "set_properties", home.name, _assigned(home.common), []
            for part in home.parts:
                said = (_assigned(part.common), _assigned(part.private))
                yield "Resource", "create", part.name, part.type, home.name, False, *said
            for part in home.parts:
                yield from (("Resource", "add_dependency", part.name, each.name) for each in part.needs)
                yield from (("Resource", "remove_owner", part.name, node) for node in home.banned)
            if home.preferred:
                yield "Group", "set_owners", home.name, home.preferred

    def lines(self) -> Iterator[str]:
        """What would be made, for people."""
        for home in self.homes:
            places = (("preferably on", home.preferred), ("never on", home.banned))
            said = [f"{how} {' '.join(nodes)}" for how, nodes in places if nodes]
            yield ", ".join([f"Group {home.name}", *said, *filter(None, [_shown(home.common)])])
            for part in home.parts:
                needs = f" (after {', '.join(each.name for each in part.needs)})" if part.needs else ""
                yield f"  {part.name}: {part.type} {_shown(part.private | part.common)}{needs}"
        if self.left_out:
            yield from ("", "Not translated:", *(f"  {sentence}" for sentence in self.left_out))

    def fencing_lines(self) -> Iterator[str]:
        """What the fencing of the configuration means here, for people."""
        yield from ("", "Fencing:", *(f"  {line}" for line in self.fence_notes))
        if self.fence_commands:
            yield "  The import does not set up fencing. Run this once Pacemaker is stopped (replace any SECRET):"
            yield from (f"    {command}" for command in self.fence_commands)

    def data(self) -> dict[str, Any]:
        """The same for programs."""
        groups = [
            {
                "name": home.name,
                "common": home.common,
                "preferred_owners": home.preferred,
                "never_on": home.banned,
                "resources": [*map(_plain, home.parts)],
            }
            for home in self.homes
        ]
        fencing = {"note": " ".join(self.fence_notes), "commands": self.fence_commands}
        return {"groups": groups, "not_translated": self.left_out, "fencing": fencing}


def _plain(part: Part) -> dict[str, Any]:
    needs = [each.name for each in part.needs]
    return {
        "name": part.name,
        "type": part.type,
        "private": _without_secrets(part.private),
        "common": part.common,
        "needs": needs,
    }


def _without_secrets(values: dict[str, str]) -> dict[str, str]:
    return {
        name: MASK if looks_secret(name, text) else masked_text(text, is_value=True) for name, text in values.items()
    }


def _shown(values: dict[str, str]) -> str:
    return " ".join(f"{name}={text}" for name, text in _without_secrets(values).items())


def _assigned(values: dict[str, str]) -> list[dict[str, Any]]:
    """Properties as the service takes them."""
    return [
        {"name": name, "text": text, "parts": text.split(",") if name == "AntiAffinityClassNames" else [text]}
        | {"format": None}
        for name, text in values.items()
    ]
