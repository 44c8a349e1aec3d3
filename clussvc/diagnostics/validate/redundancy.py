"""Validation of what a failover depends on: fencing, the quorum device, networks, sites and spare nodes."""

from __future__ import annotations

import shlex
from collections.abc import Iterator

from clussvc.diagnostics.resilience import consequences, losses_of
from clussvc.diagnostics.rules.link_problems import indispensable_nodes
from clussvc.diagnostics.rules.node_problems import interface_problems
from clussvc.diagnostics.snapshot import Answers, Probes, Snapshot
from clussvc.diagnostics.validate.fencing_advice import RESUME_ADVICE
from clussvc.diagnostics.validate.rows import cut_to
from clussvc.model.config import Config
from clussvc.model.problems import Level, Problem, Subject
from clussvc.model.settings import Timing
from clussvc.model.sites import nodes_in_site, site_names, site_of
from clussvc.model.suggestions import advice
from clussvc.quorum.witness import LEASE_SHARE, SILENT_HEARTBEATS
from clussvc.state.nodes.fence_levels import disabled_devices, fence_levels, order_questions

CONSEQUENCES_MAX = 10


def fencing_findings(config: Config, answers: Answers) -> Iterator[Problem]:
    """Report nodes that could not be fenced. ``answers`` are those to the query ``machine``."""
    reachable = {name: answer for name, answer in answers.items() if "silent" not in answer}
    for name, facts in reachable.items():
        for device, reason in facts["mute_devices"].items():
            subject, summary = Subject("fencing", "fence", device, node=name), f"{name} cannot use {device}"
            remedy = advice(f"Correct the device or the path to it, then run on {name}:", "fence test", device=device)
            yield subject.failure("fence-device-silent", summary, remedy, cause=reason)
    for node in config.nodes.values():
        for device in disabled_devices(config, node.id):
            level, text = Level.WARNING, f"Fence device {device.name} is disabled, so {node.name} cannot be fenced"
            if fence_levels(config, node.id):
                text += f" by the devices with Order={device.order}"
            elif config.fencing_required:
                level, text = Level.FAIL, f"{text}, and with FencingRequired=1 its groups cannot fail over"
            remedy = advice("", "fence set", device=device.name, settings="Enabled=1")
            yield Subject("fencing", "node", node.name).result(level, "fence-device-disabled", text, remedy)
    for text, remedy in order_questions(config):
        yield Subject("fencing", "cluster", config.name).warning("fence-order-shared", text, remedy)
    fenced = {config.node_name(device.node) for device in config.fence_devices.values()}
    if names := ", ".join(name for name, facts in reachable.items() if not facts["self_fence"] and name not in fenced):
        text = f"No fencing is configured for {names}, so a resource that fails to stop cannot be fenced"
        remedy = advice("Create a fence device, or run:", "self-fence enable")
        yield Subject("fencing", "node", names).warning("no-fencing", text, remedy)
    yield from _resume_findings(config, reachable)


def _resume_findings(config: Config, reachable: Answers) -> Iterator[Problem]:
    """Report the virtual machines whose groups can fail over while they are only paused."""
    exposed = [
        node.name
        for node in config.nodes.values()
        if reachable.get(node.name, {}).get("virtual")
        if not ((config.fencing_required or config.fencing_breaks_ties) and fence_levels(config, node.id))
    ]
    if exposed and len(config.nodes) > 1:
        names = ", ".join(exposed)
        text = f"If a hypervisor resumes {names} after a failover, groups run twice for a moment"
        yield Subject("fencing", "node", names).warning("resume-overlap", text, RESUME_ADVICE)


def quorum_findings(config: Config, probes: Probes) -> Iterator[Problem]:
    """Report who can use the quorum disk or witness, and how fast it is. Status reports the nodes that cannot."""
    device, cluster = config.quorum_device_description, Subject("quorum", "cluster", config.name)
    for name, trouble in probes.quorum_access.items():
        if trouble == "":
            yield Subject("quorum", "node", name).passed("quorum-device-usable", f"{name} can use {device}")
    if unknown := [name for name, trouble in probes.quorum_access.items() if trouble is None]:
        text = f"Access to {device} was not checked on {', '.join(unknown)}"
        if "://" in config.quorum.device and not config.quorum.device.startswith("iscsi:"):
            yield cluster.passed("not-checked", text)  # Only the owner can open a quorum of a third-party type.
        else:
            yield cluster.warning("not-checked", text, "Validate again when every node is up.")
    for name, reply in probes.witness_trials.items():
        if trouble := reply.get("trouble"):
            text = f"A trial decision failed on {name}"
            remedy = f"Let {name} write to the witness, and validate again."
            yield Subject("quorum", "node", name).warning("witness-trial-failed", text, remedy, cause=trouble)
    times_ms = {name: reply["response_ms"] for name, reply in probes.witness_trials.items() if "response_ms" in reply}
    if not times_ms:
        return
    slowest, allowed_ms = max(times_ms, key=times_ms.__getitem__), _decision_allowance_ms(config.timing)
    text = (
        f"The witness takes {times_ms[slowest]} ms for a decision of {slowest}, and the lease of "
        f"{config.timing.lease_ms} ms leaves {allowed_ms} ms"
    )
    if times_ms[slowest] <= allowed_ms:
        yield cluster.passed("witness-time", text)
    else:
        remedy = "Choose a closer witness, or a longer lease with 'cluster config set TimingProfile=PROFILE'."
        yield cluster.warning("witness-time", f"{text}, so the surviving node's groups would be interrupted", remedy)


