"""Network Name: the name of a virtual server, under which clients find its group wherever that is.

The programs of the group can take it for the name of their machine, also where no DNS server is known. With one the
name, its aliases and services are published there (:mod:`clussvc.resources.dns`). The records mean the addresses, which
follow the group, so a failover finds them as they must be. They go away when an administrator takes the name offline;
else it is soon back, and who had asked meanwhile would remember that there is no such name.

A DNS server that is slow or down holds up nobody, unless RequireDNS is 1: a thread asks again later. The same
thread verifies the records while the name is online, and publishes them again when they are wrong.
"""

from __future__ import annotations

import contextlib
import queue
import threading
import time
from collections.abc import Mapping, Sequence
from typing import TYPE_CHECKING, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.resource_type import ADDRESS_TYPE
from clussvc.model.states import StateChangeReason
from clussvc.resources.dns_records import VirtualServer, check_names, read_key, read_server
from clussvc.resources.type_info import Claim, PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.base import Resource, ResourceType, text_property
from clussvc.resources.types.keytab import prove_identity
from clussvc.resources.value_rules import check_absolute

if TYPE_CHECKING:
    from clussvc.resources.dns.publisher import Publisher

PATIENCE_MS: Final = 1_000
"""How long online waits for a DNS server that is not required."""
RETRY_S: Final = (5.0, 600.0)
"""The first pause after a failure, which doubles each time, and the longest."""
REFRESH_S: Final = 86_400.0
"""Once a day the records are published even if they seem correct."""
VERIFY_S: Final = (1.0, 2.0, 5.0, 15.0, 60.0)
"""The pauses between verifications of the records after the name came online; the last one is repeated."""
RELOAD_S: Final = 5.0
"""How long a reload waits to learn whether the DNS server accepts the change."""
GOODBYE_S: Final = 5.0
"""How long offline waits for the DNS."""
NETBIOS_MAX: Final = 15


