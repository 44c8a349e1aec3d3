"""Validation of a running cluster: what is wrong or weak, each with its remedy."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.groups.resilience import any_may_fail, sites
from clussvc.membership.connectivity import interface_states
from clussvc.model.config import Config
from clussvc.model.holds import all_in_words
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.log_lines import lasting, stamp
from clussvc.model.settings import Timing
from clussvc.model.states import InterfaceState

PASS, WARNING, FAIL = "pass", "warning", "fail"
FREE_MB_MIN: Final = 500
CLOCK_MS_MAX: Final = 1_000
CERTIFICATE_MS_MIN: Final = 60 * 86_400_000

Answers = Mapping[str, Mapping[str, Any]]
"""By the names of the nodes; see :mod:`clussvc.service.inquiries`."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One line of a report."""

    level: str
    area: str
    text: str
    remedy: str = ""


def of_groups(answers: Answers) -> Iterator[Finding]:
    """Every resource on every possible owner."""
    prints: dict[str, dict[str, list[str]]] = {}
    for node, answer in answers.items():
        if "silent" in answer:
            yield Finding(WARNING, "groups", f"{node} was not checked: {answer['silent']}.", "Check when it is up.")
            continue
        for name, problems in answer["problems"].items():
            remedy = f'Mend that, or keep it away: cluster res "{name}" /removeowner:{node}'
            yield Finding(FAIL, "groups", f"{name} cannot run on {node}: {'; '.join(problems).rstrip('.')}.", remedy)
        if late := answer.get("unchecked"):
            text = f"{node} had no time to run the configuration checkers of {', '.join(late[:10])}."
            yield Finding(WARNING, "groups", text, "Validate their groups one at a time.")
        if not answer["problems"]:
            yield Finding(PASS, "groups", f"{node} lacks nothing.")
        for name, value in answer["fingerprints"].items():
            prints.setdefault(name, {}).setdefault(value, []).append(node)
    for name, kinds in prints.items():
        if len(kinds) > 1:
            sides = " than on ".join(", ".join(nodes) for nodes in kinds.values())
            remedy = "Give all nodes the same script or container image."
            yield Finding(WARNING, "groups", f"{name} is another one on {sides}.", remedy)


def worst_first(found: Iterable[Finding]) -> list[Finding]:
    """As many as a report has."""
    return sorted(found, key=lambda each: (each.level == PASS, each.level, each.area))[:2_000]


def of_machine(node: str, said: Mapping[str, Any], timing: Timing) -> Iterator[Finding]:
    """What it is, its clock and its disk."""
    yield Finding(PASS, "inventory", f"{node}: clussvc {said['version']}, {said['machine']}.")
    if abs(said["ahead_ms"]) > CLOCK_MS_MAX:
        text = f"The clock of {node} is off by {lasting(abs(said['ahead_ms']))}, and so are the times of events."
        yield Finding(WARNING, "system", text, "Let all nodes ask a time server.")
    if said["free_mb"] < FREE_MB_MIN:
        yield Finding(WARNING, "storage", f"{node} has {said['free_mb']} MB left for its log.", "Make room.")
    slow = said["sync_ms"] > timing.raft_election_ms / 3
    remedy = "Give its data folder a quicker disk, or choose a slower timing profile." if slow else ""
    yield Finding(WARNING if slow else PASS, "storage", f"{node} syncs a write in {said['sync_ms']} ms.", remedy)


def of_reservations(answers: Answers) -> Iterator[Finding]:
    """Of each device that some of them see."""
    disks = {node: said.get("disks", {}) for node, said in answers.items()}
    for disk in sorted({disk for seen in disks.values() for disk, tells in seen.items() if tells is not None}):
        if without := ", ".join(node for node, seen in disks.items() if seen.get(disk) is False):
            text = f"{disk} shows no persistent reservations to {without}: it would not refuse a former owner."
            yield Finding(WARNING, "storage", text, "Use a whole disk that has them, or set FencingRequired=1.")
        else:
            yield Finding(PASS, "storage", f"{disk} has persistent reservations.")


def of_machines(config: Config, answers: Answers) -> Iterator[Finding]:
    """Each by itself, and beside each other."""
    heard = {node: answer for node, answer in answers.items() if "silent" not in answer}
    for node in answers.keys() - heard.keys():
        yield Finding(FAIL, "system", f"{node}: {answers[node]['silent']}.", f"cluster explain {node}")
    for node, said in heard.items():
        yield from of_machine(node, said, config.timing)
        for each in said["shortcomings"]:
            text, _, remedy = each.partition("; ")
            yield Finding(WARNING, "system", f"{node}: {text}.", remedy)
        for device, why in said["mute_devices"].items():
            yield Finding(FAIL, "fencing", f"{node} cannot use {device}: {why}", f"cluster fence {device} /priv")
    yield from of_reservations(heard)
    fenced = {config.node_name(each.node) for each in config.fence_devices.values()}
    if bare := [node for node, said in heard.items() if not said["self_fence"] and node not in fenced]:
        text = f"Nothing can end {', '.join(bare)} when a resource there does not stop."
        yield Finding(WARNING, "fencing", text, "Set self_fence in the node file, or create a fence device.")
    if len({said["version"] for said in heard.values()}) > 1 or config.level < LEVEL_MAX:
        yield Finding(WARNING, "system", "An update is not finished.", "Update all nodes, then: cluster /upgrade")


def of_configuration(config: Config, certificates: Mapping[str, str], now_ms: int) -> Iterator[Finding]:
    """What can be told without asking anybody."""
    for network in (each for each in config.all_networks if each.role):
        states = interface_states(config, network)
        if bad := [
            f"{config.node_name(node)} ({one.value})" for node, one in states.items() if _bad(config, node, one)
        ]:
            yield Finding(FAIL, "networks", f"{network.name} fails {', '.join(bad)}.", "Look at cables and firewalls.")
        else:
            yield Finding(PASS, "networks", f"{network.name} works on all nodes that are up.")
    remedies = {
        "node": "Add a node, a witness or possible owners.",
        "network": "Give the nodes a second network, or two cards and switches for this one.",
        "site": "Spread the voters evenly, with a witness at a third site.",
    }
    for kind in ("node", "network", *(["site"] if sites(config) else [])):
        outlook = any_may_fail(config, kind, now_ms=now_ms)
        if outlook.safe:
            yield Finding(PASS, "configuration", f"Any one {kind} may fail.")
        yield from (Finding(WARNING, "configuration", each, remedies[kind]) for each in outlook.because[:10])
    for node in (each.name for each in config.nodes.values() if each.paused):
        yield Finding(WARNING, "configuration", f"{node} is paused.", f"cluster node {node} /resume")
    for name in (each.name for each in config.resources.values() if each.maintenance):
        yield Finding(WARNING, "configuration", f"Failures of {name} are ignored.", f'cluster res "{name}" /maint:off')
    yield from (Finding(WARNING, "configuration", each, "/hold:off ends that.") for each in all_in_words(config))
    for whose, end in certificates.items():
        soon = end < stamp(now_ms + CERTIFICATE_MS_MIN)
        remedy = "It should have renewed itself; the log of that node says why not." if soon else ""
        yield Finding(WARNING if soon else PASS, "certificates", f"The certificate of {whose} ends on {end}.", remedy)


def _bad(config: Config, node: Any, state: InterfaceState) -> bool:
    return config.nodes[node].up and state is not InterfaceState.UP
