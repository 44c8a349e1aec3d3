"""The commands of ``nlb``: host control, queries, and the functions of NLB Manager.

The output follows nlb.exe where its format is known: one block per cluster, headed ``Cluster a.b.c.d``.
"""

from __future__ import annotations

import re
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused, connect, listed_target
from clussvc.api.requests import Change, Query, R
from clussvc.api.support.arguments import assigned
from clussvc.model.user_input.text import NotUtf8, read_text
from clussvc.model.win32 import Win32
from clussvc.nlb.config.port_rule import RuleScope
from clussvc.nlb.control import status_of_host
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import (
    ACCEPTED_BY_WINDOWS,
    FAILURES,
    STATUS_PENDING,
    CommandFailed,
    Session,
    UsageError,
    report_of,
    wait_limit,
)
from cluster_cli.nlb import health, waiting
from cluster_cli.nlb.syntax import COMMANDS, EVERY_RULE, NlbInvocation, Shape
from cluster_cli.output import render

OK, ALREADY, DRAIN_STOP, BAD_PARAMS, NOT_FOUND = 1000, 1001, 1002, 1003, 1004
STOPPED, DRAINING, SUSPENDED = 1005, 1009, 1013
ATTEMPTS_MAX: Final = 5
"""How many times a command is tried if it conflicts with a concurrent one."""
HOST_LIST_BYTES_MAX: Final = 1 << 20
HOST_LIST_LINES_MAX: Final = 1_000

_SUCCESS_TEXTS: Final = {
    ("start", OK): "started",
    ("start", ALREADY): "is already started",
    ("start", DRAIN_STOP): "started; draining was cancelled",
    ("stop", OK): "stopped",
    ("stop", ALREADY): "is already stopped",
    ("stop", DRAIN_STOP): "stopped; draining was cancelled",
    ("drainstop", OK): "is draining and will then stop",
    ("drainstop", ALREADY): "is already draining",
    ("suspend", OK): "suspended",
    ("suspend", ALREADY): "is already suspended",
    ("suspend", DRAIN_STOP): "suspended; draining was cancelled",
    ("resume", OK): "accepts control commands again, and is stopped",
    ("resume", ALREADY): "already accepts control commands",
    ("enable", OK): "handles these port rules",
    ("enable", ALREADY): "already handles these port rules",
    ("disable", OK): "no longer handles these port rules",
    ("disable", ALREADY): "already has these port rules disabled",
    ("drain", OK): "accepts no new connections for these port rules",
    ("drain", ALREADY): "is already draining these port rules",
}
_FAILURE_TEXTS: Final[Mapping[int, str]] = {
    BAD_PARAMS: "has invalid parameters; '{program} diagnose' lists them",
    NOT_FOUND: "has no port rule with that port",
    STOPPED: "is stopped; start it first ('{program} start')",
    DRAINING: "is draining to stop; start it first ('{program} start')",
    SUSPENDED: "is suspended and accepts only 'nlb resume' and 'nlb query'",
    Win32.NODE_DOWN: "was not changed, because this node has no quorum; run the command on that host",
}

_DESIRED_STATE_TEXTS: Final = {"start": "started", "stop": "stopped", "drainstop": "draining", "suspend": "suspended"}


def run(invocation: NlbInvocation, session: Session) -> Screen:
    """Run the command."""
    command = invocation.command
    if command in ("start", "stop", "drainstop", "suspend", "resume", "enable", "disable", "drain"):
        return _control(invocation, session)
    if COMMANDS[command].shape is Shape.LOCAL:
        return _local_report(invocation, session)
    return _HANDLERS[command](invocation, session)


def _block(cluster: Mapping[str, Any], lines: Iterable[str]) -> str:
    return "\n".join([f"Cluster {cluster['cluster_ip']}", *lines])


def _is_answering_host(cluster: Mapping[str, Any], wanted: str) -> bool:
    own = [host for host in cluster["hosts"] if host["node"] == cluster["here"]]
    return any(_is_host(host, _named_host(cluster, wanted), {"default_host": None}) for host in own)


def _named_host(cluster: Mapping[str, Any], wanted: str) -> str:
    """Return the number of the host whose node has this address. Any other name of a host is returned as it is."""
    if not any(_is_host(host, wanted, {"default_host": None}) for host in cluster["hosts"]):
        for host in cluster["hosts"]:
            if wanted.casefold() in host.get("node_addresses", ()):
                return str(host["id"])
    return wanted


