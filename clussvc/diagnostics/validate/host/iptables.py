"""Translation of the output of ``iptables-save`` into the rules that :mod:`.packet_filter` evaluates."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Any, Final

from clussvc.diagnostics.validate.host.packet_filter import Statement, Table

_UNKNOWN: Final[Statement] = {"match": {"op": "==", "left": None, "right": None}}
_TARGETS: Final = {
    "ACCEPT": "accept",
    "DROP": "drop",
    "REJECT": "drop",
    "RETURN": "return",
    "LOG": "log",
    "NFLOG": "log",
}
_UNDERSTOOD_MODULES: Final = frozenset({"tcp", "udp", "multiport", "conntrack", "state", "addrtype", "comment"})


def filter_table(saved: str, version: int) -> Table:
    """Return the table ``filter`` for an IP version."""
    table, inside = Table(family="ip" if version == 4 else "ip6", name="filter", from_iptables=True), False
    for line in saved.splitlines():
        if line.startswith("*"):
            inside = line == "*filter"
        elif inside and line.startswith(":"):
            name, policy, *_ = line[1:].split()
            table.chains[name] = []
            if name == "INPUT":
                table.policies[name] = policy.lower()
        elif inside and line.startswith("-A "):
            try:
                _, chain, *words = shlex.split(line) if '"' in line else line.split()
                table.chains[chain].append(list(_statements(words, table)))
            except ValueError:
                table.chains[line.split()[1]].append([{"unknown": None}])
    return table


def _statements(words: list[str], table: Table) -> Iterator[Statement]:
    for at, option in enumerate(words):
        value = words[at + 1] if words[at + 1 :] else ""
        if not option.startswith("-") or (at and words[at - 1] == "--comment"):
            continue
        if option in ("-j", "-g"):
            kind = "jump" if option == "-j" else "goto"
            yield {kind: {"target": value}} if value in table.chains else {_TARGETS.get(value, "unknown"): None}
            return
        if sides := _comparison(option, value, table.family):
            yield {"match": {"op": "!=" if at and words[at - 1] == "!" else "==", "left": sides[0], "right": sides[1]}}
        elif option != "--comment" and not (option == "-m" and value in _UNDERSTOOD_MODULES):
            yield _UNKNOWN


def _comparison(option: str, value: str, family: str) -> tuple[Any, Any] | None:
    """Return the left and the right side of the comparison that an option stands for."""
    match option:
        case "-p":
            return {"meta": {"key": "l4proto"}}, int(value) if value.isdecimal() else value
        case "-i":
            return {"meta": {"key": "iifname"}}, value.replace("+", "*")
        case "-s" | "-d":
            address, _, length = value.partition("/")
            header = {"protocol": family, "field": "saddr" if option == "-s" else "daddr"}
            return {"payload": header}, {"prefix": {"addr": address, "len": length}}
        case "--dport" | "--dports":
            bounds = (each.split(":") for each in value.split(","))
            ranges = [{"range": [int(each[0]), int(each[-1])]} for each in bounds]
            return {"payload": {"protocol": "th", "field": "dport"}}, ranges
        case "--ctstate" | "--state":
            return {"ct": {"key": "state"}}, value.lower().split(",")
        case "--dst-type":
            return {"fib": {"result": "type", "flags": ["daddr"]}}, value.lower().split(",")
    return None
