"""NFS Share resource type: NFS exports served by NFS-Ganesha at the address of the group.

Each resource has its own server, so several groups can export directories on one node; the kernel's server would be
shared by all of them. The server speaks NFSv4, which needs only one port and includes locking.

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
import re
import signal
import socket
import sys
from collections.abc import Iterator, Mapping, Sequence, Set
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import ClassVar, Final

from clussvc.linux import without_ipv6
from clussvc.linux.files import write_atomically
from clussvc.linux.host.distribution import package_hint
from clussvc.linux.syscalls import boottime_ms
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.resources.reloading import needing_restart
from clussvc.resources.sdk.paths import addresses, on_disk, private_run_directory
from clussvc.resources.sdk.server import WILDCARD_TEST_ADDRESS
from clussvc.resources.sdk.server_checks import missing_directory
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo, complete_private
from clussvc.resources.types.base import Process, Resource, ResourceType
from clussvc.resources.types.config_check import Trial
from clussvc.resources.types.needs import missing
from clussvc.resources.types.shares.nfs_common import (
    PORT,
    ROOT_ACCESS,
    STATE_DIRECTORY,
    nfs_responds,
    rights_of,
    server_name,
)
from clussvc.resources.types.shares.nfs_exports import Export, ExportIds
from clussvc.resources.types.shares.nfs_lookup import exported, source_address

PROGRAM: Final = "ganesha.nfsd"
WITHOUT_BUS: Final = {"DBUS_SYSTEM_BUS_ADDRESS": "unix:path=/dev/null"}
"""Disables D-Bus, because all servers of the node would share one name on the system bus."""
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


class NFSShare(ResourceType):
    """NFSv4 exports served by NFS-Ganesha."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="NFS Share",
        description="Directories that NFS clients mount from the address of the group (NFSv4, NFS-Ganesha).",
        private=(
            PropertyInfo(name="ShareName", kind="S", required=True, doc="Clients mount ADDRESS:/ShareName."),
            PropertyInfo(
                name="Path",
                kind="S",
                required=True,
                doc="The directory: absolute, or relative to the mount point of the disk on which the share depends.",
            ),
            PropertyInfo(
                name="FurtherShares", kind="M", default=(), doc="Further exports of the same server, each NAME=PATH."
            ),
            PropertyInfo(
                name="Access",
                kind="M",
                default=(),
                doc="A list of CLIENT,grant,RIGHT or CLIENT,deny,F; the first match applies. CLIENT is an "
                "address, a network such as 192.0.2.0/24, or Everyone; RIGHT is C to read and write, R to "
                "read. If empty, every client can read and write.",
            ),
            ROOT_ACCESS,
            PropertyInfo(
                name="GracePeriod",
                kind="D",
                default=10,
                maximum=180,
                doc="Seconds after a failover in which clients can reclaim their locks, while new locks wait; 0: "
                "locks are lost.",
            ),
            STATE_DIRECTORY,
        ),
        version=2,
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

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that every value can be written into the configuration without changing its meaning."""
        return tuple(_problems(values))

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that Ganesha is installed, and that nothing listens on the NFS port at the wildcard address."""
        return tuple(
            f"{reason}: {REMEDY}" for reason in missing(programs=(PROGRAM,), ports=(PORT,), address="127.0.0.1")
        )

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check that the directories of a running resource exist. Ganesha has no checker; ``reload`` verifies
        the rest.
        """
        problems = missing_directory(trial, "StateFolder", str(values["StateFolder"]), is_created=True)
        for index, (_, path) in enumerate(_shares(values)):
            name = "FurtherShares" if index else "Path"
            if not trial.changed or name in trial.changed:
                problems += missing_directory(trial, name, path)
        return problems

    def online(self) -> None:
        """Start the server and wait until it replies. The grace period begins then."""
        where = addresses(self.resource)[0]
        taken = missing(programs=(PROGRAM,), ports=(PORT,), address=where)
        if taken:
            raise ClusterError("not-ready", f"{'; '.join(taken)} ({where}): {REMEDY}")
        self._exports = self._assign(self._available_shares())
        settings = self._write(self._render(self._exports))
        argv = [PROGRAM, "-F", "-L", "STDERR", "-f", str(settings), "-p", str(settings.with_name("pid"))]
        if ":" not in where and not _maps_to_ipv6(where):
            argv = [sys.executable, "-I", "-S", without_ipv6.__file__, *argv]
        server = self._server = self.resource.start_process(argv, environment=WITHOUT_BUS, essential=False)
        self.resource.wait_until(lambda: server.ended is not None or nfs_responds(where), every_ms=POLL_INTERVAL_MS)
        if server.ended is not None:
            raise ClusterError("start-failed", f"{PROGRAM} {server.describe_end()}: {self._last_error()}")
        self.resource.need_process(server)
        if missing(ports=(PORT,), address=WILDCARD_TEST_ADDRESS):
            problem = f"{PROGRAM} listens at every address of the node instead of {where}"
            if platform.machine() in without_ipv6.SOCKET_CALLS:
                raise ClusterError("start-failed", f"{problem}: bring it online again")
            self.resource.log_warning(f"{problem}: give the node an IPv6 address; a link-local one is enough")

    def offline(self) -> None:
        """Stop the server. Clients wait until it is back on any node."""
        self.resource.stop_processes(STOP_GRACE_MS)

    def reload(self, changed: Sequence[str]) -> bool:
        """Apply changed directories and access rights online."""
        if self._server is None or needing_restart(NFSShare.info.name, changed):
            return False
        self._apply(self._assign(self._available_shares()))
        return True

    def suspend(self) -> None:
        """Note since when clients have not been answered. The machine may have been paused before."""
        self._suspended_ms = boottime_ms() - self.resource.lease_overdue_ms

    def resume_storage(self) -> None:
        """Refuse to thaw a server that might consider its clients dead."""
        grace_ms = 1000 * int(str(self._values()["GracePeriod"]))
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
        present = {name: path for name, path in shares.items() if path.is_dir()}
        if not present:
            self.resource.log_error(f"the directory {next(iter(shares.values()))} is gone")
            return False
        if present.keys() != {each.name for each in self._exports}:
            self._apply(self._assign(self._available_shares()))
        if self._unsaved is not None:
            with contextlib.suppress(ClusterError):
                self._unsaved.save()
                self._unsaved = None
        return True

    def is_alive(self) -> bool:
        """Check that a client can look up every share."""
        if not self.looks_alive():
            return False
        names = {each.name for each in self._exports}
        if lost := names - exported(addresses(self.resource)[0], names):
            raise ClusterError("not-exported", f"Ganesha does not export /{min(lost)}: {self._last_error()}")
        return True

    def _values(self) -> dict[str, PropertyValue]:
        return complete_private(self.info, {name: self.resource.properties[name] for name in self.resource.properties})

    def _shares(self) -> dict[str, Path]:
        return {name: on_disk(self.resource, path) for name, path in _shares(self._values())}

    def _state(self) -> Path:
        return on_disk(self.resource, str(self._values()["StateFolder"]))

    def _available_shares(self) -> dict[str, Path]:
        """Return the shares whose directories exist.

        A missing directory is an error, unless it was exported before and at least one other still exists.
        """
        shares, ids = self._shares(), self._unsaved or ExportIds(self._state())
        present = {name: path for name, path in shares.items() if path.is_dir()}
        for name, path in shares.items():
            if name in present:
                continue
            if not present or not ids.knows(name, path):
                raise ClusterError("folder-not-found", f"there is no directory {path}: create it, or correct the path")
        if gone := [f"{path} (/{name})" for name, path in shares.items() if name not in present]:
            self.resource.raise_warning(
                "folders", f"these directories are gone, and will be exported when they return: {', '.join(gone)}"
            )
        else:
            self.resource.clear_warning("folders")
        return present

    def _assign(self, shares: Mapping[str, Path]) -> tuple[Export, ...]:
        self._state().mkdir(mode=0o700, exist_ok=True)
        ids = self._unsaved or ExportIds(self._state())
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
                self._signal(self._render(kept), kept, gone={each.name for each in previous if each not in kept})
            self._signal(self._render(exports), exports)
        except ClusterError as error:
            reason = self._last_error()
            self._signal(self._render(kept), kept, gone={each.name for each in exports if each not in kept})
            self._signal(before, previous)
            raise ClusterError("not-exported", f"Ganesha did not accept the new exports: {reason}") from error
        self._exports = tuple(exports)

    def _signal(self, configuration: str, exports: Sequence[Export], gone: Set[str] = frozenset()) -> None:
        assert self._server is not None
        self._write(configuration)
        os.kill(self._server.pid, signal.SIGHUP)
        where, wanted = addresses(self.resource)[0], {each.name for each in exports}
        self.resource.wait_until(
            lambda: exported(where, wanted | gone) == wanted, limit_ms=RELOAD_TIMEOUT_MS, every_ms=POLL_INTERVAL_MS
        )

    def _render(self, exports: Sequence[Export]) -> str:
        where = addresses(self.resource)[0]
        return "\n".join(_settings(where, server_name(self.resource), self._state(), exports, self._values()))

    def _write(self, configuration: str) -> Path:
        path = private_run_directory(self.resource) / "ganesha.conf"
        write_atomically(path, configuration.encode(), mode=0o600)
        self._configuration = configuration
        return path

    def _last_error(self) -> str:
        return last_error(self.resource.last_output(LOG_BYTES))


def last_error(log: str) -> str:
    """Return the lines of Ganesha's log that explain a failure, without the backtrace or harmless D-Bus messages."""
    fatal = re.findall(r":FATAL :(.*)", log)[-1:]
    causes = re.findall(r":(?:FSAL|EXPORT|CONFIG) :CRIT :(.*)", log)
    causes = [each for each in causes if not re.search(r"errors in block|Errors processing|is NULL", each)]
    return "; ".join([*causes[-3:], *fatal]) or "its log gives no reason"