# --- control --------------------------------------------------------------------------------------------------------


def _control(invocation: NlbInvocation, session: Session) -> Screen:
    command, waits = invocation.command, "wait" in invocation.options
    limit_s = wait_limit(invocation.options.get("wait"), given=waits, default_s=None)
    deadline_s = None if limit_s is None else time.monotonic() + limit_s
    session.confirmed = session.confirmed or "yes" in invocation.options
    session.implied = ACCEPTED_BY_WINDOWS
    clusters = _clusters(invocation, session)
    if waits:
        session.call(api.nlb.health(clusters[0]["name"]))  # Refuse before the change if the node cannot report it.
    results = [
        (cluster, control_hosts(session, cluster["name"], command, _host(invocation, cluster), invocation.ports))
        for cluster in clusters
    ]
    if waits:
        results = [(cluster, drained(session, cluster["name"], answers, deadline_s)) for cluster, answers in results]
    return describe_control(command, results)


def describe_control(
    command: str, results: Iterable[tuple[Mapping[str, Any], list[dict[str, Any]]]], program: str = "nlb"
) -> Screen:
    """Show the result of a control command for each cluster and host. Suggested commands begin with ``program``."""
    blocks, data, worst = [], [], 0
    for cluster, answers in results:
        lines = [_done_line(command, one, program) for one in answers]
        blocks.append(_block(cluster, lines))
        data.append({"cluster": cluster["cluster_ip"], "hosts": answers})
        worst = worst or next((one["status"] for one in answers if one["status"] not in (OK, ALREADY, DRAIN_STOP)), 0)
    return Screen(text="\n\n".join(blocks), data=data, status=worst)


def drained(
    session: Session, name: str, answers: list[dict[str, Any]], deadline_s: float | None
) -> list[dict[str, Any]]:
    """Wait for a drainstop, and return the final result for each host. A host that was stopped is a success."""
    nodes = [one["node"] for one in answers if one["status"] in (OK, ALREADY, STOPPED)]
    busy = waiting.await_drained(session, name, nodes, deadline_s)
    results = {node: {"status": ALREADY, "stopped": True} for node in nodes}
    results |= {one["node"]: {"status": OK, "stopped": True} for one in answers if one["status"] == OK}
    for host in busy:
        left = {"connections": host["connections"], "closing": host.get("closing", 0)}
        results[host["node"]] = {"status": STATUS_PENDING, "stopped": False, **left}
    return [one | results.get(one["node"], {}) for one in answers]


def control_hosts(
    session: Session, name: str, command: str, host: str, ports: RuleScope = EVERY_RULE
) -> list[dict[str, Any]]:
    """Run a control command, and return the result for each host. Retries if the state changed after it was read."""
    parts = (name, command, host, ports.text())

    def attempt() -> list[dict[str, Any]]:
        answers: list[dict[str, Any]] = [*map(dict, session.call(api.nlb.judge(*parts)))]
        if any(one["status"] in (OK, DRAIN_STOP) for one in answers):
            session.change(api.nlb.control(*parts))
        return answers

    return _retried(attempt)


def _retried(attempt: Callable[[], R]) -> R:
    """Make a read-modify-write change, and retry it if it conflicts with a concurrent one."""
    for count in range(1, ATTEMPTS_MAX):
        try:
            return attempt()
        except CommandRefused as refused:
            if refused.report.code != "property-changed":
                raise
            time.sleep(0.05 * count)
    return attempt()


def _done_line(command: str, answer: Mapping[str, Any], program: str) -> str:
    status = answer["status"]
    if status == STATUS_PENDING:
        left = "" if answer["connections"] is None else f", with {answer['connections']} open connection(s)"
        left += f" and {answer['closing']} closing" if answer.get("closing") else ""
        parts = f"is still draining{left}; '{program} stop' ends that at once"
    elif answer.get("stopped"):
        parts = "has no open connections and is stopped"
    else:
        parts = _SUCCESS_TEXTS.get((command, status)) or _FAILURE_TEXTS[status].format(program=program)
    return f"Host {answer['id']} ({answer['node']}) {parts}."


