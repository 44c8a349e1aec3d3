"""Parser of the nlb.exe syntax: from command-line words to a typed :class:`NlbInvocation`.

``nlb COMMAND [port scope] [scope] [/option[:argument] ...]``

- scope: ``CLUSTER[:HOST]``, ``all local``, ``all global``, or nothing for the clusters of this node.
- port scope: ``VIP[:PORT|:all]``, ``all[:PORT|:all]``, ``PORT`` alone, or nothing for every rule.
- CLUSTER: the cluster's primary address, its full Internet name, or the name of its resource.
- HOST: a host's number, its dedicated address, or the name of its node; 0 is the default host.

An IPv6 address is put in brackets where a colon may follow: ``[2001:db8::1]:2``. The remote control options of nlb.exe
(``/PASSW``, ``/PORT``, ``/DEST``) are accepted with a note, because certificates replace them.

This module only parses and has no side effects. Errors are raised as SyntaxProblem.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, unique
from typing import Final, NamedTuple

from clussvc.model.user_input.text import DASHES, normalize_name, without_quotes
from clussvc.nlb.config.port_rule import RuleScope, parse_scope
from cluster_cli.cluster_exe.syntax import SyntaxProblem, is_option

ARGS_MAX: Final = 64
TIMEOUT_MS_MAX: Final = 600_000

_SCOPE = "[{CLUSTER[:HOST] | all {local | global}}]"


@unique
class Shape(Enum):
    """The arguments that select hosts and port rules, as the help shows them."""

    SCOPE = _SCOPE
    LOCAL = "[{CLUSTER | all [local]}]"
    """Answered by this node only."""
    CLUSTER = "[{CLUSTER | all}]"
    """About all hosts."""
    PORT_SCOPE = "[{VIP[:{PORT | all}] | all[:{PORT | all}]}] " + _SCOPE
    ONE_PORT = "[VIP:]PORT " + _SCOPE


class Words(NamedTuple):
    """Command-specific arguments, and the range for their number."""

    usage: str
    least: int
    most: int


class CommandSpec(NamedTuple):
    """The grammar of one command."""

    name: str
    shape: Shape | Words
    help: str
    options: tuple[str, ...] = ()
    """Options that only this command has."""
    aliases: tuple[str, ...] = ()

    @property
    def args_usage(self) -> str:
        """Its arguments, as the help shows them."""
        return self.shape.usage if isinstance(self.shape, Words) else self.shape.value


_COMMANDS = (
    CommandSpec("help", Words("", 0, 0), "Show this help.", aliases=("?", "h")),
    CommandSpec("query", Shape.SCOPE, "Show each host's convergence state and the hosts it converged with."),
    CommandSpec(
        "health",
        Shape.CLUSTER,
        "Show the health of the whole cluster: each host's state, share, connections, packets and probes.",
    ),
    CommandSpec(
        "suspend", Shape.SCOPE, "Stop, and refuse every control command except resume and query.", options=("yes",)
    ),
    CommandSpec("resume", Shape.SCOPE, "Accept control commands again; the host stays stopped."),
    CommandSpec("start", Shape.SCOPE, "Start handling traffic; this also cancels a drainstop."),
    CommandSpec("stop", Shape.SCOPE, "Stop handling traffic at once; open connections are lost.", options=("yes",)),
    CommandSpec(
        "drainstop",
        Shape.SCOPE,
        "Accept no new connections, let open ones finish, then stop; /wait[:SECONDS] waits for that.",
        options=("wait", "yes"),
    ),
    CommandSpec("enable", Shape.PORT_SCOPE, "Resume handling traffic for the rule that contains the port."),
    CommandSpec("disable", Shape.PORT_SCOPE, "Stop handling traffic for the rule on these hosts.", options=("yes",)),
    CommandSpec(
        "drain",
        Shape.PORT_SCOPE,
        "Accept no new connections for the rule on these hosts; open ones continue.",
        options=("yes",),
    ),
    CommandSpec("queryport", Shape.ONE_PORT, "Show the state and packet counters of the rule that contains the port."),
    CommandSpec(
        "reload", Shape.LOCAL, "Show whether the current parameters are in use; they are reloaded automatically."
    ),
    CommandSpec("display", Shape.LOCAL, "Show this node's parameters, recent events, addresses and state."),
    CommandSpec("params", Shape.LOCAL, "Show this node's parameters, rules and statistics."),
    CommandSpec("ip2mac", Words("ADDRESS", 1, 1), "Show a cluster's MAC address in each mode."),
    CommandSpec(
        "explain",
        Words("CLUSTER {tcp|udp|icmp|gre|ipsec} CLIENT[:PORT] SERVER[:PORT]", 4, 4),
        "Show which host accepts a packet, and why; /flags:{syn|fin|rst} sets TCP flags.",
        options=("flags",),
        aliases=("filter",),
    ),
    CommandSpec(
        "connections", Shape.LOCAL, "Show the connections that this node keeps although they now hash to another host."
    ),
    CommandSpec("history", Shape.LOCAL, "Show this node's convergence history, newest last."),
    CommandSpec(
        "create",
        Words("NAME", 1, 1),
        "Create a load-balanced cluster: /ip:A /mask:M /hosts:N,... [/mode:{unicast|multicast|igmp}] [/interface:I] "
        "[/group:GROUP] [/fullname:NAME] [/rule:RULE ...].",
        options=("ip", "mask", "mode", "interface", "group", "hosts", "rule", "fullname"),
    ),
    CommandSpec(
        "delete",
        Words("CLUSTER", 1, 1),
        "Stop and delete a load-balanced cluster; /all: with the other resources of its group; /yes: do not ask.",
        options=("all", "yes"),
    ),
    CommandSpec(
        "addhost",
        Words("CLUSTER NODE", 2, 2),
        "Add a node as a host: [/priority:N] [/dip:ADDRESS].",
        options=("priority", "dip"),
    ),
    CommandSpec("removehost", Words("CLUSTER NODE", 2, 2), "Remove a host."),
    CommandSpec(
        "rule",
        Words("CLUSTER [{add | remove | set} RULE]", 1, 3),
        "List or edit the port rules of all hosts: 'rule WEB add \"All 80-80 TCP Multiple Single\"'. With add and set, "
        "/resource:NAME or /probe:PROBE names what the rule follows on each host.",
        options=("resource", "probe"),
    ),
    CommandSpec(
        "weight",
        Words("CLUSTER NODE [VIP:]PORT {WEIGHT | equal}", 4, 4),
        "Set a node's load weight (0..100) in a multiple-host rule, or its priority in a single-host rule.",
    ),
    CommandSpec(
        "hostlist",
        Words("{save | load} FILE", 2, 2),
        "Save the hosts' addresses to a file, one HOST:PORT per line, or query all hosts in such a file.",
    ),
    CommandSpec("diagnose", Shape.CLUSTER, "Show problems and differences between hosts, with remedies."),
)

COMMANDS: Final[Mapping[str, CommandSpec]] = {spec.name: spec for spec in _COMMANDS}
_COMMANDS_BY_NAME: Final = {word: spec for spec in _COMMANDS for word in (spec.name, *spec.aliases)}

_IGNORED_OPTION_NOTES: Final = {
    "passw": "There is no remote password; certificates control access (see 'cluster admincert').",
    "port": "Remote control uses the service's administration port, not port 2504.",
    "dest": "/dest only selects a host; node addresses come from the certificate directory.",
}
"""Notes on the nlb.exe options that are unnecessary here."""

TERMS: Final = {
    "CLUSTER": "The load-balanced cluster's primary address, full name or resource name.",
    "HOST": "A host's number or dedicated address, or its node's name or address; 0 is the default host.",
    "/cluster:NAME": "A remote failover cluster; it needs a certificate.",
    "/local": "Only this node's host.",
    "/yes": "Do not ask before the last serving host stops, or before delete.",
    "/timeout MS": "Accepted for compatibility. Commands wait for the outcome of their change.",
    "/passw, /port, /dest": "Accepted with a note. If a command names no host, /dest selects one.",
    "--output json": "Print data, with the status of each host.",
    "--socket PATH": "The socket of the local cluster service.",
}
"""The arguments and options that several commands share."""

STATUSES: Final = {
    997: "drainstop /wait: a host is still draining, and continues to.",
    1003: "Invalid parameters: diagnose found a problem.",
    1004: "No such rule, host or cluster.",
    1005: "The host is stopped, or does not run on this node.",
    1009: "The host is draining before it stops.",
    1013: "The host is suspended.",
    1223: "The command was not confirmed, or a start cancelled the drain that it waited for.",
    5050: "This node has no quorum, so it can control only its own host.",
}
"""The statuses of failures."""

_FLAGS: Final = ("local", "all", "yes")
_EMPTY_MEANS_NONE: Final = ("resource", "probe", "dip", "fullname", "flags")
_GENERAL: Final = ("passw", "port", "dest", "timeout", "local", "cluster")


@dataclass(frozen=True, slots=True, kw_only=True)
class HostScope:
    """The hosts that a command selects."""

    cluster: str | None = None
    """The cluster's address or name; None for all clusters."""
    host: str | None = None
    """A host's number, address or name; None for all hosts of a named cluster."""
    everywhere: bool = False
    """``all global``: all hosts of this node's clusters. Without it and without a cluster, only this node."""


