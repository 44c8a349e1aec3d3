"""The meaning of each key of a resource's warning. What follows a colon or a space in a key names its subject."""

from __future__ import annotations

from typing import Final

GENERAL: Final = {
    "clussvc-restart-pending": "Changed properties take effect only when the resource is restarted.",
    "disk-protection": (
        "A note of whether the resource's disk has a reservation or lock. Without one, its group waits for a fence."
    ),
    "disk-space": "A file system that the resource uses is almost full.",
    "durability": "A setting of the server voids the protection of acknowledged writes.",
    "data-lost": "Data were lost in a move or a forced start. The warning stays until an administrator clears it.",
    "kept-data": "Replaced data are kept on the node and take up space. Discard what you no longer need.",
    "killed-in-planned-stop": "The resource did not stop cleanly, and was killed.",
    "missing": "The path of a checkpoint does not exist, so it is not saved.",
    "mount-missing": "A file system that the resource needs is not mounted.",
    "move-loses-data": "The node has data that no other node has, so a move needs --force.",
    "old-code": "The resource's type was upgraded, but it still runs the old code.",
    "oversized": "The resource's changed properties are too large for its monitor, which keeps the previous ones.",
    "reload": "The resource has rejected a reload. Fix the cause, and reload it again.",
    "result": "A function of the script has returned an unexpected value.",
    "thread-ended": "A thread of the resource's type has ended with an exception.",
}
"""Any resource can have these."""

SERVICES: Final = {
    "convergence heartbeats team": (
        "A load-balancing host does not serve, because the hosts do not converge, their heartbeats are lost, or a"
        " member of its team does not answer."
    ),
    "relayed": "A load-balancing host serves, but some heartbeats reach it only through other hosts.",
    "aliases records": "A DNS alias or record of the Network Name could not be published.",
    "apparmor": "AppArmor keeps the DHCP server from cleaning up its lease file.",
    "cloud-provider": "The cloud API does not confirm that the address reaches this node.",
    "disk-growth": "The file system could not be grown to the size of its disk.",
    "database": "The transaction coordinator cannot reach a database, or the database refuses its login or commands.",
    "disk-paths": "A multipath disk has lost a path.",
    "dns": "The DNS update has failed, and is repeated.",
    "flags": "The message broker has feature flags that should be enabled once all nodes are upgraded.",
    "full": "The message broker has reached a limit of disk or memory, and blocks publishers.",
    "label": "A container's volume lacks the SELinux label that the container needs.",
    "liveness-refused": "The application is busy, or refuses its liveness check.",
    "missing-units": "The service runs without some of its additional units.",
    "not-announced": "The BGP route is not announced, so clients may not reach the group.",
    "options": "Some of the container's Options have no effect.",
    "package-upgrade": "The service is stopped for a package upgrade, and starts again afterwards.",
    "path": "nginx answers, but not successfully at the path that is checked.",
    "paused": "The virtual machine's guest is not running.",
    "probe": "A virtual machine's guest, or the server behind a port rule of a load-balancing host, fails its probe.",
    "redirect": "An HTTP check is answered with a redirect, so it may not test the application.",
    "refuses": "Redis runs, but refuses clients.",
    "reservation": "The disk's reservation cannot be checked.",
    "server-not-ready": "The application runs, but its readiness check fails.",
    "snapshot": "Redis has ignored a snapshot that was changed while it was offline. The file was kept.",
    "volume": "A volume of the container's image is not on the group's disk, so its data stay on one node.",
}
"""Applications, services, addresses and disks."""

DATA: Final = {
    "access roles rules": "PostgreSQL's access rules or roles are not valid, or lock the cluster out.",
    "archive": "Logs are not reaching the archive, so the newest commits could not be restored.",
    "backup backup-overdue": "Backups fail, or the next one is overdue. Check the repository.",
    "backup-pages": "The last backup has found damaged pages.",
    "base-backup clone clone-stalled": "The copy of the primary that builds this replica fails or makes no progress.",
    "cannot-commit": "The primary runs, but a lock or a setting keeps it from committing.",
    "commits-blocked": "Commits wait for replicas that are missing or do not acknowledge them.",
    "copy copying": "A synced folder is not copied to a node, or a round takes too long.",
    "data": "The node has no database to promote or to start from.",
    "dependency": "PgBouncer's resource does not depend on the PostgreSQL Primary.",
    "doubt": "The replica may be damaged after a crash, and cannot take over until it has been cloned.",
    "forced-start read-quorum": (
        "The promotion waits for other replicas, which may have later commits. Start them, or force it."
    ),
    "keyless-tables": "Large tables have no primary key, so replicas apply their changes slowly.",
    "links": "A link in the data directory leads outside the group's disks.",
    "log": "The server's LogFile cannot be written.",
    "mirror-differs": "A verification has found differences between the mirror's disks.",
    "mirror-step": "A DRBD command fails, and is repeated.",
    "mirror-wait": "The mirrored disk is not mounted until the other node's disk has been compared.",
    "no-promotion-score": "The OCF agent has set no promotion score, so no instance is promoted.",
    "overridden setting-changed": (
        "A setting was changed in the server and not in the property Settings, so a switchover can undo it."
    ),
    "poolers": "PgBouncer cannot be reached or controlled, so a switchover may cause errors for its clients.",
    "promotion-delayed": "The new primary is still applying what it has received.",
    "replay": "A replica receives writes but does not replay them.",
    "replica-unreachable": "The replica accepts no new connection, so it cannot take over.",
    "replication source": "The replica does not replicate from its primary, or the standby cluster from its source.",
    "settings": (
        "Some of the server's Settings are rejected, or need a restart. A load-balancing host with this key has other"
        " settings than the serving hosts."
    ),
    "slots": "A replication slot could not be created or kept as configured.",
    "tls": "The server's certificate cannot be used, or expires soon.",
    "upgrade": "mariadb-upgrade has failed. Remove the cause, and restart the resource.",
    "volume-space": "The storage of a volume cannot grow, or has lost reserved space. Free some space on the node.",
    "waiting": "The synced folder waits for a node that may have a newer copy.",
    "writes": "The primary's disk does not complete writes, and no other node can take over.",
}
"""Databases, mirrored disks and synced folders."""

SHARES: Final = {
    "accounts": "The domain has not resolved some accounts in the share's Security, so they have no access yet.",
    "client-names": "Some host names in the export's access list cannot be resolved.",
    "displaced-subfolders-* refused-subfolders-*": (
        "A subdirectory is not shared, because another share has its name or it is not allowed."
    ),
    "domain winbind": "The file server has no working connection to its domain, or winbindd does not answer.",
    "unused-accounts": "The share's disk has a password database, but its server uses the one on another disk.",
    "features": "A feature of the share does not work with this Samba, file system or combination of shares.",
    "folder folders": "A shared directory is gone. Restore it, or change the path.",
    "keytab": "The Kerberos keys are missing or have changed, so Kerberos clients may be refused.",
    "link": (
        "The share is closed, because a symbolic link redirects its path. A load-balancing host with this key has a"
        " fault of its network link."
    ),
    "lock-recovery": "Some NFS version 3 clients did not answer in the grace period, and have lost their locks.",
    "membership": "The file server has not joined the configured domain, or joined it with other settings.",
    "namespace": "The file server no longer sees its private system files. Restart the resource.",
}
"""File servers."""

ALL: Final = GENERAL | SERVICES | DATA | SHARES
