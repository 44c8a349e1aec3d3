"""DNS updates that are signed with Kerberos (GSS-TSIG, RFC 3645), sent by BIND's ``nsupdate``.

``nsupdate`` queries the given server for the zone's SOA record, and authenticates to ``DNS/`` plus the primary server
in that record. A domain controller names itself there. Queries are not signed, so verifying records needs no ticket.
See docs/decisions/network-services.md.

``kinit`` and ``nsupdate`` sign the updates, as processes of the resource. dnspython's GSS-TSIG needs a library without
Linux wheels, and would wait for the domain controller inside the monitor.
"""

from __future__ import annotations

import re
import tempfile
from pathlib import Path
from typing import Final

import dns.rcode
import dns.rdataclass
import dns.rdatatype
from dns.rcode import Rcode
from dns.rrset import RRset
from dns.update import UpdateMessage

from clussvc.model.errors import ClusterError
from clussvc.resources.types.network.dns.zones import Zones
from clussvc.resources.types.network.keytab import CLOCK_REMEDY, Keytab, explain
from clussvc.system.guarded import GuardedPath

LOGIN_TIMEOUT_MS: Final = 15_000
UPDATE_TIMEOUT_MS: Final = 15_000
"""Timeout for one update, which includes getting a service ticket and negotiating a key."""
REFUSED: Final = "dns-refused"
"""Error code for an update that the server does not allow this account to make."""


class Session:
    """A Kerberos login that begins with the first update and ends with ``close``.

    Tickets are never reused later, so they do not expire, and a replaced keytab takes effect in the next session.
    """

    def __init__(self, keytab: Keytab, parent: Path) -> None:
        """The tickets are kept in a private directory below ``parent``."""
        self._keytab = keytab
        # unguarded: the parent is root's run directory
        self._directory = GuardedPath(tempfile.mkdtemp(prefix="kerberos-", dir=parent))
        self.principal = ""

    def log_in(self) -> None:
        """Obtain the ticket unless that is done. Raises ClusterError."""
        self.principal = self.principal or self._keytab.log_in(self._directory / "tickets", LOGIN_TIMEOUT_MS)

    def nsupdate(self, commands: str) -> tuple[int, str]:
        """Run ``nsupdate`` with the ticket, and return its exit status and output. Raises ClusterError."""
        self.log_in()
        (script := self._directory / "update").write_text(commands)
        done = self._keytab.run(["nsupdate", "-g", "-v", str(script)], self._directory / "tickets", UPDATE_TIMEOUT_MS)
        return done.status, done.output

    def close(self) -> None:
        """Destroy the tickets."""
        self._directory.remove_tree(ignore_errors=True)


class SecureZones(Zones):
    """The zones of one DNS server that accepts updates from Kerberos principals."""

    def __init__(self, address: str, port: int, session: Session) -> None:
        super().__init__(address, port, None)
        self._session = session

    def prepare(self) -> None:
        """Log in."""
        self._session.log_in()

    def _submit(self, update: UpdateMessage) -> Rcode:
        try:
            status, output = self._session.nsupdate(f"server {self._address} {self._port}\n{commands_of(update)}")
        except ClusterError as error:
            if error.code == "command-stuck":
                raise self._failed(f"or its domain controller does not answer ({error.message})") from error
            raise
        code = result_of(status, output)
        if code is None:
            raise self._failed(_describe_failure(output, self._session.principal))
        # Samba reports a lack of permission as a failure of the server.
        if code in (Rcode.REFUSED, Rcode.SERVFAIL):
            raise ClusterError(
                REFUSED,
                f"the DNS server {self._address} refuses the update by {self._session.principal} ({code.name}): if an "
                "administrator or another account has created the record, delete it from the directory or give this "
                "account write access; otherwise check that the zone allows secure updates",
                retryable=True,
            )
        return code


def commands_of(update: UpdateMessage) -> str:
    """Translate an update into the commands of ``nsupdate``."""
    lines = [f"zone {update.zone[0].name}"]
    for rrset in update.prerequisite:
        absent = dns.rdataclass.NONE in (rrset.rdclass, rrset.deleting)
        condition = ("nx" if absent else "yx") + ("domain" if rrset.rdtype == dns.rdatatype.ANY else "rrset")
        lines += [f"prereq {condition} {rrset.name} {text}".rstrip() for text in _records(rrset, update)]
    for rrset in update.update:
        action = f"delete {rrset.name}" if rrset.deleting else f"add {rrset.name} {rrset.ttl}"
        lines += [f"update {action} {text}".rstrip() for text in _records(rrset, update)]
    return "\n".join([*lines, "send", ""])


def _records(rrset: RRset, update: UpdateMessage) -> list[str]:
    kind = "" if rrset.rdtype == dns.rdatatype.ANY else dns.rdatatype.to_text(rrset.rdtype)
    return [f"{kind} {each.to_text(update.origin, relativize=False)}" for each in rrset] or [kind]


def result_of(status: int, output: str) -> Rcode | None:
    """Return the server's response code from the output of ``nsupdate``, or None if the update had no response.

    Samba and Windows sign some responses in a way that does not verify, although they have made the change. That is
    tolerated, and the caller reads the records back.
    """
    if failed := re.search(r"(?m)^update failed: ([A-Z]+)$", output):
        return dns.rcode.from_text(failed[1])
    unverified = set(output.splitlines()) == {"; TSIG error with server: tsig verify failure"}
    return Rcode.NOERROR if status == 0 or unverified else None


def _describe_failure(output: str, principal: str) -> str:
    brief = " ".join(output.split())
    if re.search("clocks are unsynchronized|BADTIME", output):
        return f"has a different time than this node: {CLOCK_REMEDY}"
    if "BADSIG" in output:
        return (
            "does not accept the signature (BADSIG). Samba does that if the domain controller's host name has capital "
            "letters: change its attribute dNSHostName to lower case, and restart Samba"
        )
    if re.search("Server .*not found in Kerberos database", output):
        return (
            f"has no principal DNS/NAME in the realm of {principal}: name a domain controller in DnsServers, or create "
            f"that principal for the primary server in the zone's SOA record ({brief})"
        )
    if re.search("TKEY is unacceptable|GSS-TSIG query was unsuccessful", output):
        return f"does not accept the ticket of {principal}: check its clock and that it supports GSS-TSIG ({brief})"
    return f"was not updated: {explain(output)}"