EVERY_RULE: Final = RuleScope()


@dataclass(frozen=True, slots=True, kw_only=True)
class NlbInvocation:
    """A parsed ``nlb`` command."""

    command: str
    scope: HostScope = HostScope()
    ports: RuleScope = EVERY_RULE
    """The selected port rules."""
    args: tuple[str, ...] = ()
    options: Mapping[str, str]
    """Arguments by lower-case option name. An option without an argument has an empty string."""
    repeated: Mapping[str, tuple[str, ...]]
    """All arguments of options that may be repeated (``/rule``)."""
    notes: tuple[str, ...] = ()
    """Notes about nlb.exe options that are unnecessary here."""

    @property
    def target(self) -> str | None:
        """The failover cluster to connect to; None for the local one."""
        named = self.options.get("cluster")
        return None if named in (None, "", ".") else named


def parse(args: Sequence[str]) -> NlbInvocation:
    """Parse a command line without the program name. Raises SyntaxProblem."""
    if len(args) > ARGS_MAX:
        raise SyntaxProblem(f"The command has {len(args)} arguments; the maximum is {ARGS_MAX}.")
    plain, options, repeated, notes = _split(args)
    if not plain or "?" in options:
        return NlbInvocation(command="help", options=options, repeated=repeated)
    spec = _COMMANDS_BY_NAME.get(plain[0].casefold())
    if spec is None:
        raise SyntaxProblem(f"{plain[0]!r} is not a command; the commands are: {', '.join(COMMANDS)}.")
    for name in options:
        if name not in _GENERAL and name not in spec.options:
            known = ", ".join(f"/{each}" for each in (*spec.options, "timeout", "local", "cluster"))
            raise SyntaxProblem(f"'nlb {spec.name}' has no option /{name}; it has: {known}.")
    rest = plain[1:]
    scope, ports = HostScope(), RuleScope()
    own: tuple[str, ...] = ()
    match spec.shape:
        case Shape.SCOPE:
            scope = _scope(spec, rest)
        case Shape.LOCAL | Shape.CLUSTER:
            scope = _cluster_scope(spec, rest)
        case Shape.PORT_SCOPE:
            if rest:
                ports, rest = parse_port_scope(rest[0]), rest[1:]
            scope = _scope(spec, rest)
        case Shape.ONE_PORT:
            if not rest:
                raise SyntaxProblem("'nlb queryport' needs a port: nlb queryport [VIP:]PORT.")
            ports = parse_port_scope(rest[0])
            if ports.port is None:
                raise SyntaxProblem(f"{rest[0]!r} does not specify a port; write PORT or VIP:PORT.")
            scope = _scope(spec, rest[1:])
        case Words(_, least, most):
            _check_count(spec, rest, least, most)
            own = tuple(rest)
    _check_effects(spec, own, options)
    notes += tuple(_parts_without_effect(spec, scope, own, options))
    if options.get("dest") and spec.shape in (Shape.SCOPE, Shape.PORT_SCOPE) and scope.host is None:
        # /dest selects a host: nlb.exe sends the command to that address, so only the host with that address acts.
        scope = scope if options["dest"] == scope.cluster else HostScope(cluster=scope.cluster, host=options["dest"])
    if "local" in options and scope.cluster is None:
        scope = HostScope()
    return NlbInvocation(
        command=spec.name, scope=scope, ports=ports, args=own, options=options, repeated=repeated, notes=notes
    )


