"""Conflicts of the property ProbePort, which takes its port on every address of the owner."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.resources.traits import Capability
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.state.resources.known_types import has_capability, type_of

PROBE_PORT: Final = "ProbePort"
EPHEMERAL_PORT_MIN: Final = 32_768
"""The start of the range that Linux gives to outgoing connections by default."""
CLUSTER_PORTS: Final = {"consoleport": "web console", "metricsport": "metrics"}
"""The private cluster properties that name a TCP port, each with its purpose."""


def probe_port_of(config: Config, resource: Resource) -> int:
    """Return the probe port of an address, or 0."""
    port = _number(resource.private.get(PROBE_PORT))
    return port if port and has_capability(config, resource, Capability.FLOATING_ADDRESS) else 0


def probe_port_notes(config: Config, before: Resource | None, after: Resource) -> Iterator[str]:
    """Yield a warning if a change sets a probe port that an outgoing connection can take."""
    port = probe_port_of(config, after)
    if port >= EPHEMERAL_PORT_MIN and (before is None or port != probe_port_of(config, before)):
        yield (
            f"Resource {after.name!r} fails to start while an outgoing connection uses port {port}. Choose a "
            f"{PROBE_PORT} below {EPHEMERAL_PORT_MIN}, or reserve it in net.ipv4.ip_local_reserved_ports."
        )


def probe_port_mistakes(config: Config, owner: Config | Resource) -> Iterator[SettingProblem]:
    """Yield the conflicts between probe ports and the ports of this resource, or of the cluster itself."""
    if isinstance(owner, Config):
        for name, value in owner.private.items():
            if name.casefold() in CLUSTER_PORTS:
                yield from _taken_by_probe(config, name, _number(value), None)
    elif port := probe_port_of(config, owner):
        if user := next(_users(config, owner, port), ""):
            yield SettingProblem(name=PROBE_PORT, reason=f"port {port} is used by {user}; choose another port")
    else:
        yield from _taken_by_probe(config, "Port", server_port(config, owner), owner)


def _taken_by_probe(config: Config, name: str, port: int, server: Resource | None) -> Iterator[SettingProblem]:
    for other in config.resources.values() if port else ():
        if probe_port_of(config, other) == port and (server is None or _may_meet(config, server, other)):
            reason = f"port {port} is the ProbePort of resource {other.name!r}; choose another port"
            yield SettingProblem(name=name, reason=reason)
            return


def _users(config: Config, address: Resource, port: int) -> Iterator[str]:
    if any(node.port == port for node in config.nodes.values()):
        yield "the cluster service"
    for name, value in config.private.items():
        if name.casefold() in CLUSTER_PORTS and _number(value) == port:
            yield f"the cluster property {name}"
    for other in config.resources.values():
        # An IPv4 and an IPv6 address listen on separate sockets, so they can have the same port.
        theirs = probe_port_of(config, other) if other.type == address.type else server_port(config, other)
        if theirs == port and _may_meet(config, address, other):
            yield f"resource {other.name!r}"


def _may_meet(config: Config, one: Resource, other: Resource) -> bool:
    """Return whether these are different resources that can run on the same node."""
    if (one.instance_of or one.id) == (other.instance_of or other.id):
        return False
    return not set(one.possible_owners or config.nodes).isdisjoint(other.possible_owners or config.nodes)


def server_port(config: Config, resource: Resource) -> int:
    """Return the TCP port on which a resource listens, or 0."""
    info = type_of(config, resource)
    return _number(complete_private(info, resource.private).get("Port", info.fixed_port))


def _number(value: object) -> int:
    return int(str(value)) if str(value).isdecimal() else 0
