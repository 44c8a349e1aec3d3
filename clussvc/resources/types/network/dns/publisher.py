"""Dynamic DNS (DDNS) publisher: writes, verifies and removes the records of a virtual server, including reverse DNS.

:mod:`.records` describes the records. The *mark* is the TXT record that identifies the owner of
the name. Each update has a prerequisite: the name carries our mark, or is unused, or resolves only to our addresses. If
two clusters claim a name at the same moment, only one gets it.

The same prerequisite stops a node that no longer owns the resource. Every update gives the mark a new revision, and is
sent only if this node was still the owner after it had read the mark. A delayed update therefore fails once a later
owner has made one of its own.
"""

from __future__ import annotations

import secrets
from collections.abc import Callable, Collection, Iterable
from dataclasses import replace
from ipaddress import ip_address
from typing import Final

from dns.exception import DNSException
from dns.rcode import Rcode
from dns.update import UpdateMessage

from clussvc.model.errors import ClusterError
from clussvc.resources.types.network.dns.records import (
    OWNER_PREFIX,
    REVISION_PREFIX,
    DnsRecord,
    VirtualServer,
    quoted,
    reverse_name,
)
from clussvc.resources.types.network.dns.zones import Zones
from clussvc.resources.types.network.keytab import NO_IDENTITY

TAKEN: Final = "name-taken"
"""Error code for a name that belongs to someone else."""
NOT_OWNER: Final = "not-owner"
"""Error code for an update that was not sent because the resource has left this node."""