def _decision_allowance_ms(timing: Timing) -> int:
    """Return how much of its lease is left when the preferred half of a tie queries the witness.

    The lease counts from this node's last acknowledged heartbeat, up to one interval before the silence begins.
    """
    used_ms = (SILENT_HEARTBEATS + 1) * timing.heartbeat_interval_ms
    return round(max(timing.lease_ms - used_ms, LEASE_SHARE * timing.lease_ms))


def network_findings(config: Config, answers: Answers) -> Iterator[Problem]:
    """Report the networks that work, and the nodes that are up but could not be queried.

    A query needs large packets, so a wrong MTU prevents the measurement that would show it.
    """
    for network in config.all_networks:
        if network.role and not any(interface_problems(config, network)):
            text = f"{network.name} works on all nodes that are up"
            yield Subject("networks", "network", network.name).passed("network-works", text)
    if nodes := [node for node in config.nodes.values() if node.up and answers.get(node.name, {}).get("no_reply")]:
        names, address = ", ".join(node.name for node in nodes), nodes[0].addresses[0]
        yield Subject("networks", "node", names).failure(
            "query-failed",
            f"Heartbeats from {names} arrive, but queries fail",
            f"Give all interfaces and switches the same MTU, and allow TCP port {nodes[0].port}. "
            f"To test an MTU of 1500: ping -M do -s {1452 if ':' in address else 1472} {address}",
            cause="large packets may be lost, or TCP may be blocked",
        )


def failure_findings(snapshot: Snapshot) -> Iterator[Problem]:
    """Report what the failure of any one node, network or site would do."""
    config, checked = snapshot.probes.stored or snapshot.config, snapshot.probes.checked
    for kind in ("node", "network", "site"):
        losses = losses_of(config, kind)
        problems = [problem for loss in losses for problem in consequences(config, loss, snapshot.now_ms, checked)]
        yield from cut_to(problems, CONSEQUENCES_MAX + 1, "Fix the listed ones, and validate again.")
        if losses and not problems:
            text = f"The cluster tolerates the failure of any one {kind}"
            yield Subject("configuration", "cluster", config.name).passed("failure-tolerated", text)
    for node, text in indispensable_nodes(config, snapshot.view).items():
        subject = Subject("configuration", "node", config.node_name(node))
        yield subject.warning("node-indispensable", text, "Repair the links.")


def site_findings(config: Config) -> Iterator[Problem]:
    """Report sites and non-voting nodes that do not have the intended effect."""
    cluster = Subject("configuration", "cluster", config.name)
    if site_names(config) and (without := [node.name for node in config.nodes.values() if not site_of(node)]):
        text = f"These nodes have no site, although others have one: {', '.join(without)}"
        yield cluster.warning("site-missing", text, f"cluster node set {without[0]} Site=SITE")
    if site := config.preferred_site:
        nodes = [config.nodes[node] for node in nodes_in_site(config, site)]
        if not nodes:
            text = f"No node is in the cluster's preferred site {site}"
            yield cluster.warning("site-empty", text, "cluster config set PreferredSite=SITE")
        elif not any(node.weight for node in nodes):
            text = f"The preferred site {site} has only non-voting nodes, so it cannot win a tie"
            remedy = advice("", "node set", node=min(node.name for node in nodes), settings="NodeWeight=1")
            yield cluster.warning("site-without-votes", text, remedy)
    for group in config.groups.values():
        if group.instance_of is None and group.preferred_site and not nodes_in_site(config, group.preferred_site):
            text = f"No node is in site {group.preferred_site}, which {group.name} prefers"
            remedy = f"cluster group set {shlex.quote(group.name)} PreferredSite=SITE"
            yield Subject("configuration", "group", group.name, group.name).warning("site-empty", text, remedy)
    if voting := [node.name for node in config.nodes.values() if node.voter and not node.weight]:
        text = f"These nodes have NodeWeight=0, but the quorum still needs their votes: {', '.join(voting)}"
        yield cluster.warning("vote-still-needed", text, "Start the other nodes, or set NodeWeight=1.")
