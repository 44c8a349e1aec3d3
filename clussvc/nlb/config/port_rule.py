"""Port rules, which define how traffic for the virtual addresses is distributed: values, parsing and validation.

A rule covers a port range for TCP, UDP or both. It applies to one virtual address, or to all addresses that have no
matching rule of their own. Its filtering mode is one of:

* **Multiple**: all hosts share the clients, according to their weights and the affinity.
* **Single**: the live host with the lowest handling priority takes all traffic.
* **Disabled**: no host takes any traffic.

The property ``PortRules`` has one string per rule, with the columns in the order of ``nlb params``::

    All 80-80 TCP Multiple Single Equal
    192.0.2.10 443 TCP Multiple None 30 timeout=20 resource="Web server"
    All 25 TCP Single
    All 8080 TCP Multiple probe=http:/health
    All 0-79 Both Disabled

The syntax is ``VIP PORTS PROTOCOL MODE [AFFINITY [LOAD]] [timeout=MINUTES] [resource=NAME | probe=PROBE]``, and is
case-insensitive. Affinity (None, Single or Network; default Single) and load (Equal or 0..100; default Equal) apply
only to Multiple. The rule is drained on a host where the named cluster ``resource`` is not online, or where its health
probe (:mod:`clussvc.nlb.config.probe`) fails. Rules are always printed in the full canonical form.

All hosts sort their rules in the same way (:func:`sort_rules`), because heartbeats identify a rule only by its index. A
rule's 32-bit *code* covers everything that must be equal on all hosts. It excludes load and handling priority, which
may differ per host.

Affinity is session persistence (session affinity) by source IP address.
"""

from __future__ import annotations

import hashlib
import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, unique
from ipaddress import ip_address

from clussvc.model.messages import Message
from clussvc.nlb.bucket_map import WEIGHT_MAX
from clussvc.nlb.config.probe import OPTIONS as PROBE_OPTIONS
from clussvc.nlb.config.probe import HealthProbe, parse_probe
from clussvc.nlb.mac import Address

RULES_MAX = 32
"""Microsoft NLB's limit on port rules per cluster. Heartbeats have one more slot, for the default rule."""
PORT_MAX = 65_535
HOSTS_MAX = 32
"""Microsoft NLB's limit on hosts per cluster."""
TIMEOUT_MIN_MAX = 240
"""Maximum affinity timeout in minutes: how long a client may be remembered after its last connection."""
WEIGHT_EQUAL = 50
"""The numeric weight that Equal stands for."""
RESOURCE_NAME_LENGTH_MAX = 255


@unique
class Protocol(Enum):
    """The transport protocols of a rule."""

    TCP = "TCP"
    UDP = "UDP"
    BOTH = "Both"

    @property
    def number(self) -> int:
        """1 for TCP, 2 for UDP, or 3 for both. The value is also a bit set."""
        return 1 if self is Protocol.TCP else 2 if self is Protocol.UDP else 3

    def intersects(self, other: Protocol) -> bool:
        """Return whether the two have a protocol in common."""
        return bool(self.number & other.number)


@unique
class FilteringMode(Enum):
    """Which hosts take the traffic of a rule."""

    MULTIPLE = "Multiple"
    SINGLE = "Single"
    DISABLED = "Disabled"


@unique
class Affinity(Enum):
    """Client affinity (sticky sessions): hash by address and port, by address, or by network (/24, or /64 for IPv6)."""

    NONE = "None"
    SINGLE = "Single"
    NETWORK = "Network"