def _parts_without_effect(
    spec: CommandSpec, scope: HostScope, own: Sequence[str], options: Mapping[str, str]
) -> Iterator[str]:
    """Yield a note for each harmless part of the command that has no effect."""
    if scope.host and spec.shape is Shape.CLUSTER:
        yield f"'nlb {spec.name}' reports on all hosts, not only on {scope.host!r}."
    clears = spec.name == "rule" and len(own) > 1 and own[1].casefold() == "set"
    for name in _EMPTY_MEANS_NONE:
        if options.get(name) == "" and not clears:
            yield f"/{name} has an empty value, which means none."


def _check_effects(spec: CommandSpec, own: Sequence[str], options: Mapping[str, str]) -> None:
    """Refuse options that the command would otherwise ignore."""
    if "local" in options and (spec.name == "delete" or (spec.name == "rule" and own[1:])):
        raise SyntaxProblem(f"'nlb {spec.name}' changes the cluster for all hosts; leave /local out.")
    if "local" in options and spec.name in ("create", "addhost", "removehost", "weight"):
        raise SyntaxProblem(f"'nlb {spec.name}' acts on the hosts that it names; leave /local out.")
    edit = own[1].casefold() if own[1:] else ""
    for name, value in options.items():
        if name in _FLAGS and value:
            raise SyntaxProblem(f"/{name} takes no argument, but {value!r} was given.")
        may_be_empty = name in (*_FLAGS, "wait", *_EMPTY_MEANS_NONE)
        if not value.strip() and name in ("cluster", "dest", *spec.options) and not may_be_empty:
            raise SyntaxProblem(f"/{name} has an empty value; give one, or leave /{name} out.")
        if name in ("resource", "probe") and edit not in ("add", "set"):
            raise SyntaxProblem(f"/{name} belongs to 'nlb rule CLUSTER add' and 'set'; leave it out here.")


