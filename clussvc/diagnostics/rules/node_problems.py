"""Problems of the cluster, its nodes and its networks."""

from __future__ import annotations

from collections.abc import Iterator
from functools import partial

from clussvc.diagnostics.observed import is_current, silent_since_ms, unreachable_nodes, was_stopped
from clussvc.diagnostics.rules.disk_problems import waits_for_disks
from clussvc.diagnostics.rules.link_problems import is_excluded, link_obstacle, running_outside
from clussvc.diagnostics.rules.monitor_problems import lacks_monitor
from clussvc.diagnostics.rules.patching import patch_advice, paused_advice
from clussvc.diagnostics.rules.subjects import of_cluster, of_node
from clussvc.diagnostics.rules.two_nodes import lost_peer, survivor_advice, tie_cause
from clussvc.diagnostics.snapshot import Snapshot
from clussvc.groups.autonomy.observation import describe_running
from clussvc.model.config import Config
from clussvc.model.facts.nodes.devices import CredentialRejected
from clussvc.model.facts.nodes.health import Unhealthy
from clussvc.model.facts.nodes.phases import StartedReadOnly
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.outages.maintenance_mode import maintenance_target
from clussvc.model.problems import Health, Level, Problem
from clussvc.model.security.secrets import masked_text
from clussvc.model.service_log.lines import format_duration, format_time
from clussvc.model.states import InterfaceState
from clussvc.model.suggestions import advice
from clussvc.model.user_input.phrases import joined
from clussvc.model.voting.witness_url import is_store_url
from clussvc.quorum.membership.links.working_set import PROBATION_MS_MAX
from clussvc.quorum.repair_advice import lost_disk_advice, read_only_advice
from clussvc.state.nodes.connectivity import failure_reason, interface_states, no_problems_reported


def quorum_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report that the answering node is not a member with quorum, or is about to lose quorum."""
    config, view = snapshot.config, snapshot.view
    peer = lost_peer(config, view)
    if is_current(view) and view.tie and peer is not None:
        yield of_cluster(config)(
            node=config.node_name(view.node),
            since_ms=silent_since_ms(view, peer.id, snapshot.now_ms),
            code="quorum-tie",
            summary=f"{config.node_name(view.node)} keeps its groups running, but can change nothing",
            cause=masked_text(tie_cause(view)),
            next_step=survivor_advice(config, view, peer),
        )
    if is_current(view):
        yield from _expiring_quorum(snapshot)
    elif view.read_only_switch:
        yield _read_only(snapshot)
    elif view.holds_quorum and (expiring := list(_expiring_quorum(snapshot))):
        yield from expiring
    else:
        yield _not_current(snapshot)


def unit_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report that the service of the answering node was not started by its systemd unit."""
    if snapshot.view.outside_unit:
        name = snapshot.config.node_name(snapshot.view.node)
        yield of_node(name)(
            code="service-outside-unit",
            summary=f"the service of {name} runs outside its systemd unit",
            cause="nothing restarts it after a failure, or moves its groups at a shutdown",
            next_step=f"When its groups can move or stop, run on {name}: cluster node stop {name} --wait --force && "
            "systemctl start clussvc",
        )


