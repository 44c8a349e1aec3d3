"""Metrics of load-balanced clusters (farms). Every node reports all hosts' states, and its own host's counters."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from typing import Any

from prometheus_client.core import Metric

from clussvc.admin.access import ClusterAccess
from clussvc.admin.metrics.builder import FamilyBuilder
from clussvc.diagnostics.status.nlb_health import open_connections
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.state.farm_state import FarmHealth, HostCondition, farms

HostStatuses = Mapping[str, Mapping[str, Any]]
"""The answers of this node's hosts to the query ``status``, by farm name."""


def local_host_statuses(access: ClusterAccess, config: Config) -> HostStatuses:
    """Query the hosts that run on this node."""
    found = {}
    for farm in farms(config):
        with contextlib.suppress(ClusterError):
            found[farm.resource.name] = access.ask_balancer(farm.resource.id, {"ask": "status"})
    return {name: status for name, status in found.items() if "hosts" in status}


def farm_families(config: Config, *, known: bool) -> Iterator[Metric]:
    """Yield the families that all nodes report. If the node cannot act (``known`` is false), nothing serves."""
    build, every = FamilyBuilder(config.name), [(each.resource.name, each) for each in farms(config)]
    health = [(name, one.value, known and farm.health is one) for name, farm in every for one in FarmHealth]
    yield build.gauge("nlb_health", "1 for the current health of the farm.", "farm health", health)
    hosts = [(name, farm, host) for name, farm in every for host in farm.hosts]
    states = [
        (name, host.node, one.value, known and host.condition is one)
        for name, _, host in hosts
        for one in HostCondition
    ]
    yield build.gauge("nlb_host_state", "1 for the current state of the host.", "farm node state", states)
    serving = [(name, host.node, known and host.serving) for name, _, host in hosts]
    yield build.gauge("nlb_host_serving", "Whether the host accepts new clients.", "farm node", serving)
    rules = [(name, rule.title, known and len(farm.serving(rule))) for name, farm in every for rule in farm.rules]
    yield build.gauge("nlb_rule_serving_hosts", "Hosts that accept new clients for the port rule.", "farm rule", rules)
    probes = [
        (
            name,
            rule.title,
            host.node,
            known and host.condition is HostCondition.STARTED and bool(host.probe_failure(rule)),
        )
        for name, farm, host in hosts
        for rule in farm.rules
        if rule.probe is not None
    ]
    text = "Whether the probe of the port rule fails on a started host."
    yield build.gauge("nlb_probe_failing", text, "farm rule node", probes)


def host_families(cluster: str, statuses: HostStatuses) -> Iterator[Metric]:
    """Yield the counters of this node's hosts."""
    build = FamilyBuilder(cluster)
    buckets = [
        (name, rule["title"], rule["buckets"].get(str(status["hosts"][0]["id"]), 0))
        for name, status in statuses.items()
        for rule in status["rules"]
    ]
    yield build.gauge("nlb_buckets", "Hash buckets of the port rule that this node's host owns.", "farm rule", buckets)
    connections = [(name, open_connections(status) or 0) for name, status in statuses.items()]
    yield build.gauge("nlb_connections", "Connections that this node's host tracks.", "farm", connections)
    packets = [
        (name, title, verdict, counted[verdict])
        for name, status in statuses.items()
        for title, counted in status["packets"].get("by_rule", {}).items()
        for verdict in ("accepted", "dropped")
    ]
    text = "Client packets that this node's host has accepted, or dropped as those of other hosts."
    yield build.counter("nlb_packets", text, "farm rule verdict", packets)