@dataclass(frozen=True, slots=True, kw_only=True)
class PortRule:
    """One port rule. The defaults give a new cluster's rule, which shares all traffic equally."""

    vip: Address | None = None
    """The virtual address. None matches all virtual addresses for which no other rule covers the packet."""
    start_port: int = 0
    end_port: int = PORT_MAX
    """The last port of the range, inclusive."""
    protocol: Protocol = Protocol.BOTH
    mode: FilteringMode = FilteringMode.MULTIPLE
    affinity: Affinity = Affinity.SINGLE
    """The client affinity. It applies only to the mode Multiple, and is Single otherwise."""
    load: int | None = None
    """The weight of hosts that do not override it: 0..100, or None for equal. Applies only to Multiple."""
    timeout_min: int = 0
    """Minutes (0..240) for which a client is remembered after its last connection. 0 disables this."""
    resource: str = ""
    """The cluster resource that must be online on a host for it to accept new clients, if any."""
    probe: HealthProbe | None = None
    """The health probe that must succeed on a host for it to accept new clients, if any."""

    @property
    def weight(self) -> int:
        """The load as a number."""
        return WEIGHT_EQUAL if self.load is None else self.load

    @property
    def vip_text(self) -> str:
        """The virtual address, or ``All``."""
        return "All" if self.vip is None else str(self.vip)

    @property
    def probed_port(self) -> int:
        """The port that the rule's probe connects to."""
        return (self.probe.port if self.probe is not None else 0) or self.start_port

    @property
    def title(self) -> str:
        """The rule's name in messages, such as ``All 80-80 TCP``."""
        return f"{self.vip_text} {self.start_port}-{self.end_port} {self.protocol.value}"

    def covers_port(self, port: int) -> bool:
        """Return whether the port is in the rule's range."""
        return self.start_port <= port <= self.end_port

    def overlaps(self, other: PortRule) -> bool:
        """Return whether both rules match some packet for the same address.

        A rule for one address takes precedence over a rule for all addresses, so those two do not overlap.
        """
        return (
            self.vip == other.vip
            and self.protocol.intersects(other.protocol)
            and self.start_port <= other.end_port
            and other.start_port <= self.end_port
        )

    def code(self) -> int:
        """Return a 32-bit digest of the fields that must be equal on all hosts. It is never 0, which means no rule.

        It excludes load, resource and probe, which affect only a host's weight.
        """
        fields = (self.title, self.mode.value, self.affinity.value, str(self.timeout_min))
        digest = hashlib.blake2b("|".join(fields).encode(), digest_size=4, person=b"nlb port rule").digest()
        return int.from_bytes(digest, "little") or 1

    def text(self) -> str:
        """Return the canonical text, which :func:`parse_rule` accepts."""
        columns = [self.title, self.mode.value]
        if self.mode is FilteringMode.MULTIPLE:
            columns += [self.affinity.value, "Equal" if self.load is None else str(self.load)]
        if self.timeout_min:
            columns.append(f"timeout={self.timeout_min}")
        if self.resource:
            columns.append(f"resource={shlex.quote(self.resource)}")
        if self.probe is not None:
            columns.append(self.probe.text())
        return " ".join(columns)

    def validate(self) -> tuple[str, ...]:
        """Return the problems with this rule alone, as sentences that name it."""
        problems = []
        if not 0 <= self.start_port <= self.end_port <= PORT_MAX:
            problems.append(
                f"the ports are {self.start_port}-{self.end_port};"
                f" give a range within 0-{PORT_MAX}, the lower port first"
            )
        if self.load is not None and not 0 <= self.load <= WEIGHT_MAX:
            problems.append(f"the load is {self.load}; give Equal or a number in 0..{WEIGHT_MAX}")
        if not 0 <= self.timeout_min <= TIMEOUT_MIN_MAX:
            problems.append(f"the timeout is {self.timeout_min}; give minutes in 0..{TIMEOUT_MIN_MAX}")
        multiple = self.mode is FilteringMode.MULTIPLE
        if not multiple and (self.load is not None or self.affinity is not Affinity.SINGLE):
            problems.append(f"affinity and load belong to the mode Multiple, and this rule is {self.mode.value}")
        if self.timeout_min and (not multiple or self.affinity is Affinity.NONE):
            problems.append("a timeout needs the mode Multiple with affinity Single or Network")
        if self.vip is not None and (self.vip.is_multicast or self.vip.is_unspecified or self.vip.is_loopback):
            problems.append(f"{self.vip} cannot be the virtual address of a cluster")
        if len(self.resource) > RESOURCE_NAME_LENGTH_MAX or not (self.resource.isprintable()):
            problems.append(
                f"the name of the resource must be printable and have at most {RESOURCE_NAME_LENGTH_MAX} letters"
            )
        problems += self._probe_problems(self.probe) if self.probe is not None else ()
        return tuple(
            Message("Port rule '{name}': {problem}.", name=self.title, problem=problem) for problem in problems
        )

    def _probe_problems(self, probe: HealthProbe) -> list[str]:
        problems = list(probe.problems())
        if self.resource:
            problems.append(
                Message(
                    "it names a resource and a probe; a rule can use only one of them",
                )
            )
        if self.mode is FilteringMode.DISABLED:
            problems.append(
                Message(
                    "a Disabled rule cannot have a probe",
                )
            )
        if not probe.port and self.start_port == 0:
            problems.append("the probe does not know the port of the server; name it, as in probe=tcp:80")
        elif not probe.port and self.protocol is Protocol.UDP:
            problems.append(
                Message(
                    "a probe uses TCP, but the rule is for UDP; name a TCP port of the server, as in probe=tcp:53",
                )
            )
        return problems