def _host(invocation: NlbInvocation, cluster: Mapping[str, Any]) -> str:
    """Return the host that the command selects; empty for all hosts of the cluster."""
    scope = invocation.scope
    if scope.host is not None and "local" not in invocation.options:
        return _named_host(cluster, scope.host)
    if scope.host is not None and not _is_answering_host(cluster, scope.host):
        problem = f"/local means {cluster['here']}, but the command names the host {scope.host!r}"
        raise UsageError(f"{problem}. Nothing was done; leave one of the two out.")
    if "local" in invocation.options or (scope.cluster is None and not scope.everywhere):
        return str(cluster["here"])
    return ""


def _clusters(invocation: NlbInvocation, session: Session) -> list[dict[str, Any]]:
    """Return the selected clusters; by default those in which the answering node is a host."""
    if session.client.meant_node and (invocation.scope.cluster is None or "local" in invocation.options):
        raise UsageError(
            f"{session.client.meant_node} cannot be reached without a certificate. Name it as CLUSTER:HOST."
        )
    named = invocation.scope.cluster or (invocation.args[0] if invocation.args else None)
    found: list[dict[str, Any]] = [*map(dict, session.call(api.nlb.clusters(named)))]
    if named is None:
        mine = [one for one in found if any(host["node"] == one["here"] for host in one["hosts"])]
        if not mine:
            names = ", ".join(f"{one['cluster_ip']} ({one['name']})" for one in found)
            remedy = f"name one of: {names}" if names else "create one with 'nlb create'"
            here = (
                f"{found[0]['here']} is not a host of any load-balanced cluster"
                if found
                else "There is no load-balanced cluster"
            )
            raise CommandFailed(1005, f"{here}; {remedy}.", "no-balanced-cluster")
        return mine
    return found


# --- queries --------------------------------------------------------------------------------------------------------


def _query(invocation: NlbInvocation, session: Session) -> Screen:
    blocks, data = [], []
    for cluster in _clusters(invocation, session):
        answer = session.call(api.nlb.status(cluster["name"]))
        wanted = _host(invocation, cluster)
        hosts = [host for host in answer["hosts"] if not wanted or _is_host(host, wanted, answer)]
        if not hosts:
            raise CommandFailed(NOT_FOUND, f"{cluster['cluster_ip']} has no host {wanted!r}.", "host-not-found")
        lines = [line for host in hosts for line in _state_lines(host)]
        if answer["detail"]:
            session.note(answer["detail"])
        blocks.append(_block(cluster, lines))
        codes = [status_of_host(host["state"]).value for host in hosts]
        data.append(answer | {"hosts": [host | {"status": code} for host, code in zip(hosts, codes, strict=True)]})
    return Screen(text="\n\n".join(blocks), data=data)


def _is_host(host: Mapping[str, Any], wanted: str, answer: Mapping[str, Any]) -> bool:
    if wanted == "0":
        return bool(host["id"] == answer["default_host"])
    return wanted.casefold() in (str(host["id"]), host["node"].casefold(), host["dip"].split("/")[0])


def _state_lines(host: Mapping[str, Any]) -> list[str]:
    who = f"Host {host['id']}"
    members = ", ".join(map(str, host["members"]))
    follows = "with the following host(s) as part of the cluster:"
    match host["state"]:
        case "default":
            return [f"{who} converged as DEFAULT {follows}", members]
        case "converged":
            return [f"{who} converged {follows}", members]
        case "converging":
            lines = []
            if host["entered"]:
                lines = [
                    f"{who} has entered a converging state {host['entered']} time(s) since joining the cluster",
                    "  and is still in a state of convergence.",
                ]
            reason = [f"  {host['because']}"] if host["because"] else []
            return [*lines, *reason, f"{who} converging {follows}", members]
        case "draining":
            return [f"{who} draining {follows}", members]
        case "suspended":
            return [f"{who} is suspended and takes no traffic."]
        case "stopped":
            return [f"{who} is stopped and does not know convergence status of the cluster."]
        case "disconnected":
            return [f"{who} has lost its link and takes no traffic."]
    return [f"{who} ({host['node']}) is unknown: {host['because'] or 'no heartbeat was received from it'}."]


