"""Kernel NFS Share resource type: NFS exports served by the kernel's nfsd at the addresses of the group.

A node has only one such server, and this resource uses it exclusively. A server that already runs belongs to someone
else and is left alone. Three things make the next node's server look identical to clients, so that open files and locks
survive a failover:

* ``nfsdcld`` records the clients that hold state on the group's disk, and starts before the server.
* The directory is the export root (``fsid=0``), so no file handle refers to a device or file system of the node.
* The server takes its identity from the host name of the process that starts it, which is derived from the resource's
  id.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.readiness import InUse
from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.paths import addresses, create_root_only, on_disk
from clussvc.plugin.sdk.server import current_values
from clussvc.plugin.sdk.server_checks import missing_directory, root_only_directory
from clussvc.plugin.types.base import STILL_RUNNING, Resource
from clussvc.plugin.types.config_check import Trial
from clussvc.plugin.types.needs import missing
from clussvc.plugin.types.type_info import PropertyInfo, ResourceTypeInfo
from clussvc.resources.types.shares.nfs.access import Kind, Level, Rule, Squash
from clussvc.resources.types.shares.nfs.base import NfsType
from clussvc.resources.types.shares.nfs.client_names import ClientNames, check_names
from clussvc.resources.types.shares.nfs.common import (
    MANAGE_GROUPS,
    ROOT_ACCESS,
    STATE_DIRECTORY,
    kernel_rules,
    nfs_responds,
    server_name,
)
from clussvc.resources.types.shares.nfs.rpc import NFS_PORT
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import package_hint
from clussvc.system.storage.mounts import mount_at

PROGRAMS: Final = ("rpc.nfsd", "rpc.mountd", "nfsdcld", "exportfs")
CONTROL: Final = Path("/proc/fs/nfsd")
PIPES: Final = GuardedPath("/run/rpc_pipefs")
ALREADY_RUNNING: Final = (
    "the kernel's NFS server is already running: keep groups with a Kernel NFS Share on different "
    "nodes, and stop the node's own server ('systemctl disable --now nfs-server nfsdcld')"
)


class KernelNFSShare(NfsType):
    """An NFSv4 export served by the kernel."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Kernel NFS Share",
        description="A directory that the kernel serves to NFSv4 clients. A node can run only one such resource.",
        private=(
            PropertyInfo(
                name="Path",
                kind="S",
                syntax="path",
                required=True,
                doc="The directory that clients see as ADDRESS:/; absolute, or relative to the mount point of "
                "the disk.",
            ),
            PropertyInfo(
                name="Access",
                kind="M",
                default=(),
                doc="CLIENT,grant,RIGHT as for an NFS Share. Clients that are not listed are denied. A new share "
                "needs it, or Clients.",
            ),
            ROOT_ACCESS,
            PropertyInfo(
                name="GracePeriod",
                kind="D",
                default=10,
                minimum=10,
                maximum=180,
                doc="Seconds after a failover in which clients can reclaim their locks, while new locks wait.",
                unit="s",
            ),
            STATE_DIRECTORY,
            PropertyInfo(
                name="Threads", kind="D", default=8, minimum=1, maximum=1024, doc="The number of server threads."
            ),
            PropertyInfo(
                name="Clients",
                kind="S",
                doc="CLIENT(OPTIONS) ... as in /etc/exports, without Kerberos. It replaces Access and AllowRootAccess.",
                level=2,
            ),
            MANAGE_GROUPS,
        ),
        version=4,
        fixed_port=2049,
    )
    suspension_limits: ClassVar[str] = "Its server runs in kernel threads, which cannot be frozen."

    def __init__(self, resource: Resource) -> None:
        super().__init__(resource)
        self._names = ClientNames()
        self._exported: dict[str, str] = {}
        """The options in the kernel's table, by client."""

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the kernel supports the access rights."""
        name = "Clients" if values.get("Clients") else "Access"
        try:
            rules = kernel_rules(values)
        except ValueError as error:
            return (f"{name}: {error}",)
        problems = [
            f"{name}: the kernel's server cannot deny {each.client}; list only the clients that are allowed"
            for each in rules
            if each.rights.level is Level.DENIED
        ]
        if any(flavor.startswith("krb5") for each in rules for flavor in each.rights.flavors):
            problems.append(f"{name}: this type does not support Kerberos; use an NFS Share")
        return problems

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Check that the programs are installed and the kernel's server is not in use."""
        if problems := missing(programs=PROGRAMS):
            return (f"{problems[0]}: install the package {package_hint('nfs-kernel-server')}",)
        return (InUse(problem=ALREADY_RUNNING),) if _nfsd_is_running() else ()

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Check that the directories of a running resource exist, and the names of the clients."""
        names = check_names(trial, [kernel_rules(values)]) if {"Access", "Clients"} & set(trial.changed) else []
        state = root_only_directory(trial, "StateFolder", str(values["StateFolder"]))
        return [*missing_directory(trial, "Path", str(values.get("Path") or "")), *state, *names]

    def online(self) -> None:
        """Export the directory, start the helper daemons and then the server, and wait until it replies."""
        self.settle_state()
        values, where = current_values(self), addresses(self.resource)
        for kind, point in (("nfsd", CONTROL), ("rpc_pipefs", PIPES)):
            if mount_at(str(point)) is None:
                self._run("mount", "-t", kind, "-o", "X-mount.mkdir", kind, str(point))
        if problems := self.ready(values) or missing(ports=(NFS_PORT,), address=where[0]):
            raise ClusterError("not-ready", problems[0])
        directory = self._directory()
        state = on_disk(self.resource, str(values["StateFolder"]))
        create_root_only("StateFolder", state)
        self.resource.remember({})
        self._names = ClientNames(state)
        self._export(directory, values, anew=True)
        tracker = self.resource.start_process(["nfsdcld", "-F", "-p", str(PIPES), "-s", str(state)])
        mountd = ["rpc.mountd", "--foreground", "--no-nfs-version", "3", "--no-udp", "--no-tcp"]
        self.resource.start_process([*mountd, "--manage-gids"] if values.get("ManageGroups") else mountd)
        self.resource.wait_until(lambda: _nfsdcld_is_ready(tracker.pid), every_ms=10)
        grace = str(values["GracePeriod"])
        self._run(
            *("rpc.nfsd", "-N", "3", "-L", grace, "-G", grace),
            *(arg for address in where for arg in ("-H", address)),
            str(values["Threads"]),
            host_name=server_name(self.resource),
        )
        self.resource.wait_until(lambda: nfs_responds(where[0]), every_ms=20)

    def offline(self) -> None:
        """Stop the server before its helper daemons. Clients wait until it is back on any node."""
        self.clean({})
        self._run("exportfs", "-au")
        self.resource.forget()

    def looks_alive(self) -> bool:
        """Check that the directory exists and the server runs."""
        self._directory()
        return _nfsd_is_running()

    def is_alive(self) -> bool:
        """Check that the server replies to a request. An export that 'exportfs -r' has removed is added again."""
        if not self.looks_alive():
            return False
        is_removed = bool(self._exported) and "fsid=0" not in self.resource.run(["exportfs", "-v"]).output
        if is_removed:
            self.resource.log_warning("another program has removed the export; it is added again")
        self._export(self._directory(), current_values(self), anew=is_removed)
        return nfs_responds(addresses(self.resource)[0])

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """Stop the server's kernel threads, which cannot be killed. The disk is released when the last one exits."""
        if _nfsd_is_running():
            (CONTROL / "threads").write_text("0\n")
        if _nfsd_is_running():
            raise ClusterError(STILL_RUNNING, "the kernel's NFS server did not stop")

    def _export(self, directory: Path, values: Mapping[str, PropertyValue], *, anew: bool) -> None:
        """Bring the kernel's table in line with the access list and the present addresses of its hosts."""
        if anew:
            self._run("exportfs", "-au")  # The export table survives a crash.
            self._exported = {}
        rules = kernel_rules(values)
        self._names.refresh([rules])
        self._names.report(self.resource, [rules])
        wanted: dict[str, str] = {}
        for rule in self._names.resolved(rules, for_kernel=True):
            wanted.setdefault(_client(rule), _options(rule))
        for client, options in wanted.items():
            if self._exported.get(client) != options:
                self._run("exportfs", "-i", "-o", options, f"{client}:{directory}")
        for client in self._exported.keys() - wanted.keys():
            self._run("exportfs", "-u", f"{client}:{directory}")
        self._exported = wanted

    def _directory(self) -> Path:
        directory = on_disk(self.resource, str(self.resource.properties["Path"]))
        if reason := directory.redirection():
            raise ClusterError("unsafe-path", f"Path: {reason}")
        if not directory.is_dir():
            raise ClusterError("folder-not-found", f"there is no directory {directory}: create it, or correct the path")
        return directory.checked_target()

    def _run(self, *argv: str, host_name: str = "") -> None:
        done = self.resource.run(argv, host_name=host_name)
        if done.status:
            raise ClusterError("start-failed", f"{argv[0]} failed: {done.output}")


