"""Network Name resource type: the host name of a virtual server, optionally published by dynamic DNS.

The programs of the group can use it as their host name, even without a DNS server. If DNS servers are configured, the
name, its aliases and its services are published there (:mod:`.dns`). The records point to the addresses that are
online, so a failover changes them only if it leads to another subnet. They are removed only when an administrator takes
the name offline. In all other cases the name returns soon, and clients would otherwise cache a negative answer.

A slow or unreachable DNS server does not delay the group unless RequireDNS is 1; a thread retries later. The same
thread verifies the records while the name is online, and publishes them again if they are wrong. It sends no
update while the name is suspended, and the records stay as they are however the suspension ends.
"""

from __future__ import annotations

import contextlib
import importlib
import queue
import shutil
import threading
import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, ClassVar, Final

from clussvc.model.errors import ClusterError, error_text
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.resource_type import ExclusiveClaim
from clussvc.model.resources.traits import ADDRESS_KIND, Capability
from clussvc.model.states import StateChangeReason
from clussvc.plugin.sdk.paths import on_disk, private_run_directory
from clussvc.plugin.sdk.server import listed
from clussvc.plugin.types.base import Resource, ResourceType, text_property, update_warning, values_of
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.network.dns.records import VirtualServer, check_names, parse_server, parse_tsig_key
from clussvc.resources.types.network.keytab import NETBIOS_MAX, PACKAGES, Keytab, missing_program, verify_keytab
from clussvc.state.hooks.results import Verdict
from clussvc.state.hooks.views import Change, ResourceView
from clussvc.state.resources.value_rules import check_absolute

if TYPE_CHECKING:
    from clussvc.resources.types.network.dns.publisher import Publisher

DNS_WAIT_MS: Final = 1_000
"""How long online waits for a DNS server that is not required."""
RETRY_S: Final = (5.0, 600.0)
"""Initial and maximum pause after a failure. The pause doubles each time (backoff)."""
REFRESH_S: Final = 86_400.0
"""Once a day the records are published even if they seem correct."""
VERIFY_S: Final = (1.0, 2.0, 5.0, 15.0, 60.0)
"""The pauses between verifications of the records after the name came online; the last one is repeated."""
RELOAD_S: Final = 5.0
"""How long a reload waits to learn whether the DNS server accepts the change."""
WITHDRAW_TIMEOUT_S: Final = 5.0
"""How long offline waits for the DNS."""
SECURE_WITHDRAW_S: Final = 20.0
"""How long offline keeps starting secure updates. Each alias and service needs one."""
SUSPENDED_POLL_S: Final = 0.2
KEYTAB_POLL_S: Final = 1.0
"""How often the keytab is polled after a failure. A new one ends the backoff."""