def _query_port(invocation: NlbInvocation, session: Session) -> Screen:
    blocks, data, status = [], [], 0
    for cluster in _clusters(invocation, session):
        answer = session.call(api.nlb.port_status(cluster["name"], invocation.ports.text()))
        wanted = _host(invocation, cluster)
        lines = []
        for rule in answer["rules"]:
            lines.append(f"Retrieving state for port rule {rule['title']}")
            for host in rule["hosts"]:
                if wanted and not _is_host(host, wanted, answer):
                    continue
                share = "" if host["buckets"] is None else f", {host['buckets']} of {cluster['buckets']} buckets"
                lines.append(f"Host {host['id']}: rule is {host['state']}{share}")
                lines += [f"  {host['because']}"] if host["because"] else []
                lines += [f"  Packets: {_counted(host['packets'])}"] if host["packets"] else []
        if answer["packets"] and answer["rules"]:
            lines.append(f"Packets of all rules here: {_counted(answer['packets'])}")
        if not answer["rules"]:
            lines, status = [f"Port rule not found: no rule contains {invocation.ports.text()}"], NOT_FOUND
        blocks.append(_block(cluster, lines))
        data.append(answer)
    return Screen(text="\n\n".join(blocks), data=data, status=status)


def _counted(packets: Mapping[str, Any]) -> str:
    """Format packet counters as nlb.exe does."""
    return f"Accepted={packets['accepted']}, Dropped={packets['dropped']}"


def _packet_lines(packets: Mapping[str, Any] | None) -> list[str]:
    """Return a table of packet counters by rule, and one by reason if there are any."""
    if not packets:
        return ["Unknown: the host is not running on this node."]
    rows = [*packets.get("by_rule", {}).items(), ("(total, including those without a rule)", packets)]
    lines = [f"{'Port rule':<40} {'Accepted':>12} {'Dropped':>12}", f"{'-' * 40} {'-' * 12} {'-' * 12}"]
    lines += [f"{title:<40} {counted['accepted']:>12} {counted['dropped']:>12}" for title, counted in rows]
    reasons = packets.get("by_reason", {})
    if reasons:
        lines += ["", f"{'Reason':<40} {'Packets':>12}", f"{'-' * 40} {'-' * 12}"]
        lines += [f"{reason:<40} {count:>12}" for reason, count in reasons.items()]
    return lines


def _params(cluster: Mapping[str, Any], answer: Mapping[str, Any]) -> list[str]:
    return [
        "Retrieving parameters",
        *_parameter_lines(answer["parameters"]),
        "",
        *_rule_lines(answer["rules"]),
        "",
        "Statistics:",
        "",
        f"{'Number of active connections':<36}= {_or_unknown(answer['statistics'].get('connections'))}",
        f"{'Number of descriptors allocated':<36}= {_or_unknown(answer['statistics'].get('descriptors'))}",
    ]


def _display(cluster: Mapping[str, Any], answer: Mapping[str, Any]) -> list[str]:
    here = [host for host in answer["hosts"] if host["node"] == cluster["here"]]
    return [
        "=== Configuration: ===",
        "",
        *_parameter_lines(answer["parameters"]),
        "",
        *_rule_lines(answer["rules"]),
        "",
        "=== Event messages: ===",
        "",
        *(f"{render.utc(one['at_ms'])}  {one['id']:>3}  {one['text']}" for one in answer["events"]),
        "",
        "=== IP configuration: ===",
        "",
        *answer["addresses"],
        "",
        "=== Packets: ===",
        "",
        *_packet_lines(answer["packets"]),
        "",
        "=== Current state: ===",
        "",
        *(line for host in here for line in _state_lines(host)),
    ]


def _local_report(invocation: NlbInvocation, session: Session) -> Screen:
    """Run a query that only the answering node's host answers."""
    clusters, host = _clusters(invocation, session), invocation.scope.host
    if host and not all(_is_answering_host(cluster, host) for cluster in clusters):
        command = f"nlb {invocation.command}"
        problem = f"'{command}' reports only on the contacted node, and cannot select the host {host!r}"
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f"{problem}. Run '{command} {invocation.scope.cluster}' on that node.",
            "bad-syntax",
        )
    query, lines_of = _LOCAL_REPORTS[invocation.command]
    answers = [session.call(query(cluster["name"])) for cluster in clusters]
    blocks = (_block(cluster, lines_of(cluster, answer)) for cluster, answer in zip(clusters, answers, strict=True))
    return Screen(text="\n\n".join(blocks), data=answers)


def _parameter_lines(pairs: Iterable[Sequence[Any]]) -> list[str]:
    return [f"{name:<26}= {value}".rstrip() for name, value in pairs]


_RULE_HEADER: Final = (
    "      VIP       Start  End  Prot   Mode   Pri Load Affinity",
    "--------------- ----- ----- ---- -------- --- ---- --------",
)


