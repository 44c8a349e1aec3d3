"""The results of preflight checks on which the cluster acts. A start can fail with the same facts."""

from __future__ import annotations

from collections.abc import Sequence

from clussvc.model.facts.fact import Fact, Text


class SubnetMissing(Fact):
    """The node is not in the subnet of an address, so it uses an alternative address if there is one."""

    address: str


class NoInterfaceInSubnet(SubnetMissing, code="subnet-missing"):
    """No network interface of the node is in the subnet of the resource's address."""

    host_prefix: int
    node: str = ""
    """Empty where the text that quotes this one names the node."""

    def _problem(self) -> str:
        interface = f"network interface of {self.node}" if self.node else "network interface"
        return f"no {interface} has an address in the subnet of {self.address}"

    def wording(self) -> str:
        return (
            f"{self._problem()}. Give the node an address there, or"
            " run the group on nodes that have one. Name the interface in the property Network only if that subnet is"
            " on its segment and no node has an address in it. If a router or a load balancer delivers the address,"
            f" use the prefix length {self.host_prefix}"
        )


class NoInterfaceToBalance(NoInterfaceInSubnet, code="balancer-subnet-missing"):
    """No network interface of the node is in the subnet of a load balancer's address."""

    host_prefix: int = 0

    def wording(self) -> str:
        return f"{self._problem()}. Name the interface in the property Interface, or give the node an address there"


class NoSuchInterface(Fact, code="interface-missing"):
    """The node lacks the network interface that a property names."""

    interface: str
    existing: tuple[str, ...]
    node: str = ""
    """Empty where the text that quotes this one names the node."""

    def wording(self) -> str:
        problem = f"{self.node or 'the node'} has no network interface {self.interface!r}"
        return f"{problem}; it has: {', '.join(self.existing)}"


class PrefixCoversNode(SubnetMissing, code="prefix-covers-node"):
    """The node is outside the subnet of the resource's address, whose route would cut it off from another node."""

    prefix: int
    interface: str
    peer: str
    peer_address: str
    subnet: str

    def wording(self) -> str:
        return (
            f"{self.address}/{self.prefix} on {self.interface} would cut the node off from {self.peer} at"
            f" {self.peer_address}, because the node is not in the subnet {self.subnet}. Run the group on nodes in"
            " that subnet, or choose an address in a subnet in which no node has an address"
        )


class InUse(Fact, code="in-use"):
    """A port, an address or a disk that the resource needs is in use. It may be the running resource that uses it."""

    problem: Text

    def wording(self) -> str:
        return str(self.problem)


class Lacking(Fact, code="prerequisite-missing"):
    """The node lacks a program, a file, a directory or an account that the resource needs."""

    problem: Text

    def wording(self) -> str:
        return str(self.problem)


class OwnProblem(Fact, code="own-problem"):
    """The preflight check of a script or a plug-in has found a problem, and describes it in its own words."""

    problem: Text

    def wording(self) -> str:
        return str(self.problem)


def with_remedy(problem: str, remedy: str) -> str:
    """Append a remedy, which begins with its punctuation, to a result of ``missing``, and keep its code."""
    return problem.with_fields(problem=problem + remedy) if isinstance(problem, (InUse, Lacking)) else problem + remedy


class Problems(Fact, code="readiness-problems"):
    """A preflight check has found several problems."""

    problems: tuple[Text, ...]

    def wording(self) -> str:
        return "; ".join(self.problems)


def all_of(problems: Sequence[str]) -> str:
    """Return one text for the problems of a preflight check."""
    return problems[0] if len(problems) == 1 else Problems(problems=tuple(problems))


class NodeNotReady(Fact, code="not-ready-for-resource"):
    """A node fails the preflight check of a resource."""

    node: str
    resource: str
    problem: Text

    def wording(self) -> str:
        return f"{self.node} is not ready for {self.resource}: {self.problem.rstrip('.')}"