DEFAULT_RULES = (PortRule(),)
"""The rules of a new cluster: all addresses, ports and protocols, shared equally with single affinity."""


def sort_rules(rules: Iterable[PortRule]) -> tuple[PortRule, ...]:
    """Sort rules into the canonical order: by port range, then address (All last), then protocol."""

    def key(rule: PortRule) -> tuple[int, int, int, int, int]:
        family, number = (9, 0) if rule.vip is None else (rule.vip.version, int(rule.vip))
        return rule.start_port, rule.end_port, family, number, rule.protocol.number

    return tuple(sorted(rules, key=key))


def validate_rules(rules: Sequence[PortRule], vips: Sequence[Address] | None = None) -> tuple[str, ...]:
    """Return all problems with the rules of one cluster, including conflicts between them.

    ``vips`` are the cluster's virtual addresses, if known. A rule for any other address would never match.
    """
    problems = [problem for rule in rules for problem in rule.validate()]
    if len(rules) > RULES_MAX:
        problems.append(
            f"There are {len(rules)} port rules; a cluster has at most {RULES_MAX}. Join ranges or remove some."
        )
        return tuple(problems)
    for at, rule in enumerate(rules):
        problems += [
            f"Port rules '{rule.title}' and '{other.title}' overlap; change the ports or the protocol of one of them."
            for other in rules[at + 1 :]
            if rule.overlaps(other)
        ]
        if vips is not None and rule.vip is not None and rule.vip not in vips:
            problems.append(
                f"Port rule '{rule.title}': {rule.vip} is not a virtual address of the cluster; its addresses are:"
                f" {', '.join(map(str, vips)) or 'none'}."
            )
    return tuple(problems)


# --- rule scopes ------------------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class RuleScope:
    """A selection of rules, written ``[VIP:]PORT`` as in commands. It matches each whole rule that contains the port.

    - ``80``: rules for any address.
    - ``all:80``: only rules that are for all addresses.
    - ``192.0.2.10:80`` or ``[2001:db8::1]:80``: rules for that address.
    - ``all`` instead of the port: every port. ``all`` alone, or ``all:all``: every rule.
    """

    vip: Address | None = None
    for_all_vips: bool = False
    """Match only rules for all addresses. If neither this nor ``vip`` is set, the address does not matter."""
    port: int | None = None
    """The port that a rule must contain, or None for any port."""

    def matches(self, rule: PortRule) -> bool:
        """Return whether the rule is in the scope."""
        if self.vip is not None and rule.vip != self.vip:
            return False
        if self.for_all_vips and rule.vip is not None:
            return False
        return self.port is None or rule.covers_port(self.port)

    def text(self) -> str:
        """Return the scope as it is written in commands."""
        port = "all" if self.port is None else str(self.port)
        if self.vip is None:
            return f"all:{port}" if self.for_all_vips or self.port is None else port
        return f"{self.vip}:{port}" if self.vip.version == 4 else f"[{self.vip}]:{port}"


def parse_scope(text: str) -> RuleScope | None:
    """Parse a scope, or return None if the text is invalid."""
    token = text.strip().lower()
    if token in ("all", "all:all"):
        return RuleScope()
    found = re.fullmatch(r"(?:(all|\[[0-9a-f:.]+\]|[0-9.]+):)?(all|[0-9]{1,5})", token)
    if found is None:
        bare = _address(token)
        return RuleScope(vip=bare) if bare is not None else None
    where, which = found.groups()
    port = None if which == "all" else int(which)
    if port is not None and port > PORT_MAX:
        return None
    if where is None:
        return RuleScope(port=port)
    if where == "all":
        return RuleScope(for_all_vips=True, port=port)
    vip = _address(where.strip("[]"))
    return RuleScope(vip=vip, port=port) if vip is not None else None


# --- text -----------------------------------------------------------------------------------------------------------


_SYNTAX = "VIP PORTS PROTOCOL MODE [AFFINITY [LOAD]] [timeout=MINUTES] [resource=NAME | probe=PROBE]"


def _affinity(text: str) -> Affinity | None:
    """Parse an affinity. Windows Server 2003 calls Network "Class C"."""
    return Affinity.NETWORK if text.replace(" ", "").casefold() == "classc" else _enum_member(Affinity, text)