def _rule_lines(rules: Sequence[Mapping[str, Any]]) -> list[str]:
    lines = [f"PortRules ({len(rules)}):", "", *_RULE_HEADER]
    for rule in rules:
        priority = rule["priority"] if rule["mode"] == "Single" else ""
        load = ("Eql" if rule["load"] is None else rule["load"]) if rule["mode"] == "Multiple" else ""
        affinity = rule["affinity"] if rule["mode"] == "Multiple" else ""
        lines.append(
            f"{rule['vip']:<15} {rule['start']:>5} {rule['end']:>5} {rule['protocol']:<4} {rule['mode']:<8}"
            f" {priority!s:>3} {load!s:>4} {affinity}".rstrip()
        )
    return lines


def _or_unknown(value: object) -> object:
    return "unknown (the host is stopped)" if value is None else value


def _reload(cluster: Mapping[str, Any], answer: Mapping[str, Any]) -> list[str]:
    if answer["in_use"]:
        return ["The current parameters are in use; changes are applied automatically."]
    return [answer["because"]]


def _connections(cluster: Mapping[str, Any], answer: Mapping[str, Any]) -> list[str]:
    table = [
        f"{one['protocol']:<5} {one['client']:<47} {one['server']:<47} {one['state']}".rstrip()
        for one in answer["connections"]
    ]
    return [f"{answer['count']} connection(s) are tracked", *table]


def _history(cluster: Mapping[str, Any], answer: Mapping[str, Any]) -> list[str]:
    lines = [f"{render.utc(one['at_ms'])}  {one['state']:<12} {one['because']}".rstrip() for one in answer["steps"]]
    return lines or ["This node has not converged since it started."]


def _explain(invocation: NlbInvocation, session: Session) -> Screen:
    cluster, protocol, client, server = invocation.args
    return explain_packet(session, cluster, protocol, client, server, invocation.options.get("flags", ""))


def explain_packet(session: Session, cluster: str, protocol: str, client: str, server: str, flags: str) -> Screen:
    """Show which host accepts a packet, and why."""
    answer = session.call(api.nlb.explain(cluster, protocol, client, server, flags))
    return Screen(text=_block(answer, answer["sentences"]), data=answer)


def _ip2mac(invocation: NlbInvocation, session: Session) -> Screen:
    import ipaddress

    from clussvc.nlb.mac import OperationMode, cluster_mac, mac_text

    given = invocation.args[0]
    try:
        address = ipaddress.ip_address(given)
    except ValueError:
        raise UsageError(f"{given!r} is not an address; give one such as 192.0.2.10.") from None
    macs = {mode.value: mac_text(cluster_mac(mode, address)) for mode in OperationMode}
    lines = [
        f"{'Cluster:':<22}{address}",
        f"{'Unicast MAC:':<22}{macs['unicast']}",
        f"{'Multicast MAC:':<22}{macs['multicast']}",
        f"{'IGMP Multicast MAC:':<22}{macs['igmp']}",
    ]
    return Screen(text="\n".join(lines), data={"cluster": str(address), **macs})


# --- NLB Manager functions --------------------------------------------------------------------------------------------


def _rule(invocation: NlbInvocation, session: Session) -> Screen:
    cluster, *rest = invocation.args
    if len(rest) == 1 or (rest and rest[0].casefold() not in ("add", "remove", "set")):
        raise CommandFailed(
            Win32.INVALID_PARAMETER,
            f'After {cluster!r} write: add "RULE", remove "RULE" or set "RULE".',
            "bad-argument",
        )
    if not rest:
        return rules_screen(session, cluster)
    resource, probe = invocation.options.get("resource", ""), invocation.options.get("probe", "")
    return edit_rules(session, cluster, rest[0].casefold(), rest[1], resource, _as_probe(probe))


def edit_rules(session: Session, cluster: str, action: str, rule: str, resource: str = "", probe: str = "") -> Screen:
    """Add, set or remove a port rule, and show the rules."""
    rule = re.sub(r"(?<=probe=)https?://\S+", lambda url: _as_probe(url[0]), rule)
    _retried(lambda: session.change(api.nlb.edit_rules(cluster, action, rule, resource, probe)))
    return rules_screen(session, cluster)