def _maps_to_ipv6(address: str) -> bool:
    """Return whether Ganesha will read an IPv4 Bind_addr as a mapped IPv6 address, as it does on a node with IPv6.

    It binds to that address only if the family of its socket matches, and otherwise to all addresses.
    """
    flags = socket.AI_ADDRCONFIG | socket.AI_V4MAPPED | socket.AI_NUMERICHOST
    try:
        return bool(socket.getaddrinfo(address, None, socket.AF_INET6, flags=flags))
    except OSError:
        return False


def _clients(where: str, access: Sequence[tuple[str, str]]) -> Iterator[str]:
    """Yield the CLIENT blocks of an export. Ganesha drops a whole export if it cannot parse one of them."""
    yield f"CLIENT {{ Clients = {source_address(where)}; Access_Type = MDONLY_RO; PrivilegedPort = true; }}"
    for who, kind in access:
        names = [who] if who == "*" else _networks(where, who)
        if names:
            yield f"CLIENT {{ Clients = {', '.join(names)}; Access_Type = {kind}; }}"


def _networks(where: str, who: str) -> list[str]:
    network = ip_network(who)
    if network.version != ip_address(where).version:
        return []
    if network.num_addresses == 1:
        return [str(network.network_address)]
    return [str(network) if network.prefixlen else "*"]


