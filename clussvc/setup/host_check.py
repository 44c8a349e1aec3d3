"""Host validation of this machine, as the reply to a node query or to a request of ``clussvc survey``."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from typing import Any

from clussvc.fencing.self_fence import parse_methods
from clussvc.insight.host.facts import Needs
from clussvc.insight.host.needs import admin_ports, node_needs, node_ports
from clussvc.insight.host.report import machine_report
from clussvc.linux.host.inspection import inspect_host
from clussvc.linux.host.reading import HostReader
from clussvc.model.config import Config, Node
from clussvc.model.errors import ClusterError
from clussvc.resources.types.service.systemctl import unit_name
from clussvc.setup.node_config import DEFAULT_ADMIN_PORT, NodeConfig
from clussvc.setup.rollback_detection import vm_generation_id


def check_node(config: Config, node: Node, file: NodeConfig) -> dict[str, Any]:
    """Check the machine of a running node."""
    methods = parse_methods(file.self_fence)
    watchdog = next((str(each.device) for each in methods if each.kind == "watchdog"), "")
    needs = node_needs(config, node, admin_port=file.admin_port, watchdog=watchdog, self_fence=bool(methods))
    units = {}
    for typed, resource in needs.units.items():
        # The readiness check reports an invalid name. Here it would make systemd refuse the whole query.
        with contextlib.suppress(ClusterError):
            units[unit_name(typed)] = resource
    return _reply(replace(needs, units=units))


def check_candidate(peers: Mapping[str, Sequence[str]], port: int) -> dict[str, Any]:
    """Check a machine that is not a node yet. ``peers`` has, for each of its addresses, those of the other machines."""
    ports = [each for address, others in peers.items() for each in node_ports(address, port, tuple(others))]
    ports += (each for address in list(peers)[:1] for each in admin_ports(address, DEFAULT_ADMIN_PORT))
    return _reply(Needs(ports=tuple(ports), floating=tuple(peers), is_node=False))


def _reply(needs: Needs) -> dict[str, Any]:
    try:
        facts = inspect_host(HostReader(), needs, generation_id=bool(vm_generation_id()))
        return {"host_findings": [*map(asdict, machine_report(facts, needs))]}
    except Exception as error:  # noqa: BLE001 -- unexpected output of a tool must not prevent creating a cluster
        return {"silent": f"its configuration cannot be evaluated ({type(error).__name__}: {error})"}
