"""Host validation of this machine, as the reply to a node query or to a request of ``clussvc survey``."""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc.diagnostics.validate.host.facts import Needs, ServerFile
from clussvc.diagnostics.validate.host.needs import admin_ports, node_needs, node_ports
from clussvc.diagnostics.validate.host.report import machine_report
from clussvc.diagnostics.validate.host.servers import SERVERS
from clussvc.diagnostics.validate.rows import finding_row
from clussvc.fencing.self_fence import parse_methods
from clussvc.linux.host.inspection import inspect_host
from clussvc.linux.host.reading import HostReader
from clussvc.model.config import Config, Node
from clussvc.model.errors import ClusterError
from clussvc.resources.sdk import apparmor
from clussvc.resources.sdk.paths import RUNTIME_ROOT
from clussvc.resources.types.service.systemctl import unit_name
from clussvc.setup.node_config import DEFAULT_ADMIN_PORT, NodeConfig
from clussvc.setup.rollback_detection import vm_generation_id

_SAMBA_HELPERS: Final = ("samba-dcerpcd", "samba-rpcd", "samba-rpcd-classic")
"""The AppArmor profiles of the programs that smbd starts, for example to list its shares."""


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
    return _reply(replace(needs, units=units), missing_rules(needs.files, file.run))


def check_candidate(peers: Mapping[str, Sequence[str]], port: int) -> dict[str, Any]:
    """Check a machine that is not a node yet. ``peers`` has, for each of its addresses, those of the other machines."""
    ports = [each for address, others in peers.items() for each in node_ports(address, port, tuple(others))]
    ports += (each for address in list(peers)[:1] for each in admin_ports(address, DEFAULT_ADMIN_PORT))
    return _reply(Needs(ports=tuple(ports), floating=tuple(peers), is_node=False), {})


def missing_rules(files: Sequence[ServerFile], run_directory: Path) -> dict[str, str]:
    """Return the programs whose AppArmor profiles deny them their files, each with the remedy."""
    found: dict[str, str] = {}
    for server in dict.fromkeys(each.server for each in files):
        programs, rules = SERVERS[server].programs, [_rule(each) for each in files if each.server == server]
        if server == "Samba":
            programs += _SAMBA_HELPERS
            rules.append(apparmor.below(run_directory, "smb-*/{,**}", "smb-192.0.2.1/smb.conf"))
            rules.append(apparmor.below(RUNTIME_ROOT, "smb-*/{,**}", "smb-0/lock/locking.tdb"))
        else:
            rules.append(apparmor.for_config_checks())
        if server == "Mosquitto":
            rules.append(apparmor.in_runtime_directory(apparmor.ANY_RUNTIME_DIRECTORY, "mosquitto.*", "mosquitto.conf"))
        rules.append(replace(apparmor.below(run_directory, "*/log/*.log", "", "a"), example=None))
        # Several names can be links to one program, as mysqld and mariadbd are.
        remedies = {apparmor.remedy(program, rules): program for program in reversed(programs)}
        found |= {program: remedy for remedy, program in reversed(remedies.items()) if remedy}
    return found


def _rule(file: ServerFile) -> apparmor.Rule:
    path = Path(file.path)
    return apparmor.below(path, "{,**}", "file", "lrwk") if file.is_directory else apparmor.for_reading(path)


def _reply(needs: Needs, rules: Mapping[str, str]) -> dict[str, Any]:
    try:
        facts = inspect_host(HostReader(), needs, generation_id=bool(vm_generation_id()))
        facts = replace(facts, confinement=replace(facts.confinement, missing_rules=rules))
        return {"host_findings": [*map(finding_row, machine_report(facts, needs))]}
    except Exception as error:  # noqa: BLE001 -- unexpected output of a tool must not prevent creating a cluster
        return {"silent": f"its configuration cannot be evaluated ({type(error).__name__}: {error})"}