def _split(
    args: Sequence[str],
) -> tuple[list[str], dict[str, str], dict[str, tuple[str, ...]], tuple[str, ...]]:
    """Split into positional arguments, options, repeated options and notes."""
    plain: list[str] = []
    options: dict[str, str] = {}
    repeated: dict[str, tuple[str, ...]] = {}
    notes: list[str] = []
    rest = list(args)
    while rest:
        token = rest.pop(0)
        if not normalize_name(token):
            raise SyntaxProblem("One of the arguments is empty; give a name, or leave it out.")
        if len(token) > 1 and token[0] in DASHES:
            raise SyntaxProblem(f"{token!r} begins with a typographic dash; type '-' or '/'.")
        if not is_option(token):
            plain.append(without_quotes(token).strip())
            continue
        name, colon, argument = token.lstrip("/-").partition(":")
        if not colon and "=" in name:
            name, colon, argument = name.partition("=")
        name = name.casefold()
        if name in ("?", "h", "help"):
            name = "?"
        if name in ("passw", "port", "dest", "timeout") and not colon and rest and rest[0][:1] not in "/-":
            # nlb.exe takes the next word as the argument of these options.
            argument = rest.pop(0)
        if name in options and name != "rule":
            raise SyntaxProblem(f"/{name} was given twice.")
        if name in _IGNORED_OPTION_NOTES:
            notes.append(_IGNORED_OPTION_NOTES[name])
        if name == "timeout" and not (argument.isdecimal() and 0 < int(argument) <= TIMEOUT_MS_MAX):
            raise SyntaxProblem(f"/timeout needs milliseconds, 1 to {TIMEOUT_MS_MAX}: /timeout 2000.")
        options[name] = argument
        repeated[name] = (*repeated.get(name, ()), argument)
    return plain, options, repeated, tuple(notes)