def installation_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report that the files from which the service of the answering node runs were replaced or deleted."""
    if snapshot.view.changed_file:
        name = snapshot.config.node_name(snapshot.view.node)
        yield of_node(name)(
            code="installed-files-changed",
            summary=f"the installed files of {name} have changed under its running service",
            cause=f"{snapshot.view.changed_file} was replaced or deleted, so the service and its resource monitors may "
            "fail when they load more code",
            next_step="Install each release in a directory of its own. When the node's groups can move or stop, "
            f"run on {name}: systemctl restart clussvc",
        )


def _read_only(snapshot: Snapshot) -> Problem:
    name = snapshot.config.node_name(snapshot.view.node)
    return of_cluster(snapshot.config)(
        node=name,
        code="no-quorum",
        health=Health.FAILED,
        summary=f"{name} is read-only and runs no groups",
        cause=StartedReadOnly(option=snapshot.view.read_only_switch),
        next_step=read_only_advice(name, snapshot.view.read_only_switch),
    )


def _not_current(snapshot: Snapshot) -> Problem:
    config, view = snapshot.config, snapshot.view
    links, repair = link_obstacle(config, view, view.node) or ("", "")
    name = config.node_name(view.node)
    since_ms = 0 if view.outage_ms is None else snapshot.now_ms - view.outage_ms
    problem = partial(of_cluster(config), node=name, since_ms=since_ms)
    repair = repair and f"{repair} {name} then rejoins by itself."
    if view.holds_quorum:
        return problem(
            code="not-a-member",
            health=Health.UNKNOWN,
            summary=f"{name} is not a member of the cluster at present",
            cause=links or masked_text(view.note) or f"it {view.phase.activity}",
            next_step=repair or "Wait until it has joined, or check on another node.",
        )
    limit_ms = config.timing.lease_ms
    silent = [key for key, peer in view.peers.items() if peer.silent_ms is None or peer.silent_ms > limit_ms]
    silent = [key for key in silent if not links or not (key in view.running or view.peers[key].tcp_only)]
    missing = [config.nodes[key] for key in sorted(silent) if key in config.nodes]
    device = view.disk_problem or view.witness_problem
    peer = lost_peer(config, view)
    has_advice = peer is not None and (bool(view.tie) or not was_stopped(peer))
    step = survivor_advice(config, view, peer) if has_advice and peer else _restore_quorum(missing)
    tie = view.witness_tie
    step = tie.remedy if tie else step
    hears_nobody = not links and view.running == {view.node} and not all(map(was_stopped, missing))
    if view.network_fault:
        own = f"Restore the address and link of {name}; 'ip address' shows them. It then rejoins by itself."
        step = f"{own} {step}" if has_advice or tie else own  # A direct link also goes down with the peer.
    elif repair and not view.tie:
        step = f"{repair} {step}" if missing or (tie and device) else repair
    elif view.disk_problem:
        step = f"Restore access to {config.quorum_device_description}. If no node can use it again, "
        step = masked_text(step) + lost_disk_advice(name)
    elif view.catching_up and not missing and not view.tie:
        step = "Wait until it has joined, or check on another node."
    elif hears_nobody and not view.tie:
        step = f"Otherwise, {step[0].lower()}{step[1:]}" if has_advice and not tie else step
        blocked = f"incoming traffic may be blocked on {name}: check its interfaces, cables and firewall"
        step = f"If another node is running, {blocked}. {step}"
    return problem(
        code="no-quorum",
        health=Health.FAILED,
        summary=f"{name} has no quorum and runs {describe_running(snapshot.config, view)}",
        cause="; ".join(
            [
                *([view.network_fault] if view.network_fault else []),
                tie.cause if tie else f"it has {view.votes_held} of {view.votes_needed} required votes",
                *([view.catching_up] if view.catching_up else []),
                *([links] if links else []),
                *_describe_missing(snapshot, missing),
                *(["it receives nothing from any node"] if hears_nobody else []),
                *([masked_text(device)] if device else []),
                *([masked_text(tie_cause(view))] if view.tie else []),
            ]
        ),
        next_step=step,
    )


def _expiring_quorum(snapshot: Snapshot) -> Iterator[Problem]:
    """Report a majority that rests on the last lease from a node that has been stopped."""
    config, view = snapshot.config, snapshot.view
    stopped = [
        node
        for key, peer in sorted(view.peers.items())
        if (node := config.nodes.get(key)) is not None and node.voter and was_stopped(node)
        if peer.lease_ms > 0 and not peer.released
    ]
    # With a witness or dynamic votes, the lease may yet be replaced or become unnecessary.
    if config.quorum.on_disk or config.dynamic_votes or config.has_arbiter or view.witness_problem is not None:
        return
    if not stopped or (votes := view.votes_held - len(stopped)) >= view.votes_needed:
        return
    name = config.node_name(view.node)
    yield of_cluster(config)(
        node=name,
        since_ms=max(each.down_ms for each in stopped),
        code="quorum-expires",
        summary=f"{name} loses quorum within {format_duration(view.quorum_lease_ms)} and then runs "
        + describe_running(config, view),
        cause="; ".join(
            [f"{votes} of {view.votes_needed} required votes remain", *_describe_missing(snapshot, stopped)]
        ),
        next_step=_restore_quorum(stopped),
    )


def _describe_missing(snapshot: Snapshot, missing: list[Node]) -> list[str]:
    """Return clauses on why the answering node does not hear these nodes. Nodes with the same reason share one."""
    names: dict[str, list[str]] = {}
    for node in missing:
        if was_stopped(node):
            clause = f"{{}} {{was}} stopped{f' at {format_time(node.down_ms)}' if node.down_ms else ''}"
        elif since_ms := silent_since_ms(snapshot.view, node.id, snapshot.now_ms):
            clause = f"{{}} stopped answering at {format_time(since_ms)}"
        else:
            clause = "it cannot reach {}"
        names.setdefault(clause, []).append(node.name)
    return [clause.format(joined(each), was="were" if each[1:] else "was") for clause, each in names.items()]


def _restore_quorum(missing: list[Node]) -> str:
    stopped = joined([each.name for each in missing if was_stopped(each)])
    lost = joined([each.name for each in missing if not was_stopped(each)])
    steps = [f"Check the power, network and service of {lost}."] if lost else []
    steps += [f"Start the service on {stopped}: systemctl start clussvc"] if stopped else []
    if stopped:
        return " ".join(steps)
    return " ".join(["Ask another node, which may have quorum.", *steps])


def node_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report nodes that are down, unreachable, unhealthy or paused."""
    config, view = snapshot.config, snapshot.view
    unreachable = unreachable_nodes(config, view)
    for node in config.nodes.values():
        name, peer = node.name, view.peers.get(node.id)
        problem = of_node(name)
        if not node.up:
            yield _down(snapshot, node)
        elif node.id in unreachable:
            links, repair = link_obstacle(config, view, node.id) or ("", "")
            yield problem(
                code="fencing-failed" if node.fence_failure else "node-unreachable",
                summary=f"{name} {'could not be fenced' if node.fence_failure else 'is unreachable'}",
                cause=node.fence_failure or links or "it sends no heartbeats, and has not been declared down yet",
                since_ms=silent_since_ms(view, node.id, snapshot.now_ms),
                next_step=(
                    "" if node.fence_failure else repair * (node.id in view.running) or waits_for_disks(snapshot)
                )
                or advice(
                    f"If it stays so, power {name} off, then run:", "node confirm-down", {"force": True}, node=name
                ),
            )
        elif peer is not None and peer.problem and node.id not in view.disks.faults:
            unhealthy = Unhealthy.within(peer.problem)
            yield problem(
                code="node-unhealthy",
                summary=f"{name} is unhealthy",
                cause=unhealthy.fault if unhealthy else peer.problem,
                next_step=advice("Check its disk, network and firewall:", "explain", name=name),
            )
        if node.up and node.paused:
            yield problem(
                code="node-paused",
                summary=f"{name} is paused",
                cause="it is cordoned, and accepts no groups",
                next_step=paused_advice(config, node)
                or advice("When its maintenance is over:", "node resume", node=name),
            )
        if node.up and node.quorum_paths and config.quorum.on_disk and not node.quorum_trouble:
            yield problem(
                code="quorum-paths",
                summary=f"{name} has lost a path to the quorum disk",
                cause=node.quorum_paths,
                next_step="Check its storage connections with: multipath -ll",
            )


