"""Static evaluation of nftables rules for the first packet of an incoming connection.

firewalld and ufw end up as nftables or iptables rules, so one evaluator covers them all. It uses three-valued logic:
a condition that it does not understand may or may not match, and both cases are followed. A port is therefore reported
as closed only if every possible path through the rules drops the packet. Only the input hook is examined.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any, Final

ACCEPT, DROP, RETURN, CONTINUE = "accept", "drop", "return", "continue"
_PASSIVE: Final = frozenset({"counter", "log", "comment", "mangle", "notrack"})
"""Statements that neither test the packet nor decide on it."""
_INTERFACE_KEYS: Final = ("iif", "iifname")  # codespell:ignore iif
_DEPTH_MAX: Final = 32
_NUMBERS: Final = {"tcp": 6, "udp": 17, "ipv4": 2, "ipv6": 10}
_ABSENT: Final = object()
"""The value of a header field of another protocol. No comparison with it matches."""

Statement = Mapping[str, Any]


@dataclass(frozen=True, slots=True, kw_only=True)
class Packet:
    """The first packet of a connection. None stands for an unknown value."""

    protocol: str
    port: int
    destination: str
    source: str | None = None
    interface: str | None = None

    @property
    def family(self) -> str:
        """The nftables family of the packet."""
        return "ip6" if ":" in self.destination else "ip"


@dataclass(slots=True, kw_only=True)
class Table:
    """A table of rules in the JSON notation of libnftables."""

    family: str
    name: str
    chains: dict[str, list[list[Statement]]] = field(default_factory=dict)
    policies: dict[str, str] = field(default_factory=dict)
    """The policy of each chain that is attached to the input hook."""
    sets: dict[str, list[Any]] = field(default_factory=dict)
    from_iptables: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Verdict:
    """What one input chain may do with a packet."""

    table: Table
    chain: str
    outcomes: frozenset[str]
    entered: tuple[str, ...]
    """The chains to which a rule that certainly matches sends the packet."""


def nftables_tables(objects: Iterable[Mapping[str, Any]]) -> list[Table]:
    """Return the active tables of the output of ``nft --json list ruleset``."""
    tables: dict[tuple[str, str], Table] = {}
    for kind, body in (item for each in objects for item in each.items()):
        if kind == "table" and "dormant" not in str(body.get("flags")):
            tables[body["family"], body["name"]] = Table(family=body["family"], name=body["name"])
        elif (table := tables.get((body.get("family"), body.get("table")))) is None:
            continue
        elif kind == "chain" and body.get("hook") == "input":
            table.policies[body["name"]] = body.get("policy", ACCEPT)
        elif kind == "rule":
            table.chains.setdefault(body["chain"], []).append(body["expr"])
        elif kind in ("set", "map"):
            table.sets[f"@{body['name']}"] = body.get("elem", [])
    return list(tables.values())


def verdicts(tables: Iterable[Table], packet: Packet) -> list[Verdict]:
    """Return the verdict of every input chain. The packet arrives only if all of them accept it."""
    found = []
    for table in (each for each in tables if each.family in ("inet", packet.family)):
        for chain, policy in table.policies.items():
            walk = _Walk(table, packet)
            outcomes = frozenset(policy if each == RETURN else each for each in walk.chain(chain, 0))
            found.append(Verdict(table=table, chain=chain, outcomes=outcomes, entered=tuple(walk.entered)))
    return found


class _Walk:
    """The paths of one packet through one table. Each chain is evaluated once."""

    def __init__(self, table: Table, packet: Packet) -> None:
        self._table, self._packet = table, packet
        self._known: dict[str, set[str]] = {}
        self.entered: list[str] = []

    def chain(self, name: str, depth: int) -> set[str]:
        if depth > _DEPTH_MAX:
            return {ACCEPT, DROP}
        if name not in self._known:
            outcomes = {CONTINUE}
            for rule in self._table.chains.get(name, ()):
                outcomes = (outcomes - {CONTINUE}) | self._rule(rule, depth)
                if CONTINUE not in outcomes:
                    break
            self._known[name] = {RETURN if each == CONTINUE else each for each in outcomes}
        return self._known[name]

    def _rule(self, rule: list[Statement], depth: int) -> set[str]:
        skipped: set[str] = set()
        for statement in rule:
            kind, body = next(iter(statement.items())) if isinstance(statement, Mapping) else ("unknown", None)
            if kind in ("match", "limit", "quota"):
                matches = self._matches(body) if kind == "match" else None
                if matches is False:
                    return {CONTINUE}
                if matches is None:
                    skipped = {CONTINUE}
            elif kind not in _PASSIVE:
                return skipped | self._decide(kind, body, depth, certain=not skipped)
        return {CONTINUE}

    def _decide(self, kind: str, body: Any, depth: int, *, certain: bool) -> set[str]:
        if kind in (ACCEPT, DROP, RETURN, CONTINUE, "reject"):
            return {DROP if kind == "reject" else kind}
        if kind in ("jump", "goto"):
            self.entered += [body["target"]] * certain
            outcomes = self.chain(body["target"], depth + 1)
            return {CONTINUE if each == RETURN and kind == "jump" else each for each in outcomes}
        if kind == "vmap" and (entries := self._elements(body["data"])) is not None:
            value, outcomes = self._value(body["key"]), set()
            for key, verdict in entries:
                if (matches := self._equals(value, key)) is not False:
                    action, argument = next(iter(verdict.items()))
                    outcomes |= self._decide(action, argument, depth, certain=certain and bool(matches))
                if matches:
                    return outcomes
            return outcomes | {CONTINUE}
        return {ACCEPT, DROP, CONTINUE}

    def _matches(self, match: Statement) -> bool | None:
        value = self._value(match["left"])
        if value is _ABSENT:
            return False
        equal = self._equals(value, match["right"]) if match["op"] in ("==", "!=", "in") else None
        return None if equal is None else equal != (match["op"] == "!=")

    def _value(self, expression: Any) -> Any:
        """Return the packet's value for the left side of a comparison, or None if it is unknown."""
        packet = self._packet
        match expression:
            case {"payload": {"protocol": "ip" | "ip6" as family, "field": name}}:
                fields = {"saddr": packet.source, "daddr": packet.destination}
                fields |= dict.fromkeys(("protocol", "nexthdr"), packet.protocol)
                return fields.get(name) if family == packet.family else _ABSENT
            case {"payload": {"protocol": protocol, "field": name}} if protocol in (packet.protocol, "th"):
                return packet.port if name == "dport" else None
            case {"payload": {"protocol": "tcp" | "udp" | "icmp" | "icmpv6" | "igmp" | "sctp" | "dccp" | "esp" | "ah"}}:
                return _ABSENT
            case {"meta": {"key": key}}:
                version = "ipv4" if packet.family == "ip" else "ipv6"
                known = {"l4proto": packet.protocol, "nfproto": version, "pkttype": "host"}
                return packet.interface if key in _INTERFACE_KEYS else known.get(key)
            case {"ct": {"key": "state"}}:
                return "new"
            case {"ct": {"key": "status"}}:
                return "none"
            case {"fib": {"result": "type", "flags": ["daddr"]}}:
                return "local"
        return None

    def _elements(self, operand: Any) -> list[Any] | None:
        if isinstance(operand, Mapping) and "set" in operand:
            return operand["set"] if isinstance(operand["set"], list) else [operand["set"]]
        return self._table.sets.get(operand) if isinstance(operand, str) else None

    def _equals(self, value: Any, operand: Any) -> bool | None:
        """Return whether a value is, or is in, the right side of a comparison."""
        if value is _ABSENT:
            return False
        if (elements := operand if isinstance(operand, list) else self._elements(operand)) is not None:
            results = {self._equals(value, each) for each in elements}
            return True if True in results else None if None in results else False
        return None if value is None else self._equals_one(value, operand)

    def _equals_one(self, value: Any, operand: Any) -> bool | None:
        try:
            match operand:
                case {"elem": {"val": inner}}:
                    return self._equals(value, inner)
                case {"prefix": {"addr": address, "len": length}}:
                    return ipaddress.ip_address(value) in ipaddress.ip_network(f"{address}/{length}", strict=False)
                case {"range": [low, high]}:
                    return _ordinal(low) <= _ordinal(value) <= _ordinal(high)
                case int():
                    number = _NUMBERS.get(value, value)
                    return number == operand if isinstance(number, int) else None
                case str() if isinstance(value, str) and not operand.startswith("@"):
                    return value.startswith(operand[:-1]) if operand.endswith("*") else value == operand
        except ValueError:
            pass
        return None


def _ordinal(value: int | str) -> int:
    return value if isinstance(value, int) else int(ipaddress.ip_address(value))
