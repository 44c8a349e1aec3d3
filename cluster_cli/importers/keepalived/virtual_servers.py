"""Reports on IPVS virtual servers, each with its counterpart in Network Load Balancing."""

from __future__ import annotations

from cluster_cli.importers.keepalived.plan import Plan
from cluster_cli.importers.keepalived.syntax import Statement


def report_virtual_servers(root: Statement, plan: Plan) -> None:
    """Report each virtual server. NLB has no director, so it cannot be set up from the director's file."""
    for server in root.all("virtual_server"):
        plan.report(server.where, f"virtual_server {' '.join(server.arguments)}: {_counterpart(server, root)}")
        server.dismiss()
        plan.note(
            "Network Load Balancing (NLB) runs on the real servers, which must share a subnet with the virtual address."
            " It has no director, scheduler or NAT, and its address cannot also be an IP Address resource."
        )


def _counterpart(server: Statement, root: Statement) -> str:
    services = [server.arguments]
    if server.value() == "group":
        groups = [each for each in root.children if each.keyword == "virtual_server_group"]
        named = [each for each in groups if each.arguments == server.arguments[1:]]
        services = [[entry.keyword, *entry.arguments] for each in named for entry in each.children]
    protocol = server.text("protocol").upper() or "TCP"
    if protocol not in ("TCP", "UDP"):
        return f"NLB has no port rules for {protocol}"
    sticky = server.all("persistence_timeout") or {server.text("lb_algo"), server.text("lvs_sched")} & {"sh", "mh"}
    affinity = "network" if server.all("persistence_granularity") else "single" if sticky else "none"
    real = server.all("real_server")
    hosts = ", ".join(f"{each.value()} (weight {each.text('weight') or 1})" for each in real) or "the real servers"
    rules = " and ".join(map(_service, services)) or "its addresses"
    text = f"the counterpart is an NLB cluster on {hosts} with a {protocol} port rule for {rules}, affinity {affinity}"
    ports = {port for each in real for port in each.arguments[1:2]}
    if ports - {port for each in services for port in each[1:2]}:
        text += "; the servers must listen on the virtual port"
    return text


def _service(words: list[str]) -> str:
    if words[0] == "fwmark":
        return f"the addresses and ports of {' '.join(words)}"
    return f"{words[0]} port {words[1]}" if words[1:] not in ([], ["0"]) else f"all ports of {words[0]}"