def quorum_device_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report the nodes that cannot use the quorum disk or witness."""
    config = snapshot.config
    for node in config.nodes.values():
        trouble = snapshot.probes.quorum_access.get(node.name)
        if trouble is None and node.up and is_current(snapshot.view):
            trouble = node.quorum_trouble
        if not trouble:
            continue
        repair = "Let it reach the witness"
        if not is_store_url(config.witness.path):
            repair = "Give it the same storage under that name as the other nodes"
        choice = (
            "cluster quorum set disk --path PATH" if config.quorum.on_disk else "cluster quorum set-witness LOCATION"
        )
        step = advice(f"{repair}, or choose another with '{choice}'. Then run:", "validate")
        if CredentialRejected.occurs_in(trouble) or CredentialRejected.occurs_in(node.quorum_trouble):
            step = advice("Give the cluster a valid credential:", "quorum set-witness-credential", file="FILE")
        yield of_node(node.name)(
            code="quorum-device-unusable",
            level=Level.FAIL,
            area="quorum",
            summary=f"{node.name} cannot use {config.quorum_device_description or 'the quorum device'}",
            cause=masked_text(trouble),
            next_step=step,
        )


def deletion_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report deleted resources that a node is still stopping."""
    config = snapshot.config
    for node in sorted({each.node for each in config.deleted.values()}):
        name, left = config.node_name(node), [each.name for each in config.deleted.values() if each.node == node]
        yield of_node(name)(
            code="deleted-resource-stopping",
            summary=f"{name} is still stopping deleted resources: {', '.join(left[:5])}",
            cause="until they have stopped, new resources with the same type, name or group name do not start",
            next_step=f"Wait for their PendingTimeout. Then stop them by hand, or drain and reboot {name}.",
        )


