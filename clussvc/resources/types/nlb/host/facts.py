"""Parsing of the *facts*: the configuration and cluster state that the service pushes to an NLB host process.

See :mod:`clussvc.resources.types.nlb.host.manager`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from clussvc.model.errors import ClusterError
from clussvc.model.ids import HostId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.nlb.config.parameters import ClusterParameters, HostParameters
from clussvc.nlb.config.port_rule import PortRule
from clussvc.nlb.config.properties import RESTART_PROPERTIES, NlbProperties, properties_digest, read_properties
from clussvc.nlb.control import AdminState, HostAdminState


@dataclass(frozen=True, slots=True, kw_only=True)
class HostConfig:
    """The validated configuration of this host."""

    properties: NlbProperties
    host: HostParameters
    private: Mapping[str, PropertyValue]
    """The unparsed private properties."""
    drains: bool = False
    """Whether a planned stop drains, which it also does if ``DrainSeconds`` is not set."""
    unready: str = ""
    """Why the servers in the host's group cannot take clients, or an empty string."""

    @property
    def cluster(self) -> ClusterParameters:
        """The cluster parameters."""
        return self.properties.cluster

    @property
    def desired(self) -> AdminState:
        """The desired state of this host and its rules."""
        return self.properties.desired_state_of(self.host.node)

    @property
    def follows_master(self) -> bool:
        """Whether this host is in a team, and not its master."""
        return self.cluster.team is not None and not self.cluster.team.master

    @property
    def drain_s(self) -> int:
        """How long going offline waits for open connections."""
        return int(str(self.private.get("DrainSeconds", 0)))

    @property
    def digest(self) -> str:
        """The digest of the private properties, which shows whether this host uses the current ones."""
        return properties_digest(self.private)

    def closed_reason(self, rule: PortRule) -> str:
        """Return why the state of the host's group keeps new clients of a rule away, or an empty string."""
        has_own_check = bool(rule.resource) or rule.probe is not None
        return "" if has_own_check else self.unready

    def hosts_on(self, nodes: Iterable[object], *, only_started: bool = False) -> frozenset[HostId]:
        """Return the hosts on the named nodes, optionally only those that no administrator has stopped."""
        names = {str(name).casefold() for name in nodes}
        return frozenset(
            one.host
            for one in self.properties.hosts
            if one.node.casefold() in names
            and (not only_started or self.properties.desired_state_of(one.node).host is HostAdminState.STARTED)
        )


def read_running_config(facts: Mapping[str, Any], running: HostConfig) -> HostConfig:
    """Return the configuration without the changes that need a restart. Raises ClusterError."""
    kept = {name: value for name, value in running.private.items() if name in RESTART_PROPERTIES}
    applied = {name: value for name, value in facts["private"].items() if name not in RESTART_PROPERTIES}
    try:
        return read_config({**facts, "private": applied | kept})
    except ClusterError:
        # Other changes depend on the deferred ones, such as a rule for the new address. Commands still apply.
        return read_config({**facts, "private": {**running.private, "HostStates": applied.get("HostStates", ())}})


def read_config(facts: Mapping[str, Any]) -> HostConfig:
    """Return this host's configuration. Raises ClusterError if it is invalid or has no host on this node."""
    private: dict[str, PropertyValue] = {
        str(name): tuple(map(str, value)) if isinstance(value, list) else value
        for name, value in facts["private"].items()
    }
    properties, problems = read_properties(private)
    if properties is None:
        raise ClusterError("bad-property", " ".join(problems))
    host = properties.host(str(facts["node"]))
    if host is None:
        raise ClusterError("not-a-host", f"{facts['node']} is not named in HostParameters any more")
    return HostConfig(
        properties=properties,
        host=host,
        private=private,
        drains=bool(facts.get("drains")),
        unready=str(facts.get("unready", "")),
    )