def _check_count(spec: CommandSpec, rest: Sequence[str], least: int, most: int) -> None:
    if len(rest) < least:
        raise SyntaxProblem(f"'nlb {spec.name}' needs: {spec.args_usage}.")
    if len(rest) > most:
        raise SyntaxProblem(f"Unexpected argument {rest[most]!r} for 'nlb {spec.name} {spec.args_usage}'.")


def _scope(spec: CommandSpec, rest: Sequence[str]) -> HostScope:
    if not rest:
        return HostScope()
    if rest[0].casefold() == "all":
        if len(rest) != 2 or rest[1].casefold() not in ("local", "global"):
            raise SyntaxProblem("After 'all' write 'local' (this node) or 'global' (all hosts of its clusters).")
        return HostScope(everywhere=rest[1].casefold() == "global")
    _check_count(spec, rest, 0, 1)
    cluster, host = split_colon(rest[0])
    if rest[0].endswith(":") and not host and rest[0].count(":") == 1:
        raise SyntaxProblem(f"{rest[0]!r} has no host after the colon; write CLUSTER or CLUSTER:HOST.")
    if not cluster:
        raise SyntaxProblem(f"{rest[0]!r} has no cluster name; write CLUSTER or CLUSTER:HOST.")
    return HostScope(cluster=cluster, host=host or None)


def _cluster_scope(spec: CommandSpec, rest: Sequence[str]) -> HostScope:
    local, words = spec.shape is Shape.LOCAL, [each.casefold() for each in rest]
    if words == ["all", "local" if local else "global"]:
        return HostScope()
    if local and words == ["all", "global"]:
        raise SyntaxProblem(f"'nlb {spec.name}' reports only on the contacted node; 'nlb health' shows all hosts.")
    _check_count(spec, rest, 0, 1)
    if not rest or rest[0].casefold() == "all":
        return HostScope()
    cluster, host = split_colon(rest[0])
    if host and spec.name == "health":
        raise SyntaxProblem(f"'nlb {spec.name}' reports on all hosts, and cannot select the host {host!r}.")
    return HostScope(cluster=cluster, host=host or None)


def parse_port_scope(token: str) -> RuleScope:
    """Parse a port rule selector. Raises SyntaxProblem."""
    scope = parse_scope(token)
    if scope is None:
        forms = "PORT, VIP, VIP:PORT, VIP:all, all:PORT or all:all; ports are 0 to 65535"
        raise SyntaxProblem(f"{token!r} is not a port rule selector; write {forms}.")
    return scope


def split_colon(token: str) -> tuple[str, str]:
    """Split ``A:B`` at the colon. An IPv6 address is split only if it is in brackets."""
    if token.startswith("["):
        address, _, rest = token[1:].partition("]")
        return address, rest.removeprefix(":")
    if token.count(":") > 1:
        return token, ""
    head, _, tail = token.partition(":")
    return head, tail


def usage() -> str:
    """Return the help text."""
    lines = ["The syntax of this command is:", "", "NLB COMMAND [arguments] [/option[:argument] ...]", "", "Commands:"]
    for spec in _COMMANDS:
        also = f" ({', '.join(spec.aliases)})" if spec.aliases else ""
        lines.append(f"  {f'{spec.name}{also} {spec.args_usage}'.rstrip()}")
        lines.append(f"        {spec.help}")
    lines += ["", "Arguments and options:", *(f"  {term:<21} {meaning}" for term, meaning in TERMS.items())]
    lines += ["", "Statuses, whose low byte is the exit code:"]
    lines += [f"  {status:<5} {meaning}" for status, meaning in STATUSES.items()]
    return "\n".join(lines)
