"""Publisher for Active Directory and other servers that accept updates signed with Kerberos.

Active Directory gives each name an owner, the account that created it, and refuses a whole update if any name in it
belongs to another account. The name is therefore written alone, and each extra follows in an update of its own, which
requires the name's mark. One alias or service that is refused does not keep the others from being published.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable

from dns.rcode import Rcode
from dns.update import UpdateMessage

from clussvc.model.errors import ClusterError
from clussvc.resources.types.network.dns.gss_tsig import REFUSED, SecureZones, Session
from clussvc.resources.types.network.dns.publisher import Publisher, absolute, has_record
from clussvc.resources.types.network.dns.records import VirtualServer, reverse_name
from clussvc.resources.types.network.dns.zones import Zones


class SecurePublisher(Publisher):
    """Publishes one virtual server with the ticket of a Kerberos session."""

    def __init__(
        self,
        wanted: VirtualServer,
        *,
        servers: Iterable[tuple[str, int]],
        session: Session,
        ttl_s: int,
        is_owner: Callable[[], bool] = lambda: True,
    ) -> None:
        super().__init__(wanted, servers=(), key=None, ttl_s=ttl_s, is_owner=is_owner)
        self._zones = [SecureZones(address, port, session) for address, port in servers]

    def _write(
        self, zones: Zones, update: UpdateMessage, mark: str, marked: VirtualServer, stale: Collection[str]
    ) -> Rcode:
        zone = update.zone[0].name.to_text()
        # Remove these while the mark still lists them, so that the next owner can finish the job.
        for extra in stale:
            if (answer := self._remove(zones, zone, mark, extra)) != Rcode.NOERROR:
                return answer
        self._clear(update, mark, ())
        self._add(update, marked.own_records())
        if (answer := self._send(zones, update)) != Rcode.NOERROR:
            return answer
        # The response may not have been authenticated, and Samba silently skips records that conflict with others.
        if not has_record(zones, marked.own_records()[0]):
            return Rcode.NXRRSET
        for extra in marked.extras:
            if reverse_name(extra) is None and (answer := self._offer(zones, zone, marked, extra)) != Rcode.NOERROR:
                return answer
        return Rcode.NOERROR

    def _offer(self, zones: Zones, zone: str, marked: VirtualServer, extra: str) -> Rcode:
        """Write an alias or a service, even if it exists. That renews its timestamp, which prevents scavenging."""
        update, records = self._guarded(zones, zone, marked.owner_text), marked.records_of(extra)
        if extra in marked.aliases and not has_record(zones, records[0]):
            update.absent(absolute(records[0].owner))
        self._add(update, records)
        try:
            return self._send(zones, update)
        except ClusterError as error:
            if error.code != REFUSED:
                raise
            # A record that an administrator has made with the right content needs no attention.
            if not all(has_record(zones, record) for record in records):
                self.refused[extra] = f"{records[0].owner} is not published: {error.message}"
            return Rcode.NOERROR

    def _erase(self, zones: Zones, update: UpdateMessage, mark: str, had: Collection[str]) -> Rcode:
        for extra in had:
            if (answer := self._remove(zones, update.zone[0].name.to_text(), mark, extra)) != Rcode.NOERROR:
                return answer
        self._clear(update, mark, ())
        return self._send(zones, update)

    def _remove(self, zones: Zones, zone: str, mark: str, extra: str) -> Rcode:
        """Delete the records of an alias or a service, unless they belong to another account."""
        records = [each for each in self._forward([extra]) if has_record(zones, each)]
        if not records:
            return Rcode.NOERROR
        update = self._guarded(zones, zone, mark)
        for record in records:
            update.delete(absolute(record.owner), record.kind, record.text)
        try:
            return self._send(zones, update)
        except ClusterError as error:
            if error.code != REFUSED:
                raise
            return Rcode.NOERROR

    def _guarded(self, zones: Zones, zone: str, mark: str) -> UpdateMessage:
        """Create an update that succeeds only while the name has this mark."""
        name, update = self._wanted.full_name, zones.update(zone)
        # A prerequisite must list all TXT records of the name.
        for text in {mark, *zones.read(name, "TXT")}:
            update.present(absolute(name), "TXT", text)
        return update
