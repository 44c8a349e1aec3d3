"""The base class of the NFS types: their checks of a change, and what they need from the host."""

from __future__ import annotations

from collections.abc import Iterator, Mapping

from clussvc.model.monitor_messages import PropertyValue
from clussvc.plugin.sdk.change_checks import access_verdicts
from clussvc.plugin.sdk.paths import addresses
from clussvc.plugin.types.base import ResourceType
from clussvc.resources.types.shares.nfs.common import STATE_DIRECTORY
from clussvc.resources.types.shares.nfs.exports import open_exports
from clussvc.resources.types.shares.nfs.openings import nfs_openings
from clussvc.resources.types.shares.nfs.rpc import LOCK_PORT, MOUNT_PORT, NFS_PORT, PORTMAP_PORT
from clussvc.resources.types.shares.overlaps import cache_conflicts, exposed_secrets, overlap_warnings
from clussvc.resources.types.shares.state.choice import settle_state_folder
from clussvc.resources.types.shares.state.conflicts import followed_folder, second_servers
from clussvc.state.hooks.paths import escape_problem
from clussvc.state.hooks.results import HostNeeds, HostServer, OpenPort, Verdict, Violation
from clussvc.state.hooks.views import Change, NodeView, ResourceView


class NfsType(ResourceType):
    """Base class of NFS Share and Kernel NFS Share."""

    @classmethod
    def host_needs(cls, resource: ResourceView, node: NodeView) -> HostNeeds:
        """Name the port of NFS, the fixed ones of version 3, and the machine's own servers."""
        units = ("nfs-ganesha.service", "nfs-server.service")
        ports = [OpenPort(NFS_PORT)]
        if "3" in resource.items("Versions"):
            has_locks = resource.number("GracePeriod") and resource.values.get("Version3Locks", 1)
            for number in (PORTMAP_PORT, MOUNT_PORT, LOCK_PORT) if has_locks else (PORTMAP_PORT, MOUNT_PORT):
                ports += OpenPort(number), OpenPort(number, "udp")
        return HostNeeds(server=HostServer(name="NFS", units=units, programs=("ganesha.nfsd",)), ports=tuple(ports))

    @classmethod
    def check_change(cls, change: Change) -> Iterator[Verdict]:
        """Judge the directories and the lists of clients."""
        for item in change.new.items("FurtherShares"):
            if reason := escape_problem(item.partition("=")[2].strip()):
                yield Verdict.refusal("FurtherShares", reason)
        yield from access_verdicts(change, nfs_openings)
        yield from overlap_warnings(change)
        if change.old is not None:
            yield from _anonymous_user_notes(change.old, change.new)

    @classmethod
    def initial_values(cls, resource: ResourceView) -> Mapping[str, PropertyValue]:
        """Keep the StateFolder that a start has stored."""
        return followed_folder(resource, str(STATE_DIRECTORY.default))

    @classmethod
    def find_violations(cls, resource: ResourceView) -> Iterator[Violation]:
        """Find exports without a list of clients, overlaps with SMB or secrets, and other servers at the address."""
        yield from open_exports(resource)
        yield from cache_conflicts(resource)
        yield from exposed_secrets(resource)
        yield from second_servers(resource)

    def settle_state(self) -> None:
        """Make StateFolder name the directory that has the server's records. Raises ClusterError."""
        settle_state_folder(self.resource, str(STATE_DIRECTORY.default))

    def client_endpoint(self) -> tuple[str, int]:
        """Return where clients connect."""
        return addresses(self.resource)[0], NFS_PORT


def _anonymous_user_notes(old: ResourceView, new: ResourceView) -> Iterator[Verdict]:
    """Warn when an NFS share changes between Access and ShareAccess, which have different anonymous users."""
    before, after = _shares_with_own_access(old), _shares_with_own_access(new)
    for share in sorted(before.keys() & after.keys()):
        subject = f"Resource {new.name!r}: the anonymous user of /{share}, which root on a client becomes,"
        if after[share] and not before[share] and "anonuid=" not in after[share]:
            yield Verdict.note(
                f"{subject} changes from 4294967294 to 65534. If it owns files, add "
                "anonuid=4294967294,anongid=4294967294 to the options."
            )
        elif before[share] and not after[share] and "anonuid=4294967294" not in before[share]:
            yield Verdict.note(
                f"{subject} changes to 4294967294. If the previous one owns files, change their owner, or keep "
                "ShareAccess."
            )


def _shares_with_own_access(server: ResourceView) -> dict[str, str]:
    """Return each share with its item of ShareAccess, which may be empty."""
    own = {item.split()[0].strip("/"): item for item in server.items("ShareAccess")}
    names = (server.text("ShareName"), *(item.partition("=")[0].strip() for item in server.items("FurtherShares")))
    return {name.strip("/"): own.get(name.strip("/"), "") for name in names if name}
