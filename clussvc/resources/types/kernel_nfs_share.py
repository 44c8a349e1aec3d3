"""Kernel NFS Share: folders that NFS clients mount, served by the kernel at the addresses of the group.

A node has one such server, and this resource has all of it: one that runs already is somebody else's, and is left
alone. Three things make the server of the next node the same one to a client, so that open files and locks stay:

* ``nfsdcld`` keeps who had any on the disk of the group, and runs before the server does;
* the folder is the root of what is served (``fsid=0``), so no handle names a device or a file system of the node;
* the server names itself by the host name of who starts it, which is made of the resource's identifier.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any, ClassVar, Final

from clussvc.linux.mounts import mount_at
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.type_info import PropertyInfo, ResourceTypeInfo, complete_private
from clussvc.resources.types.base import STILL_RUNNING, ResourceType
from clussvc.resources.types.needs import missing
from clussvc.resources.types.nfs_clients import PORT, ROOT_ACCESS, STATE_FOLDER, answers, rights_of, server_name
from clussvc.resources.types.places import addresses, on_disk
from clussvc.resources.types.server_checks import missing_folder
from clussvc.resources.types.trial import Trial

PROGRAMS: Final = ("rpc.nfsd", "rpc.mountd", "nfsdcld", "exportfs")
CONTROL: Final = Path("/proc/fs/nfsd")
PIPES: Final = Path("/run/rpc_pipefs")
TAKEN: Final = (
    "the kernel's NFS server of this node runs already: keep groups with a Kernel NFS Share on different nodes, and end"
    " the node's own server ('systemctl disable --now nfs-server nfsdcld')"
)


class KernelNFSShare(ResourceType):
    """See the module."""

    info: ClassVar[ResourceTypeInfo] = ResourceTypeInfo(
        name="Kernel NFS Share",
        description="Folders that the kernel serves to clients of NFS version 4; one such resource runs on a node.",
        private=(
            PropertyInfo(
                name="Path",
                kind="S",
                required=True,
                doc="The folder that clients see as ADDRESS:/; absolute, or from the mount point of the disk.",
            ),
            PropertyInfo(
                name="Access",
                kind="M",
                default=(),
                doc="CLIENT,grant,RIGHT as of an NFS Share; who is not named is denied. Empty: all read and write.",
            ),
            ROOT_ACCESS,
            PropertyInfo(
                name="GracePeriod",
                kind="D",
                default=10,
                minimum=10,
                maximum=180,
                doc="For how many seconds after a failover clients can take their locks back, while new ones wait.",
            ),
            STATE_FOLDER,
            PropertyInfo(name="Threads", kind="D", default=8, minimum=1, maximum=1024, doc="Requests served at once."),
        ),
    )

    @classmethod
    def check(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """The rights are such as the kernel knows."""
        try:
            denied = [who for who, right in rights_of(values) if right == "None"]
        except ValueError as error:
            return (f"Access: {error}",)
        return [f"Access: the kernel's server cannot deny {who}; name only those who may come" for who in denied]

    @classmethod
    def ready(cls, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Whether the programs are there, and the server is free."""
        if lacking := missing(programs=PROGRAMS):
            return (f"{lacking[0]}: install the package nfs-kernel-server",)
        return (TAKEN,) if _serves() else ()

    @classmethod
    def check_config(cls, values: Mapping[str, PropertyValue], trial: Trial) -> Sequence[str]:
        """Whether the folders of a running resource exist."""
        state = missing_folder(trial, "StateFolder", str(values["StateFolder"]), is_created=True)
        return [*missing_folder(trial, "Path", str(values.get("Path") or "")), *state]

    def online(self) -> None:
        """Export the folder, start the helpers and then the server, and return when it answers."""
        values, where = self._values(), addresses(self.resource)
        for kind, point in (("nfsd", CONTROL), ("rpc_pipefs", PIPES)):
            if mount_at(str(point)) is None:
                self._do("mount", "-t", kind, "-o", "X-mount.mkdir", kind, str(point))
        if against := self.ready(values) or missing(ports=(PORT,), address=where[0]):
            raise ClusterError("not-ready", against[0])
        folder = self._folder()
        state = on_disk(self.resource, str(values["StateFolder"]))
        state.mkdir(mode=0o700, exist_ok=True)
        self.resource.remember({})
        self._export(folder, values)
        keeper = self.resource.start_process(["nfsdcld", "-F", "-p", str(PIPES), "-s", str(state)])
        self.resource.start_process(["rpc.mountd", "--foreground", "--no-nfs-version", "3", "--no-udp", "--no-tcp"])
        self.resource.wait_until(lambda: _watches(keeper.pid), every_ms=10)
        grace = str(values["GracePeriod"])
        self._do(
            *("rpc.nfsd", "-N", "3", "-L", grace, "-G", grace),
            *(word for address in where for word in ("-H", address)),
            str(values["Threads"]),
            host_name=server_name(self.resource),
        )
        self.resource.wait_until(lambda: answers(where[0]), every_ms=20)

    def offline(self) -> None:
        """End the server before its helpers; clients wait until it is back, here or elsewhere."""
        self.clean({})
        self._do("exportfs", "-au")
        self.resource.forget()

    def looks_alive(self) -> bool:
        """Whether the folder is there and the server runs."""
        self._folder()
        return _serves()

    def is_alive(self) -> bool:
        """Whether it answers a client. An export that 'exportfs -r' has removed is added again."""
        if not self.looks_alive():
            return False
        if "fsid=0" not in self.resource.run(["exportfs", "-v"]).output:
            self.resource.log_warning("another program has removed the export; it is added again")
            self._export(self._folder(), self._values())
        return answers(addresses(self.resource)[0])

    @classmethod
    def clean(cls, record: Mapping[str, Any]) -> None:
        """End the threads of the server, which no kill reaches; with the last one it lets go of the disk."""
        if _serves():
            (CONTROL / "threads").write_text("0\n")
        if _serves():
            raise ClusterError(STILL_RUNNING, "the kernel's NFS server does not end")

    def _export(self, folder: Path, values: Mapping[str, PropertyValue]) -> None:
        self._do("exportfs", "-au")  # The table outlives a crash.
        squash = "no_root_squash" if values["AllowRootAccess"] else "root_squash"
        for who, right in list(rights_of(values)) or [("*", "RW")]:
            network, slash, prefix = who.partition("/")
            client = f"[{network}]{slash}{prefix}" if ":" in who else who
            options = f"{right.lower()},sync,no_subtree_check,{squash},fsid=0"
            self._do("exportfs", "-i", "-o", options, f"{client}:{folder}")

    def _folder(self) -> Path:
        folder = on_disk(self.resource, str(self.resource.properties["Path"]))
        if not folder.is_dir():
            raise ClusterError("folder-not-found", f"there is no folder {folder}: create it, or correct the path")
        return folder

    def _values(self) -> dict[str, PropertyValue]:
        return complete_private(self.info, {name: self.resource.properties[name] for name in self.resource.properties})

    def _do(self, *words: str, host_name: str = "") -> None:
        done = self.resource.run(words, host_name=host_name)
        if done.status:
            raise ClusterError("start-failed", f"{words[0]} refuses: {done.output}")


def _serves() -> bool:
    threads = CONTROL / "threads"
    return threads.exists() and int(threads.read_text()) > 0


def _watches(pid: int) -> bool:
    """Whether nfsdcld waits for the server's pipe. A server that finds nobody there keeps no record of its clients."""
    return any("inotify wd:" in each.read_text() for each in Path(f"/proc/{pid}/fdinfo").iterdir())