def _settings(
    where: str, server: str, state: Path, exports: Sequence[Export], values: Mapping[str, PropertyValue]
) -> Iterator[str]:
    grace = int(str(values["GracePeriod"]))
    yield f"NFS_CORE_PARAM {{ Protocols = 4; Bind_addr = {where}; Enable_NLM = false; Enable_RQUOTA = false;"
    # Without this setting, version 6 exits if it lacks CAP_SYS_RESOURCE. Older versions only warn that it is unknown.
    yield "    Allow_Set_Io_Flusher_Fail = true; }"
    # A client that does not renew its NFS lease loses its locks, so the lease must not exceed the grace period.
    yield f"NFSV4 {{ Lease_Lifetime = {grace or 10}; Grace_Period = {grace or 10};"
    yield f'    Server_Scope = "{server}"; Server_Owner = "{server}";'
    yield f'    Graceless = {str(not grace).lower()}; RecoveryRoot = "{state}"; Only_Numeric_Owners = true; }}'
    squash = "No_Root_Squash" if values["AllowRootAccess"] else "Root_Squash"
    access = list(rights_of(values))
    for each in exports:
        yield f'EXPORT {{ Export_Id = {each.id}; Path = "{each.path}"; Pseudo = "/{each.name}"; SecType = sys;'
        yield f"    Squash = {squash}; Access_Type = {'None' if access else 'RW'}; FSAL {{ Name = VFS; }}"
        yield from (f"    {block}" for block in _clients(where, access))
        yield "}"


def _shares(values: Mapping[str, PropertyValue]) -> Iterator[tuple[str, str]]:
    yield str(values.get("ShareName") or ""), str(values.get("Path") or "")
    further = values.get("FurtherShares")
    for each in further if isinstance(further, tuple) else ():
        name, _, path = str(each).partition("=")
        yield name.strip(), path.strip()


def _problems(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    names = set()
    for name, path in _shares(values):
        if not re.fullmatch(r"[\w.-]{1,80}", name) or not name.strip("."):
            yield f"{name!r} cannot be the name of an NFS share: use letters, digits, dots, hyphens and underscores"
        if not path or not path.isprintable() or re.search(r'["\\]', path):
            yield f'the path {path!r} of {name!r} must name a directory, without ", \\ and line breaks'
        if name in names:
            yield f"there are two shares {name!r}"
        names.add(name)
    if not str(values.get("StateFolder") or "").isprintable() or re.search(r'["\\]', str(values.get("StateFolder"))):
        yield f'StateFolder is {values["StateFolder"]!r}: it must be a path without ", \\ and line breaks'
    try:
        list(rights_of(values))
    except ValueError as error:
        yield f"Access: {error}"
