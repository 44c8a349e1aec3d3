"""Finds the DNS servers of a domain through this node's resolver."""

from __future__ import annotations

import contextlib
from typing import Final

import dns.exception
import dns.name
import dns.resolver

from clussvc.model.errors import ClusterError

LOOKUP_TIMEOUT_S: Final = 5.0
"""Timeout for one lookup. It lets the resolver try three servers."""
SERVERS_MAX: Final = 4
PORT: Final = 53


def find_servers(domain: str, resolver: dns.resolver.Resolver | None = None) -> list[tuple[str, int]]:
    """Return the addresses and ports of the servers of the zone that contains ``domain``. Raises ClusterError.

    The primary server in the SOA record comes first. A domain controller names itself there, so that is the one that
    this node and its neighbours query. The other name servers follow in the same order on every node.
    """
    try:
        resolver = resolver or dns.resolver.Resolver()
        resolver.lifetime = LOOKUP_TIMEOUT_S
        zone = dns.resolver.zone_for_name(domain, resolver=resolver, lifetime=LOOKUP_TIMEOUT_S)
        hosts = [each.mname for each in resolver.resolve(zone, "SOA")]
    except (dns.exception.DNSException, OSError) as error:
        reason = "no DNS server answers" if isinstance(error, dns.exception.Timeout) else "the lookup has failed"
        raise _not_found(domain, reason) from error
    if not _within(zone, domain):
        raise _not_found(domain, "this node's DNS servers do not know the domain")
    with contextlib.suppress(dns.exception.DNSException):
        hosts += sorted(each.target for each in resolver.resolve(zone, "NS"))
    found: list[str] = []
    for host in list(dict.fromkeys(hosts))[:SERVERS_MAX]:
        for kind in ("A", "AAAA"):
            with contextlib.suppress(dns.exception.DNSException):
                found += sorted(each.address for each in resolver.resolve(host, kind))
    if not found:
        raise _not_found(domain, f"its server {hosts[0].to_text(omit_final_dot=True)} has no address")
    return [(address, PORT) for address in dict.fromkeys(found)][:SERVERS_MAX]


def _within(zone: dns.name.Name, domain: str) -> bool:
    """Return whether the zone can be the organization's own, which the root and top-level zones are not."""
    return zone == dns.name.from_text(domain) or len(zone.labels) > 2


def _not_found(domain: str, reason: str) -> ClusterError:
    return ClusterError(
        "dns-failed",
        f"the DNS servers of {domain} were not found, because {reason}: check that a domain controller is running and "
        "is named in this node's /etc/resolv.conf, or set DnsServers",
        retryable=True,
    )