def _client(rule: Rule) -> str:
    network, slash, prefix = rule.client.partition("/")
    if rule.kind is Kind.ADDRESS:  # Without a prefix length it takes precedence over networks.
        slash = prefix = ""
    return f"[{network}]{slash}{prefix}" if ":" in network else f"{network}{slash}{prefix}"


def _options(rule: Rule) -> str:
    rights = rule.rights
    options = [
        f"sec={':'.join(rights.flavors)}",
        "rw" if rights.level is Level.WRITE else "ro",
        "no_root_squash" if rights.squash is Squash.NONE else "root_squash",
        "all_squash" if rights.squash is Squash.ALL else "no_all_squash",
        "secure" if rights.reserved_port else "insecure",
    ]
    if rights.anonymous_uid is not None:
        options += [f"anonuid={rights.anonymous_uid}", f"anongid={rights.anonymous_gid}"]
    return ",".join([*options, "sync", "no_subtree_check", "fsid=0"])


def _nfsd_is_running() -> bool:
    threads = CONTROL / "threads"
    return threads.exists() and int(threads.read_text()) > 0


def _nfsdcld_is_ready(pid: int) -> bool:
    """Return whether nfsdcld is watching for the server's pipe. Without it the server keeps no record of its
    clients.
    """
    return any("inotify wd:" in each.read_text() for each in Path(f"/proc/{pid}/fdinfo").iterdir())