class Publisher:
    """Publishes one virtual server at the first DNS server that accepts the update."""

    def __init__(
        self,
        wanted: VirtualServer,
        *,
        servers: Iterable[tuple[str, int]],
        key: tuple[str, str, str] | None,
        ttl_s: int,
        is_owner: Callable[[], bool] = lambda: True,
    ) -> None:
        """``key`` is the TSIG algorithm, name and secret. ``is_owner`` is called before every update."""
        self._is_owner = is_owner
        self.taken_aliases: dict[str, str] = {}
        """The aliases that the last call left out because they are in use, each with a message."""
        self.refused: dict[str, str] = {}
        """The other extras that the last ``publish`` could not write, each with a message."""
        self._wanted = wanted
        self._zones = [Zones(address, port, key) for address, port in servers]
        self._ttl_s = ttl_s

    def publish(self) -> tuple[str, ...]:
        """Write the records, and return warnings about PTR records that could not be changed.

        Raises ClusterError: ``name-taken``, ``not-owner``, or ``dns-failed``, which may be temporary.
        """
        return self._on_any_server(self._publish)

    def is_current(self, ignored: Collection[str] = ()) -> bool:
        """Return whether the server has the records that ``publish`` would write, apart from the ``ignored`` extras.

        Raises ClusterError.
        """
        return self._on_any_server(lambda zones: self._is_current(zones, ignored))

    def require_free(self) -> None:
        """Raise ClusterError ``name-taken`` if ``publish`` would. Changes nothing."""
        self._on_any_server(lambda zones: self._require_free(zones, zones.zone_of(self._wanted.full_name)))

    def withdraw(self) -> tuple[str, ...]:
        """Remove all records of the virtual server."""
        return self._on_any_server(self._withdraw)

    def _on_any_server[T](self, work: Callable[[Zones], T]) -> T:
        errors = []
        for zones in self._zones:
            try:
                return work(zones)
            except ClusterError as error:
                if error.code in (TAKEN, NOT_OWNER, NO_IDENTITY):
                    raise
                errors.append(error.message)
            except DNSException as error:
                errors.append(f"{self._wanted.full_name} is not a valid DNS name: {error}")
        raise ClusterError("dns-failed", "; ".join(errors), retryable=True)

    def _publish(self, zones: Zones) -> tuple[str, ...]:
        name = self._wanted.full_name
        zone = zones.zone_of(name)
        for _ in range(3):
            self.refused = {}
            update = zones.update(zone)
            mark, had = self._require_ours(zones, update)
            if not update.prerequisite:
                update.absent(absolute(name))
            wanted, free = self._without_taken_aliases(zones, zone)
            for owner in free:
                update.absent(absolute(owner))
            marked = replace(wanted, revision=secrets.token_hex(8))
            answer = self._write(zones, update, mark, marked, [extra for extra in had if extra not in wanted.extras])
            if answer == Rcode.NOERROR:
                return self._reverse(zones, had)
            if answer == Rcode.YXDOMAIN:
                # Either the name belongs to someone else, or another update came first.
                self._require_free(zones, zone)
        raise ClusterError("dns-failed", f"the records of {name} keep being changed by another client", retryable=True)

    def _write(
        self, zones: Zones, update: UpdateMessage, mark: str, marked: VirtualServer, stale: Collection[str]
    ) -> Rcode:
        """Replace the records under ``mark`` by those of ``marked``. ``update`` holds the prerequisites."""
        self._clear(update, mark, stale)
        self._add(update, (*marked.own_records(), *self._forward(marked.extras)))
        return self._send(zones, update)

    def _erase(self, zones: Zones, update: UpdateMessage, mark: str, had: Collection[str]) -> Rcode:
        """Delete the records under ``mark``. ``update`` holds the prerequisites."""
        self._clear(update, mark, had)
        return self._send(zones, update)

    def _add(self, update: UpdateMessage, records: Iterable[DnsRecord]) -> None:
        for record in records:
            if record.exclusive and record.owner != self._wanted.full_name:
                update.delete(absolute(record.owner), record.kind)
            update.add(absolute(record.owner), self._ttl_s, record.kind, record.text)

    def _is_current(self, zones: Zones, ignored: Collection[str]) -> bool:
        name = self._wanted.full_name
        zone = zones.zone_of(name)
        mark, had = self._require_ours(zones, zones.update(zone))
        wanted, _ = self._without_taken_aliases(zones, zone)
        addresses = {ip_address(text) for kind in ("A", "AAAA") for text in zones.read(name, kind)}
        if not mark or had != list(wanted.extras) or addresses != set(map(ip_address, wanted.addresses)):
            return False
        records = (record for extra in wanted.extras if extra not in ignored for record in wanted.records_of(extra))
        return all(has_record(zones, record) for record in records)

    def _require_free(self, zones: Zones, zone: str) -> None:
        """Raise ``name-taken`` unless the name is unused or ours."""
        update = zones.update(zone)
        self._require_ours(zones, update)
        if not update.prerequisite and _exists(zones, zone, self._wanted.full_name):
            raise ClusterError(TAKEN, _taken(zones, self._wanted.full_name))

    def _without_taken_aliases(self, zones: Zones, zone: str) -> tuple[VirtualServer, list[str]]:
        """Return what can be published, and the full names of the aliases that are still unused."""
        taken, free = {}, []
        for alias in self._wanted.aliases:
            (record,) = self._wanted.records_of(alias)
            if [text.lower() for text in zones.read(record.owner, record.kind)] == [record.text]:
                continue
            if _exists(zones, zone, record.owner):
                taken[alias] = _taken(zones, record.owner)
            else:
                free.append(record.owner)
        self.taken_aliases = taken
        return replace(self._wanted, extras=tuple(each for each in self._wanted.extras if each not in taken)), free

    def _send(self, zones: Zones, update: UpdateMessage) -> Rcode:
        """Send an update if this node is still the owner. Its prerequisites were then all read during its ownership."""
        zones.prepare()
        if not self._is_owner():
            raise ClusterError(NOT_OWNER, f"this node no longer owns {self._wanted.full_name}")
        return zones.send(update)

    def _withdraw(self, zones: Zones) -> tuple[str, ...]:
        update = zones.update(zones.zone_of(self._wanted.full_name))
        mark, had = self._require_ours(zones, update)
        if not mark:
            return ()
        if self._erase(zones, update, mark, had) != Rcode.NOERROR:
            return (f"the records of {self._wanted.full_name} were changed in the meantime, and are not removed",)
        return self._reverse(zones, had, gone=True)

    def _require_ours(self, zones: Zones, update: UpdateMessage) -> tuple[str, list[str]]:
        """Add prerequisites that prove that the name is ours, if it is. Return the existing mark and the extras that it
        lists.

        A name that resolves only to our addresses also counts as ours. It was entered manually, or for a resource that
        no longer exists.
        """
        name, own = self._wanted.full_name, quoted(OWNER_PREFIX + self._wanted.identity)
        found = {kind: zones.read(name, kind) for kind in ("TXT", "A", "AAAA")}
        marks = [text for text in found["TXT"] if text.startswith(f'"{OWNER_PREFIX}')]
        mark = next((text for text in marks if text.partition(" ")[0] == own), "")
        addresses = {*found["A"], *found["AAAA"]}
        if not mark and not (addresses and addresses <= {*self._wanted.addresses}):
            return "", []
        if not found["TXT"]:
            update.absent(absolute(name), "TXT")
        for kind in ("TXT",) if mark else ("TXT", "A", "AAAA"):
            for text in found[kind]:
                update.present(absolute(name), kind, text)
        mark = mark or next(iter(marks), "")
        texts = mark.partition('" "')[2].removesuffix('"').split('" "')
        return mark, [each for each in texts if each and not each.startswith(REVISION_PREFIX)]

    def _clear(self, update: UpdateMessage, mark: str, extras: Iterable[str]) -> None:
        """Add the deletion of the name's records and of these extras to the update."""
        name = absolute(self._wanted.full_name)
        update.delete(name, "A")
        update.delete(name, "AAAA")
        if mark:
            update.delete(name, "TXT", mark)
        for record in self._forward(extras):
            update.delete(absolute(record.owner), record.kind, record.text)

    def _forward(self, extras: Iterable[str]) -> list[DnsRecord]:
        there = [extra for extra in extras if reverse_name(extra) is None]
        return [record for extra in there for record in self._wanted.records_of(extra)]

    def _reverse(self, zones: Zones, had: Iterable[str], *, gone: bool = False) -> tuple[str, ...]:
        """Update the PTR records, which are in separate zones that other servers may hold. Return warnings."""
        errors = []
        extras = () if gone else self._wanted.extras
        for extra in filter(reverse_name, dict.fromkeys((*extras, *had))):
            (record,) = self._wanted.records_of(extra)
            try:
                update = zones.update(zones.zone_of(record.owner))
                if extra in extras:
                    update.replace(absolute(record.owner), self._ttl_s, record.kind, record.text)
                else:
                    update.delete(absolute(record.owner), record.kind, record.text)
                self._send(zones, update)
            except ClusterError as error:
                errors.append(f"the PTR record of {extra} was not changed: {error.message}")
                if extra in extras:
                    self.refused[extra] = errors[-1]
        return tuple(errors)


def _exists(zones: Zones, zone: str, name: str) -> bool:
    """Test for a name with an empty update, since a query would also be answered from a wildcard."""
    update = zones.update(zone)
    update.absent(absolute(name))
    return zones.send(update) == Rcode.YXDOMAIN


def has_record(zones: Zones, record: DnsRecord) -> bool:
    """Return whether the server has the record. A reverse zone that the server does not hold counts as correct."""
    if record.owner.endswith(".arpa"):
        try:
            zones.zone_of(record.owner)
        except ClusterError:
            return True
    return record.text.lower() in map(str.lower, zones.read(record.owner, record.kind))


def _taken(zones: Zones, name: str) -> str:
    found = [f"{kind} {text}" for kind in ("A", "AAAA", "CNAME", "TXT") for text in zones.read(name, kind)]
    return (
        f"the name {name} is already in use ({', '.join(found) or 'other records'}): choose another one, or delete "
        "its records if they are unused"
    )


def absolute(name: str) -> str:
    """Add the final dot to a name."""
    return f"{name}."