def rules_screen(session: Session, cluster: str) -> Screen:
    """Show the port rules with their resources and probes."""
    answer = session.call(api.nlb.clusters(cluster))[0]
    lines = [f"Cluster {answer['cluster_ip']}", *_rule_lines(answer["rules"])]
    bound = [f"{one['title']} is bound to resource '{one['resource']}'" for one in answer["rules"] if one["resource"]]
    bound += [f"{one['title']} is probed: {one['probe']}" for one in answer["rules"] if one["probe"]]
    return Screen(text="\n".join([*lines, *([""] if bound else []), *bound]), data=answer)


def _as_probe(text: str) -> str:
    """Convert a local URL to a probe: http://localhost:8080/health becomes http:8080/health."""
    url = re.fullmatch(r"http://(localhost|127\.0\.0\.1|\[::1\])(?::(\d+))?(/.*)?", text, re.IGNORECASE)
    if url is not None:
        return f"http:{url[2] or ''}{url[3] or '/'}"
    if "://" in text:
        reason = "each host probes its own server; write http:PORT/PATH, such as http:8080/health"
        raise UsageError(f"{text!r} is not a valid probe: {reason}.")
    return text


def _weight(invocation: NlbInvocation, session: Session) -> Screen:
    return change_hosts(session, invocation.args[0], api.nlb.set_weight(*invocation.args))


def _add_host(invocation: NlbInvocation, session: Session) -> Screen:
    priority, dip = invocation.options.get("priority", ""), invocation.options.get("dip", "")
    cluster, node = invocation.args
    return change_hosts(session, cluster, api.nlb.add_host(cluster, node, priority, dip))


def _remove_host(invocation: NlbInvocation, session: Session) -> Screen:
    return change_hosts(session, invocation.args[0], api.nlb.remove_host(*invocation.args))


def change_hosts(session: Session, cluster: str, change: Change) -> Screen:
    """Make a change to the hosts' parameters, and show the hosts."""
    _retried(lambda: session.change(change))
    return _hosts_screen(session, cluster)


def _hosts_screen(session: Session, cluster: str) -> Screen:
    answer = session.call(api.nlb.clusters(cluster))[0]
    lines = [f"Cluster {answer['cluster_ip']}"]
    for host in answer["hosts"]:
        extra = "".join(f" {name}={value}" for name, value in host["shares"])
        state = _DESIRED_STATE_TEXTS[host["wish"]]
        lines.append(f"Host {host['id']:<2} {host['node']:<15} {host['dip'] or '-':<18} {state}{extra}")
    return Screen(text="\n".join(lines), data=answer)


def _create(invocation: NlbInvocation, session: Session) -> Screen:
    name = invocation.args[0]
    options = invocation.options
    missing = [f"/{option}" for option in ("ip", "mask", "hosts") if not options.get(option)]
    if missing:
        raise UsageError(f"'nlb create' needs {', '.join(missing)}; 'nlb help' shows the syntax.")
    parameters = {
        "ClusterIPAddress": options["ip"].strip("[]"),
        "ClusterNetworkMask": options["mask"],
        "OperationMode": options.get("mode") or "unicast",
        "ClusterName": options.get("fullname") or "",
        "Interface": options.get("interface") or "",
    }
    rules = [rule for rule in invocation.repeated.get("rule", ()) if rule]
    return create_farm(session, name, options.get("group") or name, options["hosts"], rules, parameters)


def create_farm(
    session: Session, name: str, group: str, host_list: str, rules: Sequence[str], parameters: Mapping[str, str]
) -> Screen:
    """Create a load-balancing resource, and its parallel group if that is new. Commas separate the hosts."""
    if ":" in name:
        raise UsageError(f"The name {name!r} must not contain a colon, which separates cluster and host in commands.")
    hosts = [host.strip() for host in host_list.split(",") if host.strip()]
    known = {str(one["name"]).casefold() for one in session.call(api.group.status())}
    private = [assigned(key, [value]) for key, value in parameters.items() if value]
    private.append(assigned("HostParameters", [f"{host} priority={at}" for at, host in enumerate(hosts, start=1)]))
    if rules:
        private.append(assigned("PortRules", [*rules]))
    changes: list[Change] = []
    if group.casefold() not in known:
        changes.append(api.group.create(group))
        changes.append(api.group.set_properties(group, [assigned("GroupType", ["Parallel"])], []))
        changes.append(api.group.set_owners(group, hosts))
    changes.append(api.resource.create(name, "Network Load Balancing", group, False, [], private))
    nodes = [str(one["name"]) for one in session.call(api.node.status())]
    other_nodes = [node for node in nodes if node.casefold() not in {host.casefold() for host in hosts}]
    changes += [api.resource.remove_owner(name, node) for node in other_nodes]
    session.change_many(changes)
    for farm in session.call(api.nlb.health(name)):
        if farm.get("tolerance"):
            session.note(farm["tolerance"])
    session.note(f"Start it with 'cluster group start \"{group}\"'.")
    return _hosts_screen(session, name)


