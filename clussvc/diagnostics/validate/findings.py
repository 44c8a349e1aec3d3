"""Validation of a running cluster (``cluster validate``): failures and warnings, each with a remedy."""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.diagnostics.resilience import sites, tolerates_failure
from clussvc.diagnostics.validate.site_findings import site_warnings
from clussvc.membership.connectivity import interface_states
from clussvc.membership.fence_levels import disabled_devices, fence_levels, order_questions
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.resources.failures import naming_node
from clussvc.model.service_log.lines import format_duration, stamp
from clussvc.model.settings import Timing
from clussvc.model.states import InterfaceState
from clussvc.model.suggestions import command
from clussvc.resources.alternatives import is_subnet_missing

PASS, WARNING, FAIL = "pass", "warning", "fail"
FREE_MB_MIN: Final = 500
CLOCK_MS_MAX: Final = 1_000
CERTIFICATE_MS_MIN: Final = 60 * 86_400_000

Answers = Mapping[str, Mapping[str, Any]]
"""Replies by node name; see :mod:`clussvc.service.queries.node_query`."""


@dataclass(frozen=True, slots=True)
class Finding:
    """One line of a validation report."""

    level: str
    area: str
    text: str
    remedy: str = ""


def group_findings(answers: Answers, subnet_remedies: Mapping[str, str] | None = None) -> Iterator[Finding]:
    """Report whether every resource can run on each of its possible owners.

    ``subnet_remedies`` replace the usual remedy for these addresses on a node that lacks their subnet.
    """
    fingerprints: dict[str, dict[str, list[str]]] = {}
    for node, answer in answers.items():
        if "silent" in answer:
            yield Finding(
                WARNING, "groups", f"{node} was not checked: {answer['silent']}.", "Validate again when it answers."
            )
            continue
        for name, problems in answer["problems"].items():
            remedy = (
                "Fix that, or remove the node from the possible owners:"
                f" {command('resource', 'remove-owner', name)} {node}"
            )
            if subnet_remedies and any(map(is_subnet_missing, problems)):
                remedy = subnet_remedies.get(name, remedy)
            reason = naming_node("; ".join(problems), node).rstrip(".")
            yield Finding(FAIL, "groups", f"{name} cannot run on {node}: {reason}.", remedy)
        for name, text in answer.get("unsafe", {}).items():
            yield Finding(WARNING, "groups", f"{name} on {node}: {text}.")
        if late := answer.get("unchecked"):
            text = f"{node} ran out of time for the configuration checkers of {', '.join(late[:10])}."
            yield Finding(WARNING, "groups", text, "Validate their groups one at a time.")
        if paths := answer.get("unexamined"):
            text = f"{node} did not examine {', '.join(paths)}, which it gets only with the group."
            yield Finding(PASS, "groups", text if answer["problems"] else f"{text} It passed the other checks.")
        elif not answer["problems"] and not answer.get("unsafe"):
            yield Finding(PASS, "groups", f"{node} passed all checks.")
        for name, value in answer["fingerprints"].items():
            fingerprints.setdefault(name, {}).setdefault(value, []).append(node)
    for name, kinds in fingerprints.items():
        if len(kinds) > 1:
            sides = " and ".join(", ".join(nodes) for nodes in kinds.values())
            remedy = "Give all nodes the same script, container image or server version."
            yield Finding(WARNING, "groups", f"{name} differs between {sides}.", remedy)


def worst_first(found: Iterable[Finding]) -> list[Finding]:
    """Sort findings by severity, and cut the list to the size of a report."""
    return sorted(found, key=lambda each: (each.level == PASS, each.level, each.area))[:2_000]


def machine_findings(node: str, facts: Mapping[str, Any], timing: Timing) -> Iterator[Finding]:
    """Report a machine's release, clock and disk."""
    yield Finding(PASS, "inventory", f"{node}: clussvc {facts['version']}, {facts['machine']}.")
    if abs(facts["ahead_ms"]) > CLOCK_MS_MAX:
        text = (
            f"The clock of {node} is off by {format_duration(abs(facts['ahead_ms']))}, which affects the times of "
            "events."
        )
        yield Finding(WARNING, "system", text, "Synchronize all nodes with a time server (NTP).")
    if facts["free_mb"] < FREE_MB_MIN:
        yield Finding(
            WARNING, "storage", f"{node} has only {facts['free_mb']} MB free in its data directory.", "Free disk space."
        )
    slow = facts["sync_ms"] > timing.raft_election_ms / 3
    remedy = "Put its data directory on a faster disk: a failover waits for several syncs." if slow else ""
    yield Finding(WARNING if slow else PASS, "storage", f"{node} syncs a write in {facts['sync_ms']} ms.", remedy)


def reservation_findings(answers: Answers) -> Iterator[Finding]:
    """Report SCSI persistent reservation support for each disk that a node sees."""
    disks = {node: facts.get("disks", {}) for node, facts in answers.items()}
    for disk in sorted(
        {disk for support in disks.values() for disk, supported in support.items() if supported is not None}
    ):
        if without := ", ".join(node for node, support in disks.items() if support.get(disk) is False):
            text = (
                f"{disk} offers no persistent reservations to {without}, so it cannot block writes of a former owner."
            )
            yield Finding(WARNING, "storage", text, "Use a whole disk that supports them, or set FencingRequired=1.")
        else:
            yield Finding(PASS, "storage", f"{disk} has persistent reservations.")


