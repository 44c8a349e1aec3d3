"""NFS Share resource type: NFS exports served by NFS-Ganesha at the address of the group.

Each resource has its own server, so several groups can export directories on one node; the kernel's server would be
shared by all of them. NFSv4 needs only one port and includes locking. For version 3, the resource also runs its own
port mapper and status monitor.

After a failover, clients can reclaim their locks during the *grace period*, before new locks are granted. The clients
that hold state are recorded in the state directory on the group's disk. The grace period ends early when all of them
have reclaimed, or if none had a lock.

A frozen server counts the suspension against its clients' NFS leases, and would drop their locks without a grace
period. It is therefore resumed only after a short suspension, and restarted otherwise.
"""

from __future__ import annotations

import contextlib
import os
import platform
import signal
import socket
from collections.abc import Mapping, Sequence, Set
from pathlib import Path
from typing import ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import with_remedy
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.resources.config_check import Remark
from clussvc.model.resources.stops import with_time_advice
from clussvc.plugin.sdk.paths import addresses, create_root_only, on_disk, private_run_directory, require_root_only
from clussvc.plugin.sdk.server import WILDCARD_TEST_ADDRESS, current_values
from clussvc.plugin.sdk.server_checks import missing_directory, root_only_directory
from clussvc.plugin.types.base import Process, Resource, update_warning
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.resources.types.network.keytab import trusted_configuration
from clussvc.resources.types.shares import preload
from clussvc.resources.types.shares.domain.member import repair_namespaces, require_visible
from clussvc.resources.types.shares.domain.tools import Tools
from clussvc.resources.types.shares.durability import has_durable_directories
from clussvc.resources.types.shares.nfs import domain_accounts, kerberos, version3
from clussvc.resources.types.shares.nfs.base import NfsType
from clussvc.resources.types.shares.nfs.client_names import ClientNames, check_names
from clussvc.resources.types.shares.nfs.common import nfs_responds, server_name
from clussvc.resources.types.shares.nfs.export_ids import Export, ExportIds
from clussvc.resources.types.shares.nfs.ganesha_check import (
    PROGRAM,
    WITHOUT_BUS,
    WITHOUT_IPV6,
    check_settings,
    last_error,
)
from clussvc.resources.types.shares.nfs.ganesha_conf import IDMAP_FILE, Instance, render, unreadable_networks
from clussvc.resources.types.shares.nfs.lookup import exported
from clussvc.resources.types.shares.nfs.properties import PROPERTIES, ServerProperties, parse
from clussvc.resources.types.shares.nfs.rpc import NFS_PORT
from clussvc.system import without_ipv6
from clussvc.system.files import write_atomically
from clussvc.system.guarded import GuardedPath, UnsafePathError
from clussvc.system.host.distribution import package_hint
from clussvc.system.storage.mounts import mount_over
from clussvc.system.syscalls import boottime_ms

WITHOUT_BLKID_CACHE: Final = {"BLKID_FILE": "/dev/null"}
"""File handles contain the UUID of the file system. The node's cache may have that of the device's previous one."""
STOP_GRACE_MS: Final = 5_000
POLL_INTERVAL_MS: Final = 20
LOG_BYTES: Final = 16_384
"""Amount of Ganesha's log that is searched for the cause of a failure. A start alone writes several kilobytes."""
RELOAD_TIMEOUT_MS: Final = 8_000
LEASE_PARTS: Final = 6
"""A suspension may last this fraction of an NFS lease. Linux clients renew when a third of the lease is left, and the
backoff of TCP can double the delay.
"""
REMEDY: Final = (
    f"install the package {package_hint('nfs-ganesha-vfs')}, and stop any other NFS server at that address: "
    "another NFS Share, whose "
    "FurtherShares can export this directory, or the node's own server ('systemctl disable --now nfs-server "
    "nfs-ganesha')"
)


