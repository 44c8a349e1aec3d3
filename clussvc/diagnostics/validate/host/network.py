"""Findings about a machine's firewall and network manager."""

from __future__ import annotations

import ipaddress
import re
import shlex
from collections.abc import Iterator, Sequence

from clussvc.diagnostics.validate.host.facts import Firewall, HostFacts, Interface, Needs, Port
from clussvc.diagnostics.validate.host.iptables import filter_table
from clussvc.diagnostics.validate.host.packet_filter import DROP, Packet, Table, Verdict, nftables_tables, verdicts
from clussvc.model.problems import Problem, Subject

_FIREWALL, _NETWORKS = (Subject(area, "node", "") for area in ("firewall", "networks"))


def firewall_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report each port that the firewall closes, with the command that opens it."""
    incomplete = facts.has_failed("nft", "iptables-save", "ip6tables-save")
    if facts.firewall.lacks_nft and not incomplete:
        text = "firewalld is running, but its rules cannot be read without the program nft."
        yield _FIREWALL.warning("not-checked", text, "Install the package nftables, and validate again.")
        return
    if not facts.firewall.readable and not incomplete:
        yield _FIREWALL.passed(
            "not-checked", "The firewall was not examined, because that needs root and nft or iptables."
        )
        return
    tables, unsure, names = _tables(facts.firewall), list[Port](), set[str]()
    closed: dict[tuple[str, str, str], list[Port]] = {}
    for port in needs.ports:
        interface = _interface_for(facts.interfaces, port.address)
        for source in port.sources or (None,):
            packet = Packet(
                protocol=port.protocol,
                port=port.number,
                destination=port.address,
                source=source,
                interface=interface.name if interface else None,
            )
            for verdict in verdicts(tables, packet):
                if verdict.table.chains.get(verdict.chain):
                    names.add(_firewall_name(verdict.table))
                if verdict.outcomes == {DROP}:
                    closed.setdefault((_firewall_name(verdict.table), *_opening(verdict)), []).append(port)
                elif DROP in verdict.outcomes and source:
                    unsure.append(port)
    for (name, command, option), ports in closed.items():
        yield _FIREWALL.warning("firewall", f"{name} blocks {_listed(ports)}.", _remedy(name, command, option, ports))
    if unsure and not closed:
        text = f"The firewall has rules that validation cannot evaluate for {_listed(unsure)}."
        yield _FIREWALL.passed("not-checked", text, "If the nodes cannot reach each other, check those rules.")
    elif not closed and not incomplete:
        text = (
            f"The ports {_numbers(needs.ports)} are not closed in {' or '.join(sorted(names))}. "
            "Other ports, and rules for particular clients, were not checked."
        )
        yield _FIREWALL.passed("firewall", text if names else "No firewall rule filters incoming connections.")


def _tables(firewall: Firewall) -> list[Table]:
    """Return all tables. One that both programs show is taken from iptables, because nft hides its extensions."""
    translated = [filter_table(saved, version) for version, saved in firewall.iptables.items()]
    shown = {
        (each.family, each.name, *sorted(k for k, v in each.chains.items() if v))
        for each in translated
        if each.policies
    }
    native = nftables_tables(firewall.nftables)
    return [*translated, *(each for each in native if (each.family, each.name, *sorted(each.chains)) not in shown)]


def _firewall_name(table: Table) -> str:
    if table.name == "firewalld" or "INPUT_ZONES" in table.chains:
        return "firewalld"
    if any(each.startswith(("ufw-", "ufw6-")) for each in table.chains):
        return "ufw"
    return "iptables" if table.from_iptables else "nftables"


def _opening(verdict: Verdict) -> tuple[str, str]:
    """Return the start of the command that opens a port, and the format of its arguments for the port."""
    table = verdict.table
    match _firewall_name(table):
        case "firewalld":
            zones = (re.fullmatch(r"(?:filter_)?IN_(?!policy_|allow-host-ipv6)(.+)", each) for each in verdict.entered)
            zone = next((f" --zone={shlex.quote(each[1])}" for each in zones if each), "")
            return f"firewall-cmd --permanent{zone}", "--add-port={number}/{protocol}"
        case "ufw":
            return "ufw allow", "{number}/{protocol}"
        case "iptables":
            return f"{table.family}tables -I INPUT", "-p {protocol} --dport {number} -j ACCEPT"
    chain = shlex.join((table.family, table.name, verdict.chain))
    return f"nft insert rule {chain}", "{protocol} dport {number} accept"


def _remedy(name: str, command: str, option: str, ports: Sequence[Port]) -> str:
    options = dict.fromkeys(option.format(number=each.number, protocol=each.protocol) for each in ports)
    if name == "firewalld":
        return f"Run: {command} {' '.join(options)} && firewall-cmd --reload"
    commands = " && ".join(f"{command} {each}" for each in options)
    return (
        f"Run: {commands}"
        if name == "ufw"
        else f"Allow these ports in the file that {name} loads at boot. To open them now, run: {commands}"
    )


def _listed(ports: Sequence[Port]) -> str:
    return ", ".join(dict.fromkeys(f"{each.protocol.upper()} port {each.number} ({each.purpose})" for each in ports))


def _numbers(ports: Sequence[Port]) -> str:
    numbers: dict[str, list[str]] = {}
    for protocol, number in sorted({(port.protocol, port.number) for port in ports}):
        numbers.setdefault(protocol.upper(), []).append(str(number))
    return " and ".join(f"{protocol} {', '.join(listed)}" for protocol, listed in numbers.items())


def _interface_for(interfaces: Sequence[Interface], address: str) -> Interface | None:
    """Return the interface with the smallest subnet that contains the address."""
    wanted = ipaddress.ip_address(address)
    subnets = ((ipaddress.ip_network(subnet), each) for each in interfaces for subnet in each.subnets)
    fitting = [(subnet.prefixlen, each) for subnet, each in subnets if wanted in subnet]
    return max(fitting, key=lambda pair: pair[0])[1] if fitting else None


def manager_findings(facts: HostFacts, needs: Needs) -> Iterator[Problem]:
    """Report whether a network manager would remove floating addresses."""
    interfaces = dict.fromkeys(filter(None, (_interface_for(facts.interfaces, each) for each in needs.floating)))
    for each in interfaces:
        if each.manager == "NetworkManager":
            text = f"NetworkManager manages {each.name}. The cluster restores floating addresses that it removes."
            yield _NETWORKS.passed("network-manager", text, "Drain the node before you reactivate the connection.")
        elif not each.manager:
            if not facts.has_failed("nmcli"):
                text = f"Neither systemd-networkd nor NetworkManager manages {each.name}."
                yield _NETWORKS.passed("network-manager", text)
        elif each.keep_configuration in ("yes", "true", "on", "1"):
            yield _NETWORKS.passed("network-manager", f"systemd-networkd keeps floating addresses on {each.name}.")
        else:
            text = (
                f"systemd-networkd removes floating addresses from {each.name} when it restarts, which interrupts "
                "clients until the cluster has restored them."
            )
            file = shlex.quote(f"/etc/systemd/network/{each.network_file}.d/clussvc.conf")
            command = f"printf '[Network]\\nKeepConfiguration=yes\\n' | install -Dm644 /dev/stdin {file}"
            yield _NETWORKS.warning("network-manager", text, f"Run: {command} && networkctl reload")