class NetworkName(ResourceType):
    """The name of a virtual server."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Network Name",
        description="The name of a virtual server, in the DNS and for the programs of its group.",
        private=(
            PropertyInfo(
                name="Name", kind="S", required=True, doc="The name without a domain, such as FS1.", reloadable=False
            ),
            PropertyInfo(
                name="DnsSuffix",
                kind="S",
                default="",
                doc="The domain of the name, such as example.com.",
                reloadable=False,
            ),
            PropertyInfo(
                name="DnsServers",
                kind="M",
                default=(),
                doc="Addresses of servers that accept updates of the domain. The first that works is used.",
            ),
            PropertyInfo(
                name="TsigKey",
                kind="S",
                default="",
                secret=True,
                doc="The key that signs updates, NAME:SECRET or hmac-sha512:NAME:SECRET, as for nsupdate -y.",
            ),
            PropertyInfo(
                name="SecureUpdates",
                kind="D",
                maximum=1,
                doc="1: sign updates with the keys in Keytab (GSS-TSIG), as Active Directory requires. Without "
                "DnsServers, the domain's servers are looked up in the DNS.",
                level=2,
            ),
            PropertyInfo(
                name="RequireDNS",
                kind="D",
                default=0,
                maximum=1,
                doc="1: the resource fails unless the name is published. 0: warn, and retry in the background.",
            ),
            PropertyInfo(
                name="HostRecordTTL",
                kind="D",
                default=1200,
                minimum=1,
                maximum=604_800,
                doc="The time to live of the records, in seconds. The default is 20 instead if the name depends on "
                "alternative addresses or a Node Address.",
                unit="s",
            ),
            PropertyInfo(
                name="RegisterAllProvidersIP",
                kind="D",
                maximum=1,
                doc="1: publish all alternative addresses, for clients that try each. 0 or unset: those that are "
                "online.",
            ),
            PropertyInfo(
                name="PublishPTRRecords",
                kind="D",
                default=0,
                maximum=1,
                doc="1: also publish PTR records for the addresses.",
            ),
            PropertyInfo(name="Aliases", kind="M", default=(), doc="Further names in the same domain."),
            PropertyInfo(
                name="Services",
                kind="M",
                default=(),
                doc="Services to publish, such as '_postgresql._tcp 5432', optionally followed by attributes "
                "such as 'path=/shop'.",
                syntax="settings",
                item_start=r"_\S+\._",
            ),
            PropertyInfo(
                name="Keytab",
                kind="S",
                default="",
                doc="The file with the Kerberos keys of this name. With SecureUpdates, the path can be relative to a "
                "disk on which the name depends. A krb5.conf beside the file replaces the node's.",
            ),
            PropertyInfo(
                name="RequireKerberos",
                kind="D",
                default=0,
                maximum=1,
                doc="1: the resource fails unless the realm accepts these keys. 0: warn if the file has no key "
                "of this name.",
            ),
        ),
        required_dependencies=(ADDRESS_KIND,),
        resource_class="Network",
        claims=(ExclusiveClaim(kind="name", properties=("Name", "Aliases")),),
        version=5,
        capabilities=(Capability.PUBLISHES_ADDRESSES, Capability.INFRASTRUCTURE, Capability.QUICK_RELEASE),
        reloadable=True,
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._online = False
        self._withdraw_until_s = 0.0
        self._names = self._configured_names()
        """The name and domain that are in effect. During a reload the properties may already hold new ones."""
        self._stopping = threading.Event()
        self._wake = threading.Event()
        self._attempted = threading.Event()
        self._lock = threading.Lock()
        self._fatal_error: ClusterError | None = None
        """The error that keeps the name from coming online."""
        self._reloads: list[queue.SimpleQueue[ClusterError | None]] = []
        """Queues in which reloads wait for the outcome of the next publication."""
        self._thread: threading.Thread | None = None
        self._noted_addresses: tuple[str, ...] = ()
        self._refused: Mapping[str, str] = {}
        """The extras that the last publication could not write. They are retried only after the longest pause."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check the syntax of the names, servers and key."""
        keytab_missing = values.get("RequireKerberos") == 1 and not values.get("Keytab")
        return [
            *check_names(values),
            *(() if values.get("SecureUpdates") == 1 else check_absolute(values, "Keytab")),
            *["RequireKerberos needs a Keytab"] * keytab_missing,
        ]

    @classmethod
    def check_change(cls, change: Change) -> Iterable[Verdict]:
        """Refuse the name of a node, and warn of names that NetBIOS or Kerberos clients cannot use."""
        resource, host = change.new, change.new.text("Name")
        nodes = {node.name.casefold() for node in resource.cluster.nodes}
        for name in (host, *resource.items("Aliases")) if change.sets("Name", "Aliases") else ():
            if name.casefold() in nodes:
                reason = "is the name of a cluster node, so clients would reach that node wherever the group runs"
                yield Verdict.refusal("Name", f"{name} {reason}")
        if change.sets("Name", "Aliases") and len(host) > NETBIOS_MAX:
            seen = host[:NETBIOS_MAX].upper()
            yield Verdict.note(
                f"{host} is longer than {NETBIOS_MAX} characters; NetBIOS clients will see it as {seen}."
            )
        if change.concerns("Name") and resource.number("SecureUpdates"):
            yield from _names_without_keys(resource)

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the programs for secure updates are installed."""
        needed = PACKAGES if values.get("SecureUpdates") == 1 else ()
        return [missing_program(program) for program in needed if shutil.which(program) is None]

    @classmethod
    def has_config_checker(cls, values: Mapping[str, PropertyValue]) -> bool:
        """Return whether Keytab is a relative path."""
        return not str(values.get("Keytab") or "/").startswith("/")

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check that a relative Keytab has a disk. A resource that is being set up may still get the dependency."""
        path = str(values.get("Keytab") or "/")
        if trial.path_on_disk(path) is None and (trial.online or not trial.changed):
            return [
                f"Keytab is the relative path {path!r}, but the name depends on no Physical Disk; add that dependency, "
                "or give an absolute path"
            ]
        return ()

    def open(self) -> None:
        """Import the DNS library before a failover needs it."""
        if self._publishes:
            for module in ("discovery", "secure_publisher"):
                importlib.import_module(f"{__package__}.dns.{module}")

    def online(self) -> None:
        """Start publishing. Wait for the result if RequireDNS is set, and otherwise only briefly."""
        self._names, self._noted_addresses = self._configured_names(), self._addresses()
        name = self._names[0]
        if len(name) > NETBIOS_MAX:
            self.resource.log_warning(
                f"{name} is longer than {NETBIOS_MAX} characters: clients that use NetBIOS know it as"
                f" {name[:NETBIOS_MAX].upper()}"
            )
        if keytab := text_property(self.resource, "Keytab"):
            verify_keytab(self.resource, keytab, name, required=self.resource.properties.get("RequireKerberos") == 1)
        if self._publishes:
            self._start_publishing()
            if self._required:
                self.resource.wait_until(self._attempted.is_set, every_ms=10)
            elif not self._attempted.wait(DNS_WAIT_MS / 1000):
                self.resource.log_warning(f"the DNS servers have not answered yet; {name} goes online without them")
        with self._lock:
            if self._fatal_error is not None:
                raise self._fatal_error
            self._online = True

    def reload(self, changed: Sequence[str]) -> bool:
        """Publish changes at once, except those of the name and its domain.

        A change that would keep the name from coming online on the next node is rejected.
        """
        if NetworkName.info.needing_restart(changed):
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
        """Stop publishing. The records are removed only if an administrator has taken the name offline."""
        self.terminate()
        if self._thread is None or not self._publishes:
            return
        by_administrator = self.resource.reason is StateChangeReason.ADMINISTRATOR
        if self._secure:
            # Without its programs the thread cannot send anything, so a move need not wait for it.
            self.resource.stop_processes(0)
        if by_administrator or not self._secure:
            self._thread.join(WITHDRAW_TIMEOUT_S)
        if not by_administrator or self._thread.is_alive():
            return
        self._withdraw_until_s = time.monotonic() + (SECURE_WITHDRAW_S if self._secure else WITHDRAW_TIMEOUT_S)
        if self._secure:
            self._withdraw()  # Only this thread may start programs now.
        else:
            withdrawal = threading.Thread(target=self._withdraw, name="dns", daemon=True)
            withdrawal.start()
            withdrawal.join(WITHDRAW_TIMEOUT_S)
        self._withdraw_until_s = 0.0

    def terminate(self) -> None:
        """Stop publishing."""
        self._online, self._withdraw_until_s = False, 0.0
        self._stopping.set()
        self._wake.set()

    @classmethod
    def suspension_obstacle(cls, values: Mapping[str, PropertyValue]) -> str:
        """Return "": a name acts only by DNS updates, and each of them needs the lease."""
        return ""

    def resume(self) -> None:
        """Verify the records soon, since an attempt may have failed during the stall."""
        self._wake.set()

    def looks_alive(self) -> bool:
        """Return whether the name is online. It cannot fail independently of its address.

        If an alternative address has started or stopped, the records are corrected.
        """
        if (addresses := self._addresses()) != self._noted_addresses:
            self._noted_addresses = addresses
            self._wake.set()
        return self._online

    is_alive = looks_alive

    # --- DNS publication ----------------------------------------------------------------------------------------------

    @property
    def _required(self) -> bool:
        return self.resource.properties.get("RequireDNS") == 1

    @property
    def _secure(self) -> bool:
        return self.resource.properties.get("SecureUpdates") == 1

    @property
    def _publishes(self) -> bool:
        return self._secure or bool(self.resource.properties.get("DnsServers"))

    def _may_update(self) -> bool:
        return time.monotonic() < self._withdraw_until_s or (not self._stopping.is_set() and self.resource.may_serve)

    def _is_suspended(self) -> bool:
        return self.resource.suspended

    def _start_publishing(self) -> None:
        if self._thread is None:
            self._thread = threading.Thread(target=self._keep_published, name="dns", daemon=True)
            self._thread.start()

    def _keep_published(self) -> None:
        pause_s, refresh_at_s, verifications = RETRY_S[0], 0.0, iter(VERIFY_S)
        while not self._stopping.is_set():
            self._wake.clear()
            if self._is_suspended():
                self._stopping.wait(SUSPENDED_POLL_S)
                continue
            with self._lock:
                reloads, self._reloads = self._reloads, []
            failure, keytab = None, self._keytab_version()
            try:
                if self._synchronize(force=bool(reloads) or time.monotonic() >= refresh_at_s):
                    refresh_at_s = time.monotonic() + (RETRY_S[1] if self._refused else REFRESH_S)
                wait_s, pause_s = next(verifications, VERIFY_S[-1]), RETRY_S[0]
            except ClusterError as error:
                if self._stopping.is_set() or self._is_fatal(error):
                    return
                if self._is_suspended():
                    continue
                failure, refresh_at_s = error, 0.0
                wait_s, pause_s = pause_s, min(2 * pause_s, RETRY_S[1])
                self.resource.raise_warning("dns", f"{error.message}; the next attempt follows in {wait_s:.0f} s")
            for outcome in reloads:
                outcome.put(failure)
            self._attempted.set()
            if failure is not None and self._secure:
                self._wait_for_new_keytab(keytab, wait_s)
            else:
                self._wake.wait(wait_s)

    def _wait_for_new_keytab(self, version: tuple[int, int] | None, limit_s: float) -> None:
        """Wait out a backoff, unless the keytab appears with its disk or after a join, or is replaced."""
        deadline_s = time.monotonic() + limit_s
        while not self._wake.wait(KEYTAB_POLL_S) and time.monotonic() < deadline_s:
            if not self._is_suspended() and self._keytab_version() != version:
                return

    def _keytab_version(self) -> tuple[int, int] | None:
        if self._secure:
            with contextlib.suppress(OSError, ClusterError):
                found = on_disk(self.resource, text_property(self.resource, "Keytab")).stat()
                return found.st_ino, found.st_mtime_ns
        return None

    def _synchronize(self, *, force: bool) -> bool:
        """Publish the records if they are wrong or ``force`` is set. Return whether they were published."""
        published, taken = False, {}
        if self._publishes:
            with self._publisher() as publisher:
                published = force or not publisher.is_current(self._refused)
                if published:
                    for warning in publisher.publish():
                        self.resource.log_warning(warning)
                    again = "" if force else " again; its records were out of date"
                    self.resource.log_information(f"published {self._server().full_name} in the DNS{again}")
                    self._refused = publisher.refused if self._secure else {}
            taken = publisher.taken_aliases
        else:
            self._refused = {}
        self.resource.clear_warning("dns")
        update_warning(self.resource, "records", "; ".join(self._refused.values()))
        aliases = "; ".join(taken.values())
        update_warning(self.resource, "aliases", aliases and f"an alias is not published: {aliases}")
        return published

    def _check_next_name(self) -> None:
        """Raise ``name-taken`` now if the name that takes effect at the next online would be refused then."""
        try:
            if self._publishes:
                with self._publisher(self._configured_names()) as publisher:
                    publisher.require_free()
        except ClusterError as error:
            if error.code == "name-taken":
                raise

    def _is_fatal(self, error: ClusterError) -> bool:
        """Return whether the error keeps the name from coming online, and if so record it. Always False once online."""
        with self._lock:
            if self._online or not (self._required or error.code == "name-taken"):
                return False
            self._fatal_error = error
        self._attempted.set()
        return True

    def _withdraw(self) -> None:
        try:
            with self._publisher() as publisher:
                for warning in publisher.withdraw():
                    self.resource.log_warning(warning)
        except ClusterError as error:
            self.resource.log_warning(f"{self._server().full_name} was not removed from the DNS: {error.message}")

    @contextlib.contextmanager
    def _publisher(self, names: tuple[str, str] | None = None) -> Iterator[Publisher]:
        from clussvc.resources.types.network.dns import discovery, gss_tsig, publisher, secure_publisher

        wanted = self._server(names)
        servers = [*filter(None, map(parse_server, listed(values_of(self.resource), "DnsServers")))]
        ttl_s = int(text_property(self.resource, "HostRecordTTL") or 1200)
        if not self._secure:
            key = parse_tsig_key(text_property(self.resource, "TsigKey"))
            yield publisher.Publisher(wanted, servers=servers, key=key, ttl_s=ttl_s, is_owner=self._may_update)
            return
        keytab = Keytab(self.resource, text_property(self.resource, "Keytab"), wanted.name)
        servers = servers or discovery.find_servers(wanted.suffix)
        try:
            with contextlib.closing(gss_tsig.Session(keytab, private_run_directory(self.resource))) as session:
                yield secure_publisher.SecurePublisher(
                    wanted, servers=servers, session=session, ttl_s=ttl_s, is_owner=self._may_update
                )
        except OSError as error:
            raise ClusterError(
                "dns-failed", f"the files for a secure update cannot be written: {error_text(error)}"
            ) from error

    def _configured_names(self) -> tuple[str, str]:
        return text_property(self.resource, "Name"), text_property(self.resource, "DnsSuffix")

    def _server(self, names: tuple[str, str] | None = None) -> VirtualServer:
        name, suffix = names or self._names
        addresses, values = self._addresses(), values_of(self.resource)
        reverse = addresses if values.get("PublishPTRRecords") == 1 else ()
        return VirtualServer(
            identity=self.resource.id,
            name=name,
            suffix=suffix,
            addresses=addresses,
            extras=(*reverse, *listed(values, "Aliases"), *listed(values, "Services")),
        )

    def _addresses(self) -> tuple[str, ...]:
        """Return the addresses to publish. When the last one has failed, they stay until the name is stopped."""
        found = self.resource.current_providers(ADDRESS_KIND) or self.resource.providers(ADDRESS_KIND)
        return tuple(str(each.Address) for each in found)


def _names_without_keys(name: ResourceView) -> Iterator[Verdict]:
    """Warn if the name of a joined File Server differs from that of the server's computer account."""
    joined = (server for server in name.cluster.resources("File Server", group=name.group) if server.text("Domain"))
    accounts = [account.upper() for server in joined for account in server.items("ComputerName")]
    host = name.text("Name").partition(".")[0]
    if accounts and host and host.upper() not in accounts:
        remedy = f"add HOST/{host} to that account's service principal names, or leave and join with the new name"
        reason = f"the File Server is joined as {accounts[0]}, so Kerberos may not know {host}; {remedy}"
        yield Verdict.doubt("Name", reason)