def diagnose_farms(session: Session, named: str | None) -> Screen:
    """Show the problems of the named farm, or of all."""
    blocks, data = [], []
    worst = 0
    for cluster in session.call(api.nlb.clusters(named)):
        answer = session.call(api.nlb.diagnose(cluster["name"]))
        findings = answer["findings"]
        lines = findings or ["No problems were found, and all hosts agree."]
        if answer.get("tolerance"):
            lines = [*lines, answer["tolerance"]]
        worst = BAD_PARAMS if findings else worst
        blocks.append(_block(cluster, lines))
        data.append(answer)
    return Screen(text="\n\n".join(blocks) or "There is no load-balanced cluster.", data=data, status=worst)


def _host_list(invocation: NlbInvocation, session: Session) -> Screen:
    what, file = invocation.args
    if what.casefold() == "save":
        return _save_host_list(session, Path(file))
    if what.casefold() == "load":
        return _load_host_list(Path(file))
    raise UsageError(f"{what!r} is neither save nor load.")


def _save_host_list(session: Session, path: Path) -> Screen:
    addresses = session.call(api.nlb.host_list())
    try:
        path.write_text("".join(f"{address}\n" for address in addresses))
    except OSError as error:
        raise CommandFailed(Win32.INVALID_FUNCTION, f"{path} cannot be written: {error.strerror}.", "file") from error
    return Screen(text=f"{len(addresses)} host(s) were written to {path}.", data=addresses)


def _load_host_list(path: Path) -> Screen:
    """Query every host in the file. Those that cannot be administered are shown with the reason."""
    try:
        with path.open("rb") as file:
            raw = file.read(HOST_LIST_BYTES_MAX + 1)
        text = read_text(raw, path)
    except OSError as error:
        raise CommandFailed(Win32.INVALID_FUNCTION, f"{path} cannot be read: {error.strerror}.", "file") from error
    except NotUtf8 as error:
        raise UsageError(f"{error}.") from error
    targets = [target for line in text.splitlines() if (target := listed_target(line))]
    if len(raw) > HOST_LIST_BYTES_MAX or len(targets) > HOST_LIST_LINES_MAX:
        raise UsageError(f"{path} is too long; a host list has at most {HOST_LIST_LINES_MAX} lines.")
    lines = []
    data: list[dict[str, Any]] = []
    for target in targets:
        try:
            with connect(target) as client:
                found = client.send(api.nlb.clusters(None))
        except FAILURES as error:
            message = report_of(error).message
            lines.append(f"{target}: {message}")
            data.append({"target": target, "error": message})
            continue
        names = ", ".join(f"{one['cluster_ip']} ({one['name']})" for one in found)
        here = found[0]["here"] if found else "it"
        lines.append(f"{target}: {here} knows {names or 'no load-balanced cluster'}")
        data.append({"target": target, "clusters": found})
    return Screen(text="\n".join(lines) or f"{path} lists no hosts.", data=data)


_Lines = Callable[[Mapping[str, Any], Mapping[str, Any]], list[str]]
_LOCAL_REPORTS: Final[Mapping[str, tuple[Callable[[str], Query[Any]], _Lines]]] = {
    "reload": (api.nlb.reload, _reload),
    "display": (api.nlb.display, _display),
    "params": (api.nlb.params, _params),
    "connections": (api.nlb.connections, _connections),
    "history": (api.nlb.history, _history),
}
_HANDLERS: Final[Mapping[str, Callable[[NlbInvocation, Session], Screen]]] = {
    "query": _query,
    "health": lambda invocation, session: health.show_health(session, invocation.scope.cluster),
    "queryport": _query_port,
    "ip2mac": _ip2mac,
    "explain": _explain,
    "create": _create,
    "delete": waiting.delete,
    "addhost": _add_host,
    "removehost": _remove_host,
    "rule": _rule,
    "weight": _weight,
    "hostlist": _host_list,
    "diagnose": lambda invocation, session: diagnose_farms(session, invocation.scope.cluster),
}
