"""The first page of everything that shows a cluster: who runs what, who could, and what is wrong, in one sentence."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass
from enum import Enum, unique

from clussvc.global_update.eligibility import not_possible
from clussvc.groups.readiness import unready
from clussvc.groups.standing import GroupStanding, group_standing
from clussvc.model.config import Config, Group
from clussvc.model.holds import all_in_words
from clussvc.model.ids import NodeId
from clussvc.model.states import GroupState, ResourceState
from clussvc.resources.aggregate import group_state


@unique
class Place(Enum):
    """What a node is to a group that it does not have."""

    READY = "ready"
    NOT_READY = "not ready"
    """It said that it could not run something of it."""
    NOT_ALLOWED = "not allowed"
    AWAY = "-"
    """It takes nothing now: it is down, paused or stopping."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Line:
    """A group, with a word for each node in the order of their numbers: its state where it is, else a Place."""

    group: str
    state: str
    troubled: bool
    """Something of it is to be online, and is not."""
    places: tuple[str, ...]
    because: str
    """What failed, or why it is where it is."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Overview:
    """The page. Troubled groups come first."""

    sentence: str
    nodes: tuple[str, ...]
    node_states: tuple[str, ...]
    lines: tuple[Line, ...]
    groups: int
    """How many there are; ``lines`` may be fewer."""


def overview(config: Config, *, lines_max: int, matching: str = "") -> Overview:
    """As the configuration has it; lines for the groups whose names contain ``matching``."""
    nodes = [config.nodes[key] for key in sorted(config.nodes)]
    all_groups = [each for each in config.groups.values() if each.instance_of is None]
    stands = [(group, group_standing(config, group)) for group in all_groups]
    ranked = sorted(stands, key=lambda each: (not _troubled(each[1]), each[0].name.casefold()))
    shown = [each for each in ranked if matching.casefold() in each[0].name.casefold()]
    return Overview(
        sentence=" ".join([_sentence(ranked), *_attention(ranked), *all_in_words(config)[:3]]),
        nodes=tuple(node.name for node in nodes),
        node_states=tuple(node.state.value for node in nodes),
        lines=tuple(_line(config, group, standing) for group, standing in shown[:lines_max]),
        groups=len(shown),
    )


def _troubled(stands: GroupStanding) -> bool:
    return any(each.persistent_state and each.state is not ResourceState.ONLINE for each in stands.resources)


def _sentence(ranked: list[tuple[Group, GroupStanding]]) -> str:
    wanted = [(group, stands) for group, stands in ranked if stands.wanted]
    troubled = [(group, stands) for group, stands in wanted if _troubled(stands)]
    if not wanted:
        return "No group is to be online."
    if not troubled:
        return "The only group is online." if len(wanted) == 1 else f"All {len(wanted)} groups are online."
    group, stands = troubled[0]
    why = _because(stands)
    others = f"; {len(troubled) - 1} more" if len(troubled) > 1 else ""
    told = f"{group.name} is {stands.state.value}{f': {why}' if why else ''}"
    return f"{len(wanted) - len(troubled)} of {len(wanted)} groups are online. {told}{others}."


def _attention(ranked: list[tuple[Group, GroupStanding]]) -> Iterator[str]:
    """Name the groups in which a resource has a warning or a failed reload."""
    names = [group.name for group, stands in ranked if any(each.concerns for each in stands.resources)]
    if names:
        yield f"There are warnings in {', '.join(names[:3])}{f' and {len(names) - 3} more' if names[3:] else ''}."


def _because(stands: GroupStanding) -> str:
    """What failed, if anything has."""
    failed = next((each for each in stands.failed if each.detail), None)
    return (f"{failed.name}: {failed.detail}" if failed is not None else stands.because).rstrip(".")


def _line(config: Config, group: Group, stands: GroupStanding) -> Line:
    return Line(
        group=group.name,
        state=stands.state.value,
        troubled=_troubled(stands),
        places=tuple(_places(config, group, stands)),
        because=_because(stands),
    )


def _places(config: Config, group: Group, stands: GroupStanding) -> Iterator[str]:
    doubters = unready(config, config.resources_of(group.id))
    here: dict[NodeId | None, GroupState] = {
        each.owned: group_state(config.resources_of(each.id)) for each in config.instances_of(group.id)
    }
    if group.owned is not None:
        here[group.owned] = stands.state
    for key in sorted(config.nodes):
        node = config.nodes[key]
        if key in here:
            yield here[key].value
        elif not node.up or node.paused or node.stopping:
            yield Place.AWAY.value
        elif not_possible(config, group, key) is not None:
            yield Place.NOT_ALLOWED.value
        else:
            yield (Place.NOT_READY if key in doubters else Place.READY).value