class NetworkName(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Network Name",
        description="The name of a virtual server, in the DNS and for the programs of its group.",
        private=(
            PropertyInfo(name="Name", kind="S", required=True, doc="The name without a domain, such as FS1."),
            PropertyInfo(name="DnsSuffix", kind="S", default="", doc="The domain of the name, such as example.com."),
            PropertyInfo(
                name="DnsServers",
                kind="M",
                default=(),
                doc="Servers that take changes of the domain, by address; the first that works is used.",
            ),
            PropertyInfo(
                name="TsigKey",
                kind="S",
                default="",
                secret=True,
                doc="The key that signs changes, NAME:SECRET or hmac-sha512:NAME:SECRET, as nsupdate -y takes it.",
            ),
            PropertyInfo(
                name="RequireDNS",
                kind="D",
                default=0,
                maximum=1,
                doc="1: not online unless the DNS has the name. 0: warn, and try again in the background.",
            ),
            PropertyInfo(
                name="HostRecordTTL",
                kind="D",
                default=1200,
                minimum=1,
                maximum=604_800,
                doc="For how many seconds others may remember the records.",
            ),
            PropertyInfo(
                name="PublishPTRRecords", kind="D", default=0, maximum=1, doc="1: the addresses lead to the name, too."
            ),
            PropertyInfo(name="Aliases", kind="M", default=(), doc="Further names in the same domain."),
            PropertyInfo(
                name="Services",
                kind="M",
                default=(),
                doc="What it offers, such as '_postgresql._tcp 5432', with notes such as 'path=/shop' behind.",
            ),
            PropertyInfo(name="Keytab", kind="S", default="", doc="The file with the Kerberos keys of this name."),
            PropertyInfo(
                name="RequireKerberos",
                kind="D",
                default=0,
                maximum=1,
                doc="1: not online unless the realm takes these keys. 0: warn if the file has none of this name.",
            ),
        ),
        required_dependencies=(ADDRESS_TYPE,),
        resource_class="Network",
        claims=(Claim(kind="name", properties=("Name", "Aliases")),),
        version=2,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._online = False
        self._withdrawing = False
        self._names = self._configured_names()
        """The name and domain that are in effect. The properties show others during a reload."""
        self._over = threading.Event()
        self._wake = threading.Event()
        self._told = threading.Event()
        self._lock = threading.Lock()
        self._refused: ClusterError | None = None
        """Why the name cannot go online."""
        self._reloads: list[queue.SimpleQueue[ClusterError | None]] = []
        """Where reloads wait for the outcome of the next publication."""
        self._thread: threading.Thread | None = None

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """The forms of names, servers and the key."""
        lacks = values.get("RequireKerberos") == 1 and not values.get("Keytab")
        return [*check_names(values), *check_absolute(values, "Keytab"), *["RequireKerberos needs a Keytab"] * lacks]

    def open(self) -> None:
        """Have the library ready before a failover needs it."""
        if self.resource.properties.get("DnsServers"):
            self._publisher()

    def online(self) -> None:
        """Publish, and wait for that as long as it is worth it."""
        self._names = self._configured_names()
        name = self._names[0]
        if len(name) > NETBIOS_MAX:
            self.resource.log_warning(
                f"{name} is longer than {NETBIOS_MAX} characters: clients that use NetBIOS know it as"
                f" {name[:NETBIOS_MAX].upper()}"
            )
        if keytab := text_property(self.resource, "Keytab"):
            prove_identity(self.resource, keytab, name, required=self.resource.properties.get("RequireKerberos") == 1)
        if self.resource.properties.get("DnsServers"):
            self._start_publishing()
            if self._required:
                self.resource.wait_until(self._told.is_set, every_ms=10)
            elif not self._told.wait(PATIENCE_MS / 1000):
                self.resource.log_warning(f"the DNS servers do not answer yet; {name} goes online without them")
        with self._lock:
            if self._refused is not None:
                raise self._refused
            self._online = True

    def reload(self, changed: Sequence[str]) -> bool:
        """Publish changes at once, except those of the name and its domain.

        A change that would keep the name from coming online on the next node is rejected.
        """
        if {"name", "dnssuffix"} & {each.casefold() for each in changed}:
            self._check_next_name()
            return False
        outcome: queue.SimpleQueue[ClusterError | None] = queue.SimpleQueue()
        with self._lock:
            self._reloads.append(outcome)
        self._wake.set()
        self._start_publishing()
        with contextlib.suppress(queue.Empty):
            failure = outcome.get(timeout=min(RELOAD_S, self.resource.pending_timeout_ms / 2000))
            if failure is not None and (self._required or failure.code == "name-taken"):
                raise failure
        return True

    def offline(self) -> None:
        """The programs of the group have ended. The records stay, unless the name is not to be used for now."""
        self.terminate()
        if self._thread is None or not self.resource.properties.get("DnsServers"):
            return
        self._thread.join(GOODBYE_S)
        if self.resource.reason is StateChangeReason.ADMINISTRATOR and not self._thread.is_alive():
            self._withdrawing = True
            goodbye = threading.Thread(target=self._withdraw, name="dns", daemon=True)
            goodbye.start()
            goodbye.join(GOODBYE_S)
            self._withdrawing = False

    def terminate(self) -> None:
        """Publish nothing more."""
        self._online = self._withdrawing = False
        self._over.set()
        self._wake.set()

    def looks_alive(self) -> bool:
        """A name lives as long as its address."""
        return self._online

    is_alive = looks_alive

    # --- the DNS --------------------------------------------------------------------------------------------------

    @property
    def _required(self) -> bool:
        return self.resource.properties.get("RequireDNS") == 1

    def _start_publishing(self) -> None:
        if self._thread is None:
            self._thread = threading.Thread(target=self._keep_published, name="dns", daemon=True)
            self._thread.start()

    def _keep_published(self) -> None:
        pause_s, refresh_at_s, verifications = RETRY_S[0], 0.0, iter(VERIFY_S)
        while not self._over.is_set():
            self._wake.clear()
            with self._lock:
                reloads, self._reloads = self._reloads, []
            failure = None
            try:
                if self._synchronize(force=bool(reloads) or time.monotonic() >= refresh_at_s):
                    refresh_at_s = time.monotonic() + REFRESH_S
                wait_s, pause_s = next(verifications, VERIFY_S[-1]), RETRY_S[0]
            except ClusterError as error:
                if self._over.is_set() or self._is_final(error):
                    return
                failure, refresh_at_s = error, 0.0
                wait_s, pause_s = pause_s, min(2 * pause_s, RETRY_S[1])
                self.resource.raise_warning("dns", f"{error.message}; the next attempt follows in {wait_s:.0f} s")
            for outcome in reloads:
                outcome.put(failure)
            self._told.set()
            self._wake.wait(wait_s)

    def _synchronize(self, *, force: bool) -> bool:
        """Publish the records if they are wrong, or in any case; return whether they were published."""
        published, taken = False, {}
        if self.resource.properties.get("DnsServers"):
            publisher = self._publisher()
            published = force or not publisher.is_current()
            if published:
                for sentence in publisher.publish():
                    self.resource.log_warning(sentence)
                again = "" if force else " again; its records were out of date"
                self.resource.log_information(f"the DNS has {self._server().full_name}{again}")
            taken = publisher.taken_aliases
        self.resource.clear_warning("dns")
        if taken:
            self.resource.raise_warning("aliases", f"an alias is not published: {'; '.join(taken.values())}")
        else:
            self.resource.clear_warning("aliases")
        return published

    def _check_next_name(self) -> None:
        """Raise ``name-taken`` now if the name that takes effect at the next online would be refused then."""
        try:
            if self.resource.properties.get("DnsServers"):
                self._publisher(self._configured_names()).require_free()
        except ClusterError as error:
            if error.code == "name-taken":
                raise

    def _is_final(self, error: ClusterError) -> bool:
        """Whether the name cannot go online for that; a name that is online stays so."""
        with self._lock:
            if self._online or not (self._required or error.code == "name-taken"):
                return False
            self._refused = error
        self._told.set()
        return True

    def _withdraw(self) -> None:
        try:
            for sentence in self._publisher().withdraw():
                self.resource.log_warning(sentence)
        except ClusterError as error:
            self.resource.log_warning(f"the DNS still has {self._server().full_name}: {error.message}")

    def _publisher(self, names: tuple[str, str] | None = None) -> Publisher:
        from clussvc.resources.dns.publisher import Publisher

        return Publisher(
            self._server(names),
            servers=[found for text in self._texts("DnsServers") if (found := read_server(text)) is not None],
            key=read_key(text_property(self.resource, "TsigKey")),
            ttl_s=int(text_property(self.resource, "HostRecordTTL") or 1200),
            is_owner=lambda: self._withdrawing or (not self._over.is_set() and self.resource.may_serve),
        )

    def _configured_names(self) -> tuple[str, str]:
        return text_property(self.resource, "Name"), text_property(self.resource, "DnsSuffix")

    def _server(self, names: tuple[str, str] | None = None) -> VirtualServer:
        name, suffix = names or self._names
        addresses = tuple(str(each.Address) for each in self.resource.providers(ADDRESS_TYPE))
        reverse = addresses if self.resource.properties.get("PublishPTRRecords") == 1 else ()
        return VirtualServer(
            identity=self.resource.id,
            name=name,
            suffix=suffix,
            addresses=addresses,
            extras=(*reverse, *self._texts("Aliases"), *self._texts("Services")),
        )

    def _texts(self, name: str) -> tuple[str, ...]:
        found = self.resource.properties.get(name) or ()
        return found if isinstance(found, tuple) else (str(found),)