class NFSShare(NfsType):
    """NFS exports served by NFS-Ganesha."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="NFS Share",
        description="Directories that NFS clients mount from the address of the group (NFS-Ganesha).",
        private=PROPERTIES,
        version=4,
        fixed_port=2049,
        reloadable=True,
    )
    processes_only: ClassVar[bool] = True
    suspension_limits: ClassVar[str] = (
        "After more than a sixth of GracePeriod it is restarted instead of resumed, so that clients keep their locks."
    )

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._server: Process | None = None
        self._exports: tuple[Export, ...] = ()
        self._configuration = ""
        self._unsaved: ExportIds | None = None
        """The table of ids, while a full disk keeps it from being saved."""
        self._suspended_ms = 0
        self._names = ClientNames()
        self._domain: Tools | None = None
        self._realms: tuple[str, ...] = ()
        """The Kerberos realms whose users the running server maps."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that every value can be written into the configuration without changing its meaning."""
        try:
            parse(values)
        except ValueError as error:
            return error.args
        return ()

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that Ganesha is installed, and that nothing listens on its ports at the wildcard address."""
        found = missing(programs=(PROGRAM,), ports=(NFS_PORT,), address="127.0.0.1")
        problems = [with_remedy(reason, f": {REMEDY}") for reason in found] + preload.missing_libraries(
            [preload.DURABLE_METADATA]
        )
        with contextlib.suppress(ValueError):  # ``check`` reports invalid properties.
            if (properties := parse(values)).version3:
                problems += version3.obstacles(properties, WILDCARD_TEST_ADDRESS)
        return problems

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check the versions, the names of clients, the settings, and a running resource's directories and keytab."""
        properties = parse(values)
        problems = root_only_directory(trial, "StateFolder", str(values["StateFolder"]))
        for index, path in enumerate(properties.paths.values()):
            name = "FurtherShares" if index else "Path"
            if not trial.changed or name in trial.changed:
                problems += missing_directory(trial, name, path)
        if properties.version3 and "Versions" in trial.changed:
            # The ports at the group's address may be those of this resource's own server.
            problems += [f"Versions: {each}" for each in version3.obstacles(properties, WILDCARD_TEST_ADDRESS)]
        if {"Access", "ShareAccess"} & set(trial.changed):
            problems += check_names(trial, list(properties.rules.values()))
        if not trial.changed or {"Access", "ShareAccess"} & set(trial.changed):
            problems += unreadable_networks(properties)
        if trial.online and properties.keytab and (keytab := trial.path_on_disk(properties.keytab)):
            try:
                kerberos.service_realms(keytab)
            except ValueError as error:
                trial.remark(Remark.WARNING, f"Kerberos clients will be refused: {error}")
        if not problems and (properties.settings or properties.share_settings):
            problems += check_settings(trial, properties)
        return problems

    def online(self) -> None:
        """Start the server and wait until it replies. The grace period begins then."""
        self.stop_during_start = "offline"
        self.settle_state()
        where, properties = addresses(self.resource)[0], self._properties()
        taken = missing(programs=(PROGRAM,), ports=(NFS_PORT,), address=where)
        if taken:
            raise ClusterError("not-ready", f"{'; '.join(taken)} ({where}): {REMEDY}")
        if properties.version3 and (obstacles := version3.obstacles(properties, where)):
            raise ClusterError("not-ready", "; ".join(obstacles))
        self._domain = domain_accounts.joined_server(self.resource)
        libraries = [preload.DURABLE_METADATA, *[preload.RPCBIND_REDIRECT] * properties.version3]
        if absent := preload.missing_libraries(libraries):
            raise ClusterError("not-ready", "; ".join(absent))
        self._exports = self._assign(self._available_shares())
        self._names = ClientNames(self._state())
        self._look_up_names()
        settings = self._write(self._render(self._exports))
        argv = [PROGRAM, "-F", "-L", "STDERR", "-f", str(settings), "-p", str(settings.with_name("pid"))]
        if ":" not in where and not _maps_to_ipv6(where):
            argv = [*WITHOUT_IPV6, *argv]
        if self._domain is not None:
            argv = self._domain.command(*argv)
        environment = WITHOUT_BUS | WITHOUT_BLKID_CACHE | self._prepare_kerberos()
        environment |= preload.environment(libraries, settings.parent)
        if properties.version3:
            environment |= version3.start(self.resource, properties, where, self._state())
        server = self._server = self.resource.start_process(argv, environment=environment, essential=False)
        self.resource.wait_until(lambda: server.ended is not None or nfs_responds(where), every_ms=POLL_INTERVAL_MS)
        if server.ended is not None:
            raise ClusterError("start-failed", f"{PROGRAM} {server.describe_end()}: {self._last_error()}")
        self.resource.need_process(server)
        self._verify_preloads(preload.ineffective(libraries, settings.parent, server.pid))
        if missing(ports=(NFS_PORT,), address=WILDCARD_TEST_ADDRESS):
            problem = f"{PROGRAM} listens at every address of the node instead of {where}"
            if platform.machine() in without_ipv6.SOCKET_CALLS:
                raise ClusterError("start-failed", f"{problem}: bring it online again")
            self.resource.log_warning(f"{problem}: give the node an IPv6 address; a link-local one is enough")

    def _verify_preloads(self, ineffective: Sequence[str]) -> None:
        if preload.RPCBIND_REDIRECT in ineffective:
            raise ClusterError(
                "start-failed",
                f"{PROGRAM} has not loaded {preload.RPCBIND_REDIRECT}: allow LD_PRELOAD for it, or set Versions=4",
            )
        if ineffective and not all(has_durable_directories(mount_over(str(each.path))) for each in self._exports):
            self.resource.raise_warning(
                "durability",
                f"a crash can undo a rename or a deletion, because {ineffective[0]} has no effect on this {PROGRAM}: "
                "use ext4 or XFS, add dirsync to the disk's MountOptions, and restart the disk",
            )

    def offline(self) -> None:
        """Stop the server. Clients wait until it is back on any node."""
        server = self._server
        if server is not None and server.ended is None:
            # Ganesha goes first, because it would wait for replies from a port mapper that has exited.
            with contextlib.suppress(ProcessLookupError):
                os.kill(server.pid, signal.SIGTERM)
            if server.wait(self.resource.stop_left_ms(STOP_GRACE_MS)) is None:
                self.resource.report_kill(with_time_advice("the NFS server did not exit in time"))
        self.resource.stop_processes(0)

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply changed directories and access rights online."""
        if self._server is None or NFSShare.info.needing_restart(changed):
            return False
        exports = self._assign(self._available_shares())
        if any(not each.name for each in set(exports) ^ set(self._exports)):
            return False  # Ganesha cannot replace the root of its namespace.
        self._look_up_names()
        self._apply(exports)
        return True

    def suspend(self) -> None:
        """Note since when clients have not been answered. The machine may have been paused before."""
        self._suspended_ms = boottime_ms() - self.resource.lease_overdue_ms

    def resume_storage(self) -> None:
        """Refuse to thaw a server that might consider its clients dead."""
        grace_ms = 1000 * int(str(current_values(self)["GracePeriod"]))
        lasted_ms = boottime_ms() - self._suspended_ms
        if grace_ms and lasted_ms > grace_ms // LEASE_PARTS:
            raise ClusterError(
                "not-resumed",
                f"the NFS leases of its clients may have expired in {lasted_ms / 1000:.1f} s without quorum, so it"
                " needs a restart, in which they reclaim their locks. A longer GracePeriod tolerates more",
            )

    def looks_alive(self) -> bool:
        """Check that at least one exported directory exists. A directory that a user has removed does not fail the
        others.
        """
        shares = self._shares()
        present = {name: path for name, path in shares.items() if _can_export(path)}
        if not present:
            first = next(iter(shares.values()))
            self.resource.log_error(first.redirection() or f"the directory {first} is gone")
            return False
        if present.keys() != {each.name for each in self._exports}:
            self._apply(self._assign(self._available_shares()))
        elif len(present) < len(shares):
            self._warn_of_missing(shares, present)  # A link may have taken the place of a missing directory.
        if self._unsaved is not None:
            with contextlib.suppress(ClusterError):
                self._unsaved.save()
                self._unsaved = None
        if self._domain is not None and self._server is not None:
            repair_namespaces(self.resource, self._domain, [self._server.pid])
        if self._properties().version3_locks:
            version3.report_late_clients(self.resource)
        return True

    def is_alive(self) -> bool:
        """Check that a client can look up every share. Names and keys that are missing are only warnings."""
        if not self.looks_alive():
            return False
        self._look_up_names()
        if self._render(self._exports) != self._configuration:
            self._apply(self._exports)
        self._check_keytab()
        if lost := set(self._exports) - self._exported(set(self._exports)):
            name = min(each.name for each in lost)
            raise ClusterError("not-exported", f"Ganesha does not export /{name}: {self._last_error()}")
        return True

    def _exported(self, exports: Set[Export]) -> set[Export]:
        return exported(addresses(self.resource)[0], exports, with_mount=not self._properties().version4)

    def _look_up_names(self) -> None:
        lists = list(self._properties().rules.values())
        self._names.refresh(lists)
        self._names.report(self.resource, lists)

    def _keytab(self) -> GuardedPath | None:
        path = self._properties().keytab
        return on_disk(self.resource, path) if path else None

    def _prepare_kerberos(self) -> dict[str, str]:
        """Write the configuration of the id mapping, and return the server's environment variables for Kerberos."""
        keytab, directory = self._keytab(), private_run_directory(self.resource)
        if keytab is not None and (reason := keytab.redirection()):
            raise ClusterError("unsafe-path", f"Keytab: {reason}")
        self._realms = ()
        with contextlib.suppress(ValueError):  # The health check reports it.
            self._realms = kerberos.service_realms(keytab) if keytab else ()
        mapping = kerberos.idmap_configuration(self._properties().idmap_domain, self._realms, joined=bool(self._domain))
        write_atomically(directory / IDMAP_FILE, mapping.encode(), mode=0o600)
        return kerberos.prepare(directory, trusted_configuration(self.resource, keytab)) if keytab else {}

    def _check_keytab(self) -> None:
        keytab = self._keytab()
        try:
            added = set(kerberos.service_realms(keytab) if keytab else ()) - set(self._realms)
        except ValueError as error:
            self.resource.raise_warning("keytab", f"Kerberos clients are refused: {error}")
            return
        if added and self._domain is None:
            self.resource.raise_warning(
                "keytab", f"users of the realm {min(added)} are anonymous, because its key is new: restart the resource"
            )
        else:
            self.resource.clear_warning("keytab")

    def _properties(self) -> ServerProperties:
        return parse(current_values(self))

    def _shares(self) -> dict[str, GuardedPath]:
        return {name: on_disk(self.resource, path) for name, path in self._properties().paths.items()}

    def _state(self) -> GuardedPath:
        return on_disk(self.resource, str(current_values(self)["StateFolder"]))

    def _export_ids(self) -> ExportIds:
        if self._state().exists(follow_symlinks=False):
            require_root_only("StateFolder", self._state())
        return self._unsaved or ExportIds(self._state())

    def _available_shares(self) -> dict[str, GuardedPath]:
        """Return the shares whose directories exist.

        A missing directory is an error, unless it was exported before and at least one other still exists.
        """
        shares, ids = self._shares(), self._export_ids()
        present = {name: path for name, path in shares.items() if _can_export(path)}
        for name, path in shares.items():
            if name in present:
                continue
            if not present or not ids.knows(name, path):
                if reason := path.redirection():
                    raise ClusterError("unsafe-path", reason)
                raise ClusterError("folder-not-found", f"there is no directory {path}: create it, or correct the path")
        self._warn_of_missing(shares, present)
        return present

    def _warn_of_missing(self, shares: Mapping[str, GuardedPath], present: Mapping[str, GuardedPath]) -> None:
        gone = ", ".join(
            f"{path.redirection() or path} (/{name})" for name, path in shares.items() if name not in present
        )
        warning = gone and f"these directories are gone, and will be exported when they return: {gone}"
        update_warning(self.resource, "folders", warning)

    def _assign(self, shares: Mapping[str, Path]) -> tuple[Export, ...]:
        if self._domain is not None:
            for path in (self._state(), *shares.values()):
                require_visible(self._domain, path)
        create_root_only("StateFolder", self._state())
        ids = self._export_ids()
        exports = ids.assign(shares)
        try:
            ids.save()
        except ClusterError as error:  # Clients must be able to mount a full disk to delete files.
            self.resource.log_warning(f"{error.message}; the export ids will be saved when there is free space")
            self._unsaved = ids
        return exports

    def _apply(self, exports: Sequence[Export]) -> None:
        """Make the running server export exactly these. After an error its previous configuration is restored."""
        before, previous = self._configuration, self._exports
        kept = [each for each in previous if each in exports]
        try:
            # Ganesha adds exports before it removes any, and would refuse a name that is still in use.
            if len(kept) < len(previous):
                self._signal(self._render(kept), kept, gone=set(previous) - set(kept))
            self._signal(self._render(exports), exports)
        except ClusterError as error:
            reason = self._last_error()
            self._signal(self._render(kept), kept, gone=set(exports) - set(kept))
            self._signal(before, previous)
            raise ClusterError("not-exported", f"Ganesha did not accept the new exports: {reason}") from error
        self._exports = tuple(exports)

    def _signal(self, configuration: str, exports: Sequence[Export], gone: Set[Export] = frozenset()) -> None:
        assert self._server is not None
        self._write(configuration)
        os.kill(self._server.pid, signal.SIGHUP)
        wanted = set(exports)
        self.resource.wait_until(
            lambda: self._exported(wanted | gone) == wanted, limit_ms=RELOAD_TIMEOUT_MS, every_ms=POLL_INTERVAL_MS
        )

    def _render(self, exports: Sequence[Export]) -> str:
        properties = self._properties()
        instance = Instance(
            address=addresses(self.resource)[0],
            identity=server_name(self.resource),
            state=self._state(),
            run_directory=private_run_directory(self.resource),
            keytab=self._keytab(),
        )
        rules = {name: tuple(self._names.resolved(each)) for name, each in properties.rules.items()}
        return render(instance, properties, exports, rules)

    def _write(self, configuration: str) -> Path:
        path = private_run_directory(self.resource) / "ganesha.conf"
        write_atomically(path, configuration.encode(), mode=0o600)
        self._configuration = configuration
        return path

    def _last_error(self) -> str:
        return last_error(self.resource.last_output(LOG_BYTES))


def _can_export(path: GuardedPath) -> bool:
    """Return whether this is a directory. A client's link to something that the client does not control is none."""
    with contextlib.suppress(UnsafePathError):
        return not path.redirection() and path.is_dir()
    return False


def _maps_to_ipv6(address: str) -> bool:
    """Return whether Ganesha will read an IPv4 Bind_addr as a mapped IPv6 address, as it does on a node with IPv6.

    It binds to that address only if the family of its socket matches, and otherwise to all addresses.
    """
    flags = socket.AI_ADDRCONFIG | socket.AI_V4MAPPED | socket.AI_NUMERICHOST
    try:
        return bool(socket.getaddrinfo(address, None, socket.AF_INET6, flags=flags))
    except OSError:
        return False