def _down(snapshot: Snapshot, node: Node) -> Problem:
    name, start, since_ms = node.name, f"Start the service on {node.name}: systemctl start clussvc", node.down_ms
    links, repair = link_obstacle(snapshot.config, snapshot.view, node.id) or ("", "")
    if node.vacant:
        code, summary, cause = "node-joining", "is being replaced", "its new machine has not joined yet"
        step = advice("For the command with which it joins, run:", "node replace", node=name)
    elif node.joining:
        code, summary, cause = "node-joining", "is joining", "it is not a member yet"
        step = f"Check that its firewall allows UDP and TCP port {node.port}. {start}"
    elif snapshot.config.quarantined(node, snapshot.now_ms):
        code, summary = "node-quarantined", f"is quarantined until {format_time(node.quarantined_until_ms)}"
        cause, step = "it failed too often", advice("Fix the cause, then run:", "node clear-quarantine", node=name)
    elif lacks_monitor(node):
        code, summary, cause = "node-down", "is down", node.down_because
        intro = "It rejoins when a monitor starts. The event monitor.exited has the details:"
        step = advice(intro, "log show", {"node": name})
    elif is_excluded(node, snapshot.view):
        code, summary = "node-excluded", "is running, but is excluded from the cluster"
        cause = "it lacks working links to the coordinator or a majority" if links else node.down_because
        step = f"It rejoins by itself within about {format_duration(PROBATION_MS_MAX)} of the repair."
        step = f"Repair its links. {step}" if links else step
    elif outside := running_outside(node, snapshot.view):
        code, summary, cause = "node-down", "is running, but is not a member", "it cannot write its data directory"
        step = f"{outside[1]}. It then rejoins by itself."
    elif links:
        code, summary, cause, step = "node-down", "is down", links, repair
    elif was_stopped(node):
        code, summary, cause, step = "node-stopped", "is down", "its service was stopped cleanly", start
        step = patch_advice(snapshot.config, node) or step
    else:
        code, summary, cause = "node-down", "is down", node.down_because or "no reason was recorded"
        step = advice("Check its power, network and service. For details:", "explain", name=name)
        if heard_ms := silent_since_ms(snapshot.view, node.id, snapshot.now_ms):
            since_ms = min(since_ms, heard_ms)
        elif snapshot.config.follows_outage(since_ms):
            since_ms = 0
    return of_node(name)(
        code=code, level=Level.FAIL, summary=f"{name} {summary}", cause=cause, since_ms=since_ms, next_step=step
    )


def network_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report interfaces that do not work on nodes that are up."""
    config = snapshot.config
    for network in () if no_problems_reported(config) else config.all_networks:
        if network.role:
            yield from interface_problems(config, network)


def interface_problems(config: Config, network: Network) -> Iterator[Problem]:
    """Report the nodes that are up and on which this network does not work."""
    for node, state in interface_states(config, network).items():
        if state in (InterfaceState.FAILED, InterfaceState.UNREACHABLE):
            failed = state is InterfaceState.FAILED
            yield Problem(
                code="interface-failed",
                health=Health.DEGRADED,
                level=Level.FAIL,
                area="networks",
                kind="network",
                object=network.name,
                node=config.node_name(node),
                summary=f"{network.name} does not work on {config.node_name(node)}",
                cause=failure_reason(config, network, node) if failed else "it does not reach all other nodes",
                next_step="Check the cable, the switch port and the firewall.",
            )


def maintenance_problems(snapshot: Snapshot) -> Iterator[Problem]:
    """Report each period of maintenance mode of the cluster, a node or a group."""
    config = snapshot.config
    for key, until_ms in sorted(config.holds.items()):
        if (target := maintenance_target(config, key)) is None:
            continue
        kind = key.partition("/")[0]
        scope = {} if kind == "cluster" else {kind: target.name}
        parent = getattr(target, "instance_of", None)
        yield Problem(
            code="maintenance-mode",
            health=Health.DEGRADED,
            kind=kind,
            object=target.name,
            group="" if kind != "group" else config.groups[parent].name if parent else target.name,
            node=target.name if kind == "node" else "",
            summary=f"{target.name} is in maintenance mode until {format_time(until_ms)}",
            cause="failures cause no restart or failover",
            next_step=advice("When the work is done:", "maintenance off", scope),
        )
