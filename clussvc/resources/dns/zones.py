"""Reads the records of a DNS server, and changes them with signed updates of its zones (RFC 2136, RFC 8945)."""

from __future__ import annotations

from typing import Final

import dns.exception
import dns.flags
import dns.message
import dns.name
import dns.query
import dns.rcode
import dns.rdataclass
import dns.rdatatype
import dns.tsig
from dns.rcode import Rcode
from dns.update import UpdateMessage

from clussvc.model.errors import ClusterError

TIMEOUT_S: Final = 2.0
"""For one question; a server on the same site answers within some milliseconds."""
CHANGED: Final = (Rcode.NXRRSET, Rcode.NXDOMAIN, Rcode.YXRRSET)
"""What an update rests on does not hold, other than that a name is free."""

_REFUSALS: Final = {
    Rcode.REFUSED: "refuses the change; let its zone be updated with the key in TsigKey (update-policy in BIND)",
    Rcode.NOTAUTH: "is not responsible for the zone, or does not take changes of it",
    Rcode.NOTIMP: "takes no changes",
    Rcode.SERVFAIL: "could not store the change; its own log says why",
}


class Zones:
    """The zones of one DNS server."""

    def __init__(self, address: str, port: int, key: tuple[str, str, str] | None) -> None:
        self._address = address
        self._port = port
        self._key = dns.tsig.Key(key[1], key[2], key[0]) if key else None

    def zone_of(self, name: str) -> str:
        """The zone in which a name stands. Raises ClusterError."""
        answer = self._exchange(self._question(name, "SOA"))
        if answer.flags & dns.flags.AA:
            for found in (*answer.answer, *answer.authority):
                if found.rdtype == dns.rdatatype.SOA:
                    return found.name.to_text()
        raise self._failed(f"is not responsible for {name}")

    def read(self, name: str, kind: str) -> list[str]:
        """The texts of the records of that kind. Raises ClusterError."""
        answer = self._exchange(self._question(name, kind))
        where, of_kind = dns.name.from_text(name), dns.rdatatype.from_text(kind)
        found = answer.get_rrset(answer.answer, where, dns.rdataclass.IN, of_kind)
        return sorted(each.to_text() for each in found or ())

    def update(self, zone: str) -> UpdateMessage:
        """A change of a zone, in which nothing stands yet."""
        return UpdateMessage(zone, keyring=self._key)

    def send(self, update: UpdateMessage) -> Rcode:
        """NOERROR, or that what the change rests on does not hold. Raises ClusterError for all else."""
        code = self._exchange(update).rcode()
        if code in (Rcode.NOERROR, Rcode.YXDOMAIN, *CHANGED):
            return code
        raise self._failed(_REFUSALS.get(code, f"answers {dns.rcode.to_text(code)}"))

    def _question(self, name: str, kind: str) -> dns.message.Message:
        question = dns.message.make_query(name, kind, flags=0)
        # Servers may show each client what its key allows.
        if self._key is not None:
            question.use_tsig(self._key)
        return question

    def _exchange(self, message: dns.message.Message) -> dns.message.Message:
        try:
            return dns.query.tcp(message, self._address, timeout=TIMEOUT_S, port=self._port)
        except dns.tsig.PeerBadKey:
            raise self._failed("does not know the key in TsigKey") from None
        except dns.tsig.PeerBadSignature:
            raise self._failed("has another secret, or another algorithm, for the key in TsigKey") from None
        except dns.tsig.PeerBadTime:
            raise self._failed("has another time than this node; keys need clocks that agree to 5 minutes") from None
        except (dns.exception.DNSException, OSError, ValueError) as error:
            raise self._failed(f"does not answer ({str(error) or type(error).__name__})") from error

    def _failed(self, why: str) -> ClusterError:
        return ClusterError("dns-failed", f"the DNS server {self._address} {why}", retryable=True)