def with_unreached(config: Config, answers: Answers, found: list[Finding]) -> list[Finding]:
    """Replace the passed network checks with a failure if a node that is up could not be queried.

    A query needs large packets, so a wrong MTU prevents the measurement that would show it.
    """
    failed = {name for name, answer in answers.items() if answer.get("no_reply")}
    nodes = [node for node in config.nodes.values() if node.up and node.name in failed]
    if not nodes:
        return found
    names = ", ".join(node.name for node in nodes)
    address = nodes[0].addresses[0]
    failure = Finding(
        FAIL,
        "networks",
        f"Heartbeats from {names} arrive, but queries fail. Large packets may be lost, or TCP may be blocked.",
        f"Give all interfaces and switches the same MTU, and allow TCP port {nodes[0].port}. "
        f"To test an MTU of 1500: ping -M do -s {1452 if ':' in address else 1472} {address}",
    )
    return [failure, *(finding for finding in found if (finding.level, finding.area) != (PASS, "networks"))]


def node_findings(config: Config, answers: Answers) -> Iterator[Finding]:
    """Report on each node, and on differences between nodes."""
    reachable = {node: answer for node, answer in answers.items() if "silent" not in answer}
    for node in (
        each.name for each in config.nodes.values() if each.up and each.name in answers.keys() - reachable.keys()
    ):
        yield Finding(FAIL, "system", f"{node}: {answers[node]['silent']}.", f"cluster explain {node}")
    for node, facts in reachable.items():
        yield from machine_findings(node, facts, config.timing)
        for each in facts["shortcomings"]:
            text, _, remedy = each.partition("; ")
            yield Finding(WARNING, "system", f"{node}: {text}.", remedy)
        for each in facts.get("lost_paths", ()):
            text = f"{node}: {each.partition('; ')[0]}."
            yield Finding(WARNING, "storage", text, "Check its storage connections with: multipath -ll")
        for device, reason in facts["mute_devices"].items():
            yield Finding(FAIL, "fencing", f"{node} cannot use {device}: {reason}", f"cluster fence get {device}")
    yield from reservation_findings(reachable)
    yield from disabled_device_findings(config)
    for text, remedy in order_questions(config):
        yield Finding(WARNING, "fencing", text, remedy)
    fenced = {config.node_name(each.node) for each in config.fence_devices.values()}
    if unfenced := [node for node, facts in reachable.items() if not facts["self_fence"] and node not in fenced]:
        text = f"No fencing is configured for {', '.join(unfenced)}, so a resource that fails to stop cannot be fenced."
        yield Finding(
            WARNING, "fencing", text, "Set self_fence in the node configuration file, or create a fence device."
        )
    if len({facts["version"] for facts in reachable.values()}) > 1 or config.level < LEVEL_MAX:
        yield Finding(
            WARNING, "system", "A rolling upgrade is incomplete.", "Upgrade all nodes, then run: cluster upgrade finish"
        )


def disabled_device_findings(config: Config) -> Iterator[Finding]:
    """Report disabled fence devices. They are a failure if they would block a failover."""
    for node in config.nodes.values():
        for device in disabled_devices(config, node.id):
            level, text = WARNING, f"Fence device {device.name} is disabled, so {node.name} cannot be fenced"
            if fence_levels(config, node.id):
                text += f" by the devices with Order={device.order}"
            elif config.fencing_required:
                level, text = FAIL, f"{text}, and with FencingRequired=1 its groups cannot fail over"
            yield Finding(level, "fencing", f"{text}.", f"cluster fence set {shlex.quote(device.name)} Enabled=1")


def configuration_findings(
    config: Config, certificates: Mapping[str, str], now_ms: int, checked: Config | None = None
) -> Iterator[Finding]:
    """Report what the configuration shows. ``checked`` has the results of readiness checks made just now."""
    for network in (each for each in config.all_networks if each.role):
        states = interface_states(config, network)
        if bad := [
            f"{config.node_name(node)} ({one.value})" for node, one in states.items() if _bad(config, node, one)
        ]:
            yield Finding(
                FAIL, "networks", f"{network.name} does not work on {', '.join(bad)}.", "Check cables and firewalls."
            )
        else:
            yield Finding(PASS, "networks", f"{network.name} works on all nodes that are up.")
    remedies = {
        "node": "Start any node that is down, or add a node, a witness or possible owners.",
        "network": "Add a second network, or give this one redundant interfaces and switches.",
        "site": "Spread the voters evenly, with a witness at a third site.",
    }
    for kind in ("node", "network", *(["site"] if sites(config) else [])):
        outlook = tolerates_failure(config, kind, now_ms=now_ms, checked=checked)
        if outlook.safe:
            yield Finding(PASS, "configuration", f"The cluster tolerates the failure of any one {kind}.")
        for each in outlook.because[:10]:
            remedy = "Fix that on the target node." if " would move to " in each else remedies[kind]
            if "SiteFailover is manual" in each:
                remedy = "Keep that command at hand, or set SiteFailover=automatic."
            yield Finding(WARNING, "configuration", each, remedy)
    yield from (Finding(WARNING, "configuration", text, remedy) for text, remedy in site_warnings(config))
    for holder, end in certificates.items():
        soon = end < stamp(now_ms + CERTIFICATE_MS_MIN)
        remedy = "Automatic renewal has failed; see the service log of that node." if soon else ""
        subject = "The CA certificate" if holder == "authority" else f"The certificate of {holder}"
        yield Finding(WARNING if soon else PASS, "certificates", f"{subject} expires on {end}.", remedy)


def _bad(config: Config, node: Any, state: InterfaceState) -> bool:
    return config.nodes[node].up and state is not InterfaceState.UP