def parse_rule(text: str) -> PortRule | str:
    """Parse a rule, or return an error message. The result is not validated."""
    try:
        fields = shlex.split(text)
    except ValueError:
        return f"Port rule {text!r}: a quotation mark is not closed."
    columns = [token for token in fields if "=" not in token]
    if " ".join(columns[4:6]).casefold() == "class c":
        columns[4:6] = [Affinity.NETWORK.value]
    options = [token.partition("=") for token in fields if "=" in token]
    if not 4 <= len(columns) <= 6:
        return (
            f"Port rule {text!r} has {len(columns)} columns; write {_SYNTAX},"
            " such as 'All 80-80 TCP Multiple Single Equal'."
        )
    everything = columns[0].lower() in ("all", "255.255.255.255")
    vip = None if everything else _address(columns[0])
    if vip is None and not everything:
        return f"Port rule {text!r}: {columns[0]!r} is not an address; give a virtual address, or All."
    ports = re.fullmatch(r"([0-9]{1,5})(?:-([0-9]{1,5}))?", columns[1])
    if ports is None:
        return f"Port rule {text!r}: {columns[1]!r} is not a range of ports; give one such as 80 or 8000-8099."
    protocol = _enum_member(Protocol, columns[2])
    if protocol is None:
        return f"Port rule {text!r}: {columns[2]!r} is not a protocol; give TCP, UDP or Both."
    mode = _enum_member(FilteringMode, columns[3])
    if mode is None:
        return f"Port rule {text!r}: {columns[3]!r} is not a mode; give Multiple, Single or Disabled."
    if len(columns) > 4 and mode is not FilteringMode.MULTIPLE:
        return f"Port rule {text!r}: affinity and load belong to the mode Multiple; leave {columns[4]!r} out."
    affinity = _affinity(columns[4]) if len(columns) > 4 else Affinity.SINGLE
    if affinity is None:
        return f"Port rule {text!r}: {columns[4]!r} is not an affinity; give None, Single or Network."
    load: int | None = None
    if len(columns) > 5 and columns[5].lower() not in ("equal", "eql"):
        load = _number(columns[5])
        if load is None:
            return f"Port rule {text!r}: {columns[5]!r} is not a load; give Equal or a number in 0..{WEIGHT_MAX}."
    timeout_min: int | None = 0
    given = {name.lower(): value for name, _, value in options}
    known = ("timeout", "resource", *PROBE_OPTIONS)
    for name, _, _ in options:
        if name.lower() not in known or len(given) != len(options):
            listed = ", ".join(f"{one}=" for one in known)
            return f"Port rule {text!r}: {name!r} is not understood here; {listed} may each be given once."
    probe = parse_probe(given)
    if isinstance(probe, str):
        return Message("Port rule {text!r}: {probe}.", text=text, probe=probe)
    resource = given.get("resource", "")
    if "timeout" in given:
        timeout_min = _number(given["timeout"])
    if timeout_min is None:
        return f"Port rule {text!r}: the timeout is not a number; give minutes in 0..{TIMEOUT_MIN_MAX}."
    return PortRule(
        vip=vip,
        start_port=int(ports[1]),
        end_port=int(ports[2] or ports[1]),
        protocol=protocol,
        mode=mode,
        affinity=affinity,
        load=load,
        timeout_min=timeout_min,
        resource=resource,
        probe=probe,
    )


def parse_rules(
    texts: Iterable[str], vips: Sequence[Address] | None = None
) -> tuple[tuple[PortRule, ...], tuple[str, ...]]:
    """Parse the strings of ``PortRules``. Return the rules in canonical order, and all problems.

    Empty strings are skipped. If there are problems, the rules are those that could be parsed, and must not be used.
    """
    read = [parse_rule(text) for text in texts if text.strip()]
    rules = sort_rules(each for each in read if isinstance(each, PortRule))
    return rules, (*(each for each in read if isinstance(each, str)), *validate_rules(rules, vips))


def _address(token: str) -> Address | None:
    try:
        return ip_address(token) if "%" not in token else None
    except ValueError:
        return None


def _number(token: str) -> int | None:
    return int(token) if re.fullmatch(r"[0-9]{1,9}", token) else None


def _enum_member[Member: Enum](kind: type[Member], text: str) -> Member | None:
    return next((member for member in kind if str(member.value).lower() == text.lower()), None)
