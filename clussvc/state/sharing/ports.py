"""The local ports of groups. A check of a loopback address shows that a program needs that port of its node.

A check of a floating address shows nothing of the kind, since each group can listen on its own address.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import lru_cache
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.levels import LOCAL_PORTS_LEVEL
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import TypeDeclaration, stands_for
from clussvc.model.resources.traits import ADDRESS_KIND
from clussvc.model.user_input.program_hooks import IMAGE
from clussvc.model.user_input.program_values import text_of
from clussvc.model.user_input.programs import LIVENESS_CHECK, READINESS_CHECK, SHARED_PORT
from clussvc.state.resources.known_types import type_of
from clussvc.state.sharing.group_index import GroupIndex

_NAMING_PORTS: Final = frozenset((READINESS_CHECK, LIVENESS_CHECK, "Target", IMAGE))
_CHECK: Final = re.compile(r"(https?|tcp)://(\[[^\]]*\]|[^/:?#]*)(?::([0-9]{1,5}))?(?:[/?#]|\Z)")
_DEFAULT_PORTS: Final = {"http": "80", "https": "443"}
_USUAL_HOSTS: Final = ("", "localhost", "127.0.0.1", "0.0.0.0", "[::1]", "[::]")  # noqa: S104 -- nothing listens there
_OTHER_LOOPBACK: Final = re.compile(r"127(\.[0-9]{1,3}){3}")


def local_ports(config: Config, group: GroupId) -> frozenset[str]:
    """Return the group's ports, such as ``3000``, or ``127.0.0.2:3000`` for another loopback address."""
    ports: set[str] = set()
    for resource in config.resources_of(group):
        if resource.enabled and not _NAMING_PORTS.isdisjoint(resource.private):
            ports.update(filter(None, _ports_of(config, resource)))
    return frozenset(ports)


_INDEX: Final = GroupIndex(local_ports)


def groups_with_port(config: Config, port: str) -> frozenset[GroupId]:
    """Return the groups that have this result of :func:`local_ports`, without instances."""
    return _INDEX.groups(config).get(port, frozenset())


def contested_ports(config: Config, group: Group) -> tuple[str, ...]:
    """Return the ports that keep the group apart from another one. Its other ports must not slow down its starts."""
    if config.level < LOCAL_PORTS_LEVEL:
        return ()
    ports = local_ports(config, group.id)
    if not ports:
        return ()
    own = {group.instance_of or group.id}
    return tuple(sorted(port for port in ports if not groups_with_port(config, port) <= own))


def _ports_of(config: Config, resource: Resource) -> Iterator[str]:
    values = resource.private
    info = type_of(config, resource)
    if info.package or info.property_named(SHARED_PORT) is None:
        return
    if values.get(IMAGE) and values.get("Port"):
        has_address = any(stands_for(provider, ADDRESS_KIND) for provider in _provider_types(config, resource))
        yield "" if has_address else str(values["Port"])
    if values.get(SHARED_PORT) or values.get("Invert"):
        return
    yield _checked_port(text_of(values, READINESS_CHECK))
    yield _checked_port(text_of(values, LIVENESS_CHECK))
    kind = text_of(values, "Kind").lower()
    # A separate check that depends on no server is meant for one that something else runs.
    if kind in ("tcp", "http") and any(map(_runs_a_server, _provider_types(config, resource))):
        target = text_of(values, "Target")
        yield _checked_port(f"tcp://{target}" if kind == "tcp" else target)


def _provider_types(config: Config, resource: Resource) -> Iterator[TypeDeclaration]:
    seen = set(resource.depends_on)
    ahead = list(resource.depends_on)
    while ahead:
        provider = config.resources[ahead.pop()]
        yield type_of(config, provider)
        ahead += (key for key in provider.depends_on if key not in seen)
        seen.update(provider.depends_on)


def _runs_a_server(info: TypeDeclaration) -> bool:
    return info.extensible or any(map(info.property_named, (LIVENESS_CHECK, "ServiceName")))


@lru_cache(maxsize=8_192)
def _checked_port(check: str) -> str:
    """Return the local port to which a check connects; empty for a command or another host."""
    match = _CHECK.match(check.lower())
    if match is None:
        return ""
    scheme, host, port = match.groups("")
    if scheme == "tcp" and not port:
        host, port = "", host
    port = (port or _DEFAULT_PORTS.get(scheme, "")).lstrip("0")
    if not port.isdecimal():
        return ""
    if host in _USUAL_HOSTS:
        return port
    return f"{host}:{port}" if _OTHER_LOOPBACK.fullmatch(host) else ""
