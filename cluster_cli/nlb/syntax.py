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
from typing import Final

from clussvc.model.user_input.text import DASHES, normalize_name, without_quotes
from clussvc.nlb.config.port_rule import RuleScope, parse_scope
from cluster_cli.cluster_exe.syntax import SyntaxProblem, is_option

ARGS_MAX: Final = 64
TIMEOUT_MS_MAX: Final = 600_000


@unique
class ArgumentShape(Enum):
    """The kind of arguments that a command takes."""

    NONE = "none"
    SCOPE = "scope"
    """``[scope]``"""
    LOCAL = "local"
    """``[CLUSTER | all [local]]``: answered by this node only."""
    CLUSTER = "cluster"
    """``[CLUSTER | all]``: about all hosts."""
    PORT_SCOPE = "port scope"
    """``[port scope] [scope]``"""
    ONE_PORT = "one port"
    """``[VIP:]PORT [scope]``"""
    ADDRESS = "address"
    WORDS = "words"
    """Command-specific arguments, as many as its ``CommandSpec`` allows."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandSpec:
    """The grammar of one command."""

    name: str
    aliases: tuple[str, ...] = ()
    shape: ArgumentShape
    args_usage: str = ""
    """Its arguments, as the help shows them."""
    args_min: int = 0
    args_max: int = 0
    """The range for the number of command-specific arguments."""
    options: tuple[str, ...] = ()
    """Options that only this command has."""
    help: str = ""


_SCOPE = "[{CLUSTER[:HOST] | all {local | global}}]"
_PORTS = "[{VIP[:{PORT | all}] | all[:{PORT | all}]}]"

_COMMANDS = (
    CommandSpec(name="help", aliases=("?", "h"), shape=ArgumentShape.NONE, help="Show this help."),
    CommandSpec(
        name="query",
        shape=ArgumentShape.SCOPE,
        args_usage=_SCOPE,
        help="Show each host's convergence state and the hosts it converged with.",
    ),
    CommandSpec(
        name="health",
        shape=ArgumentShape.CLUSTER,
        args_usage="[{CLUSTER | all}]",
        help="Show the health of the whole cluster: each host's state, share, connections, packets and probes.",
    ),
    CommandSpec(
        name="suspend",
        shape=ArgumentShape.SCOPE,
        args_usage=_SCOPE,
        options=("yes",),
        help="Stop, and refuse every control command except resume and query.",
    ),
    CommandSpec(
        name="resume",
        shape=ArgumentShape.SCOPE,
        args_usage=_SCOPE,
        help="Accept control commands again; the host stays stopped.",
    ),
    CommandSpec(
        name="start",
        shape=ArgumentShape.SCOPE,
        args_usage=_SCOPE,
        help="Start handling traffic; this also cancels a drainstop.",
    ),
    CommandSpec(
        name="stop",
        shape=ArgumentShape.SCOPE,
        args_usage=_SCOPE,
        options=("yes",),
        help="Stop handling traffic at once; open connections are lost.",
    ),
    CommandSpec(
        name="drainstop",
        shape=ArgumentShape.SCOPE,
        args_usage=_SCOPE,
        options=("wait", "yes"),
        help="Accept no new connections, let open ones finish, then stop; /wait[:SECONDS] waits for that.",
    ),
    CommandSpec(
        name="enable",
        shape=ArgumentShape.PORT_SCOPE,
        args_usage=f"{_PORTS} {_SCOPE}",
        help="Resume handling traffic for the rule that contains the port.",
    ),
    CommandSpec(
        name="disable",
        shape=ArgumentShape.PORT_SCOPE,
        args_usage=f"{_PORTS} {_SCOPE}",
        options=("yes",),
        help="Stop handling traffic for the rule on these hosts.",
    ),
    CommandSpec(
        name="drain",
        shape=ArgumentShape.PORT_SCOPE,
        args_usage=f"{_PORTS} {_SCOPE}",
        options=("yes",),
        help="Accept no new connections for the rule on these hosts; open ones continue.",
    ),
    CommandSpec(
        name="queryport",
        shape=ArgumentShape.ONE_PORT,
        args_usage=f"[VIP:]PORT {_SCOPE}",
        help="Show the state and packet counters of the rule that contains the port.",
    ),
    CommandSpec(
        name="reload",
        shape=ArgumentShape.LOCAL,
        args_usage="[{CLUSTER | all [local]}]",
        help="Show whether the current parameters are in use; they are reloaded automatically.",
    ),
    CommandSpec(
        name="display",
        shape=ArgumentShape.LOCAL,
        args_usage="[{CLUSTER | all [local]}]",
        help="Show this node's parameters, recent events, addresses and state.",
    ),
    CommandSpec(
        name="params",
        shape=ArgumentShape.LOCAL,
        args_usage="[{CLUSTER | all [local]}]",
        help="Show this node's parameters, rules and statistics.",
    ),
    CommandSpec(
        name="ip2mac",
        shape=ArgumentShape.ADDRESS,
        args_usage="ADDRESS",
        help="Show a cluster's MAC address in each mode.",
    ),
    CommandSpec(
        name="explain",
        aliases=("filter",),
        shape=ArgumentShape.WORDS,
        args_usage="CLUSTER {tcp|udp|icmp|gre|ipsec} CLIENT[:PORT] SERVER[:PORT]",
        args_min=4,
        args_max=4,
        options=("flags",),
        help="Show which host accepts a packet, and why; /flags:{syn|fin|rst} sets TCP flags.",
    ),
    CommandSpec(
        name="connections",
        shape=ArgumentShape.LOCAL,
        args_usage="[{CLUSTER | all [local]}]",
        help="Show the connections that this node keeps although they now hash to another host.",
    ),
    CommandSpec(
        name="history",
        shape=ArgumentShape.LOCAL,
        args_usage="[{CLUSTER | all [local]}]",
        help="Show this node's convergence history, newest last.",
    ),
    CommandSpec(
        name="create",
        shape=ArgumentShape.WORDS,
        args_usage="NAME",
        args_min=1,
        args_max=1,
        options=("ip", "mask", "mode", "interface", "group", "hosts", "rule", "fullname"),
        help="Create a load-balanced cluster: /ip:A /mask:M [/mode:{unicast|multicast|igmp}] [/interface:I] "
        "/hosts:N,...",
    ),
    CommandSpec(
        name="delete",
        shape=ArgumentShape.WORDS,
        args_usage="CLUSTER",
        args_min=1,
        args_max=1,
        options=("all", "yes"),
        help="Stop and delete a load-balanced cluster; /all: with the other resources of its group; /yes: do not ask.",
    ),
    CommandSpec(
        name="addhost",
        shape=ArgumentShape.WORDS,
        args_usage="CLUSTER NODE",
        args_min=2,
        args_max=2,
        options=("priority", "dip"),
        help="Add a node as a host: [/priority:N] [/dip:ADDRESS].",
    ),
    CommandSpec(
        name="removehost",
        shape=ArgumentShape.WORDS,
        args_usage="CLUSTER NODE",
        args_min=2,
        args_max=2,
        help="Remove a host.",
    ),
    CommandSpec(
        name="rule",
        shape=ArgumentShape.WORDS,
        args_usage="CLUSTER [{add | remove | set} RULE]",
        args_min=1,
        args_max=3,
        options=("resource", "probe"),
        help="List or edit the port rules of all hosts: 'rule WEB add \"All 80-80 TCP Multiple Single\"'.",
    ),
    CommandSpec(
        name="weight",
        shape=ArgumentShape.WORDS,
        args_usage="CLUSTER NODE [VIP:]PORT {WEIGHT | equal}",
        args_min=4,
        args_max=4,
        help="Set a node's load weight (0..100) in a multiple-host rule, or its priority in a single-host rule.",
    ),
    CommandSpec(
        name="hostlist",
        shape=ArgumentShape.WORDS,
        args_usage="{save | load} FILE",
        args_min=2,
        args_max=2,
        help="Save the hosts' addresses to a file, or query all hosts in such a file.",
    ),
    CommandSpec(
        name="diagnose",
        shape=ArgumentShape.CLUSTER,
        args_usage="[{CLUSTER | all}]",
        help="Show problems and differences between hosts, with remedies.",
    ),
)

COMMANDS: Final[Mapping[str, CommandSpec]] = {spec.name: spec for spec in _COMMANDS}
_COMMANDS_BY_NAME: Final = {word: spec for spec in _COMMANDS for word in (spec.name, *spec.aliases)}

_IGNORED_OPTION_NOTES: Final = {
    "passw": "There is no remote password; certificates control access (see 'cluster admincert').",
    "port": "Remote control uses the service's administration port, not port 2504.",
    "dest": "/dest only selects a host; node addresses come from the certificate directory.",
}
"""Notes on the nlb.exe options that are unnecessary here."""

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
        raise SyntaxProblem(f"The command has {len(args)} arguments; the maximum is {ARGS_MAX}.", "nlb")
    plain, options, repeated, notes = _split(args)
    if not plain or "?" in options:
        return NlbInvocation(command="help", options=options, repeated=repeated)
    spec = _COMMANDS_BY_NAME.get(plain[0].casefold())
    if spec is None:
        raise SyntaxProblem(f"{plain[0]!r} is not a command; the commands are: {', '.join(COMMANDS)}.", "nlb")
    for name in options:
        if name not in _GENERAL and name not in spec.options:
            known = ", ".join(f"/{each}" for each in (*spec.options, "timeout", "local", "cluster"))
            raise SyntaxProblem(f"'nlb {spec.name}' has no option /{name}; it has: {known}.", "nlb")
    rest = plain[1:]
    scope, ports = HostScope(), RuleScope()
    own: tuple[str, ...] = ()
    match spec.shape:
        case ArgumentShape.NONE:
            _check_count(spec, rest, 0, 0)
        case ArgumentShape.SCOPE:
            scope = _scope(spec, rest)
        case ArgumentShape.LOCAL | ArgumentShape.CLUSTER:
            scope = _cluster_scope(spec, rest)
        case ArgumentShape.PORT_SCOPE:
            if rest:
                ports, rest = parse_port_scope(rest[0]), rest[1:]
            scope = _scope(spec, rest)
        case ArgumentShape.ONE_PORT:
            if not rest:
                raise SyntaxProblem("'nlb queryport' needs a port: nlb queryport [VIP:]PORT.", "nlb")
            ports = parse_port_scope(rest[0])
            if ports.port is None:
                raise SyntaxProblem(f"{rest[0]!r} does not specify a port; write PORT or VIP:PORT.", "nlb")
            scope = _scope(spec, rest[1:])
        case ArgumentShape.ADDRESS:
            _check_count(spec, rest, 1, 1)
            own = tuple(rest)
        case ArgumentShape.WORDS:
            _check_count(spec, rest, spec.args_min, spec.args_max)
            own = tuple(rest)
    _check_effects(spec, own, options)
    notes += tuple(_parts_without_effect(spec, scope, own, options))
    if options.get("dest") and spec.shape in (ArgumentShape.SCOPE, ArgumentShape.PORT_SCOPE) and scope.host is None:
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
    if "local" in options and spec.name in ("create", "addhost", "removehost", "weight"):
        yield f"'nlb {spec.name}' acts on the hosts that it names, so /local was ignored."
    if scope.host and spec.shape is ArgumentShape.CLUSTER:
        yield f"'nlb {spec.name}' reports on all hosts, not only on {scope.host!r}."
    clears = spec.name == "rule" and len(own) > 1 and own[1].casefold() == "set"
    for name in _EMPTY_MEANS_NONE:
        if options.get(name) == "" and not clears:
            yield f"/{name} has an empty value, which means none."


def _check_effects(spec: CommandSpec, own: Sequence[str], options: Mapping[str, str]) -> None:
    """Refuse options that the command would otherwise ignore."""
    if "local" in options and (spec.name == "delete" or (spec.name == "rule" and own[1:])):
        raise SyntaxProblem(f"'nlb {spec.name}' changes the cluster for all hosts; leave /local out.", "nlb")
    edit = own[1].casefold() if own[1:] else ""
    for name, value in options.items():
        if name in _FLAGS and value:
            raise SyntaxProblem(f"/{name} takes no argument, but {value!r} was given.", "nlb")
        may_be_empty = name in (*_FLAGS, "wait", *_EMPTY_MEANS_NONE)
        if not value.strip() and name in ("cluster", "dest", *spec.options) and not may_be_empty:
            raise SyntaxProblem(f"/{name} has an empty value; give one, or leave /{name} out.", "nlb")
        if name in ("resource", "probe") and edit not in ("add", "set"):
            raise SyntaxProblem(f"/{name} belongs to 'nlb rule CLUSTER add' and 'set'; leave it out here.", "nlb")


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
            raise SyntaxProblem("One of the arguments is empty; give a name, or leave it out.", "nlb")
        if len(token) > 1 and token[0] in DASHES:
            raise SyntaxProblem(f"{token!r} begins with a typographic dash; type '-' or '/'.", "nlb")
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
            raise SyntaxProblem(f"/{name} was given twice.", "nlb")
        if name in _IGNORED_OPTION_NOTES:
            notes.append(_IGNORED_OPTION_NOTES[name])
        if name == "timeout" and not (argument.isdecimal() and 0 < int(argument) <= TIMEOUT_MS_MAX):
            raise SyntaxProblem(f"/timeout needs milliseconds, 1 to {TIMEOUT_MS_MAX}: /timeout 2000.", "nlb")
        options[name] = argument
        repeated[name] = (*repeated.get(name, ()), argument)
    return plain, options, repeated, tuple(notes)


def _check_count(spec: CommandSpec, rest: Sequence[str], least: int, most: int) -> None:
    if len(rest) < least:
        raise SyntaxProblem(f"'nlb {spec.name}' needs: {spec.args_usage}.", "nlb")
    if len(rest) > most:
        raise SyntaxProblem(f"Unexpected argument {rest[most]!r} for 'nlb {spec.name} {spec.args_usage}'.", "nlb")


def _scope(spec: CommandSpec, rest: Sequence[str]) -> HostScope:
    if not rest:
        return HostScope()
    if rest[0].casefold() == "all":
        if len(rest) != 2 or rest[1].casefold() not in ("local", "global"):
            raise SyntaxProblem("After 'all' write 'local' (this node) or 'global' (all hosts of its clusters).", "nlb")
        return HostScope(everywhere=rest[1].casefold() == "global")
    _check_count(spec, rest, 0, 1)
    cluster, host = split_colon(rest[0])
    if rest[0].endswith(":") and not host and rest[0].count(":") == 1:
        raise SyntaxProblem(f"{rest[0]!r} has no host after the colon; write CLUSTER or CLUSTER:HOST.", "nlb")
    if not cluster:
        raise SyntaxProblem(f"{rest[0]!r} has no cluster name; write CLUSTER or CLUSTER:HOST.", "nlb")
    return HostScope(cluster=cluster, host=host or None)


def _cluster_scope(spec: CommandSpec, rest: Sequence[str]) -> HostScope:
    local, words = spec.shape is ArgumentShape.LOCAL, [each.casefold() for each in rest]
    if words == ["all", "local" if local else "global"]:
        return HostScope()
    if local and words == ["all", "global"]:
        raise SyntaxProblem(
            f"'nlb {spec.name}' reports only on the answering node; 'nlb health' shows all hosts.", "nlb"
        )
    _check_count(spec, rest, 0, 1)
    if not rest or rest[0].casefold() == "all":
        return HostScope()
    cluster, host = split_colon(rest[0])
    if host and spec.name == "health":
        raise SyntaxProblem(f"'nlb {spec.name}' reports on all hosts, and cannot select the host {host!r}.", "nlb")
    return HostScope(cluster=cluster, host=host or None)


def parse_port_scope(token: str) -> RuleScope:
    """Parse a port rule selector. Raises SyntaxProblem."""
    scope = parse_scope(token)
    if scope is None:
        forms = "PORT, VIP, VIP:PORT, VIP:all, all:PORT or all:all; ports are 0 to 65535"
        raise SyntaxProblem(f"{token!r} is not a port rule selector; write {forms}.", "nlb")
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
    lines += [
        "",
        "  CLUSTER   the load-balanced cluster's primary address, full name or resource name",
        "  HOST      a host's number, dedicated address or node name; 0 is the default host",
        "",
        "Options: /cluster:NAME (a remote failover cluster; needs a certificate), /local, /timeout MS,",
        "/yes (do not ask before the last serving host stops),",
        "/passw, /port and /dest (accepted with a note); with every command: --output json, --socket PATH.",
    ]
    return "\n".join(lines)
