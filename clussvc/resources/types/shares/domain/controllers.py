"""Finds a domain controller that answers, and explains why there is none or why it does not accept the server."""

from __future__ import annotations

import secrets
import socket
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.shares.domain.tools import Tools, field
from clussvc.resources.types.shares.values.domains import is_address

DNS_TIMEOUT_S: Final = 5.0
ANSWER_TIMEOUT_S: Final = 6.0
SKEW_MAX_S: Final = 300
"""The default tolerance of Kerberos."""
AT_ONCE: Final = 4
CANDIDATES_MAX: Final = 16


@dataclass(frozen=True, slots=True, kw_only=True)
class Controller:
    """A domain controller that has answered."""

    name: str
    address: str
    workgroup: str
    writable: bool


def find_controller(tools: Tools, domain: str, given: Sequence[str], *, writable: bool = False) -> Controller:
    """Return the first controller that answers. Raises ClusterError: ``domain-not-found``, ``controller-down``."""
    candidates = (list(given) or _published(domain))[:CANDIDATES_MAX]
    with ThreadPoolExecutor(AT_ONCE) as pool:
        # The first one usually answers, and then the others are not asked.
        for batch in (candidates[:1], candidates[1:]):
            for found in pool.map(lambda each: _ask(tools, domain, each), batch):
                if found is not None and (found.writable or not writable):
                    pool.shutdown(cancel_futures=True)
                    return found
    raise ClusterError(
        "controller-down",
        f"no {'writable ' * writable}domain controller of {domain} answers (tried {', '.join(candidates)}): start "
        "one, and check the name of the domain and that this node reaches port 389 over UDP and TCP",
    )


def require_same_time(tools: Tools, controller: Controller) -> None:
    """Raise ClusterError(``clock-skew``) if Kerberos would not tolerate this node's clock."""
    done = tools.net("ads", "info", "--server", controller.address, timeout_s=ANSWER_TIMEOUT_S)
    offset = field(done.output, "Server time offset")
    if offset.lstrip("-").isdecimal() and abs(int(offset)) > SKEW_MAX_S:
        raise ClusterError(
            "clock-skew",
            f"this node's clock is {abs(int(offset))} s {'behind' if int(offset) > 0 else 'ahead of'} that of "
            f"{controller.name}, and Kerberos allows {SKEW_MAX_S} s: synchronise the clocks, for example with chrony",
        )


def require_free_name(controller: Controller, host_name: str, own: Sequence[str]) -> None:
    """Raise ClusterError(``name-taken``) if the controller's DNS has another machine's IPv4 address for the name."""
    if others := _registered(controller, host_name) - {*own}:
        # A wildcard record answers for every free name.
        others -= _registered(controller, f"{secrets.token_hex(8)}.{host_name.partition('.')[2]}")
    if others:
        raise ClusterError(
            "name-taken",
            f"{host_name} is in the DNS with the address {', '.join(sorted(others))}: choose another name with --name, "
            "delete the record if it is unused, or add --no-dns to manage it yourself",
        )


def _registered(controller: Controller, name: str) -> set[str]:
    import dns.exception
    import dns.resolver

    resolver = dns.resolver.Resolver(configure=False)
    resolver.nameservers = [controller.address]
    try:
        return {str(each) for each in resolver.resolve(f"{name}.", "A", lifetime=DNS_TIMEOUT_S)}
    except dns.exception.DNSException, OSError:
        return set()


def _published(domain: str) -> list[str]:
    import dns.exception
    import dns.resolver

    name = f"_ldap._tcp.dc._msdcs.{domain}"
    try:
        records = dns.resolver.Resolver().resolve(f"{name}.", "SRV", lifetime=DNS_TIMEOUT_S)
    except dns.resolver.NXDOMAIN, dns.resolver.NoAnswer:
        problem = f"the DNS has no record {name}: check the name of the domain, and use the domain's DNS servers"
    except dns.exception.DNSException, OSError:
        problem = f"no DNS server answers for {name}: start the domain controller, or use the domain's DNS servers"
    else:
        return [str(each.target).rstrip(".") for each in sorted(records, key=lambda each: each.priority)]
    raise ClusterError(
        "domain-not-found",
        f"no domain controller of {domain} is found, because {problem} in /etc/resolv.conf, or give the addresses of "
        "its controllers (--controller, or the property DomainControllers)",
    )


def _ask(tools: Tools, domain: str, host: str) -> Controller | None:
    try:
        addresses = [host] if is_address(host) else _addresses_of(host)
    except OSError:
        return None
    for address in addresses:
        output = tools.net("ads", "lookup", "--server", address, timeout_s=ANSWER_TIMEOUT_S).output
        if field(output, "Domain").lower() == domain:
            return Controller(
                name=field(output, "Domain Controller").lower(),
                address=field(output, "Information for Domain Controller") or address,
                workgroup=field(output, "Pre-Win2k Domain").upper(),
                writable=field(output, "Is writable") == "yes",
            )
    return None


def _addresses_of(host: str) -> list[str]:
    return list(dict.fromkeys(str(each[4][0]) for each in socket.getaddrinfo(host, None)))[:AT_ONCE]
