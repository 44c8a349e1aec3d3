"""Host validation of this machine, as the reply to a node query or to a request of ``clussvc survey``."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from clussvc.diagnostics.validate.host.facts import HostFacts, Needs
from clussvc.diagnostics.validate.host.needs import admin_ports, node_needs, node_ports
from clussvc.diagnostics.validate.host.network import firewall_findings
from clussvc.diagnostics.validate.host.report import machine_report
from clussvc.diagnostics.validate.rows import finding_row
from clussvc.model.config import Config
from clussvc.model.errors import exception_text
from clussvc.model.objects.nodes import Node
from clussvc.model.problems import Level
from clussvc.monitor.fencing.self_fence import parse_methods
from clussvc.plugin.sdk import apparmor
from clussvc.setup.node_config import DEFAULT_ADMIN_PORT, NodeConfig
from clussvc.setup.rollback_detection import vm_generation_id
from clussvc.state.hooks.calls import CallHook
from clussvc.state.hooks.results import HostServer
from clussvc.system.host.inspection import inspect_host
from clussvc.system.host.networking import read_firewall, read_interfaces
from clussvc.system.host.reading import HostReader


def check_node(config: Config, node: Node, file: NodeConfig, call_hook: CallHook) -> dict[str, Any]:
    """Check the machine of a running node."""
    methods = parse_methods(file.self_fence)
    watchdog = next((str(each.device) for each in methods if each.kind == "watchdog"), "")
    needs = node_needs(config, node, call_hook)
    ports = (*needs.ports, *admin_ports(node.addresses[0], file.admin_port))
    needs = replace(needs, ports=ports, watchdog=watchdog, fenced=needs.fenced or bool(methods))
    return _reply(needs, missing_rules(needs.servers.values(), file.run))


def check_group_ports(config: Config, node: Node, groups: Sequence[str], call_hook: CallHook) -> dict[str, Any]:
    """Check only whether the firewall of a running node blocks a port of these groups."""
    ports = node_needs(config, node, call_hook, groups).ports
    if not ports:
        return {}
    host = HostReader()
    facts = HostFacts(firewall=read_firewall(host), interfaces=read_interfaces(host))
    findings = firewall_findings(facts, Needs(ports=ports))
    return {"host_findings": [finding_row(finding) for finding in findings if finding.level is not Level.PASS]}


def check_candidate(peers: Mapping[str, Sequence[str]], port: int) -> dict[str, Any]:
    """Check a machine that is not a node yet. ``peers`` has, for each of its addresses, those of the other machines."""
    ports = [each for address, others in peers.items() for each in node_ports(address, port, tuple(others))]
    ports += (each for address in list(peers)[:1] for each in admin_ports(address, DEFAULT_ADMIN_PORT))
    return _reply(Needs(ports=tuple(ports), floating=tuple(peers), is_node=False), {})


def missing_rules(servers: Iterable[HostServer], run_directory: Path) -> dict[str, str]:
    """Return the programs whose AppArmor profiles deny them their files, each with the remedy."""
    by_programs: dict[tuple[str, ...], list[HostServer]] = {}
    for server in servers:
        if server.directories or server.files:
            by_programs.setdefault(server.programs, []).append(server)
    found: dict[str, str] = {}
    for programs, alike in by_programs.items():
        rules = list(dict.fromkeys(rule for server in alike for rule in _rules(server, run_directory)))
        rules.append(replace(apparmor.below(run_directory, "*/log/*.log", "", "a"), example=None))
        # Several names can be links to one program, as mysqld and mariadbd are.
        remedies = {apparmor.remedy(program, rules): program for program in reversed(programs)}
        found |= {program: remedy for remedy, program in reversed(remedies.items()) if remedy}
    return found


def _rules(server: HostServer, run_directory: Path) -> Iterator[apparmor.Rule]:
    yield from (apparmor.below(Path(path), "{,**}", "file", "lrwk") for path in server.directories)
    yield from (apparmor.for_reading(Path(path)) for path in server.files)
    yield from apparmor.for_libraries(server.libraries)
    if server.checks_config:
        yield apparmor.for_config_checks()
    for files in server.patterns:
        yield apparmor.below(Path(files.directory or run_directory), files.pattern, files.example)


def _reply(needs: Needs, rules: Mapping[str, str]) -> dict[str, Any]:
    try:
        facts = inspect_host(HostReader(), needs, generation_id=bool(vm_generation_id()))
        facts = replace(facts, confinement=replace(facts.confinement, missing_rules=rules))
        return {"host_findings": [*map(finding_row, machine_report(facts, needs))]}
    except Exception as error:  # noqa: BLE001 -- unexpected output of a tool must not prevent creating a cluster
        return {"silent": f"its configuration cannot be evaluated ({exception_text(error)})"}
