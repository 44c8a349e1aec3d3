"""The verbs of ``cluster postgresql`` that MariaDB cannot have."""

from clussvc.plugin.commands import declare_unsupported

_INSTALL = "Use 'cluster patch', or install the packages and restart the group's MariaDB Replica resource."

declare_unsupported("mariadb update", "each server runs mariadb-upgrade by itself when it restarts", _INSTALL)
declare_unsupported(
    "mariadb upgrade",
    "the servers of a group must be of one release series",
    "Create a group on nodes with the new series, and load a dump into it.",
)
for _verb in ("follow", "promote"):
    declare_unsupported(
        f"mariadb {_verb}",
        "a MariaDB group cannot be the standby of an external primary",
        "'cluster mariadb adopt' takes over an existing server, and 'cluster group move' switches the primary.",
    )
for _verb in ("slot-list", "slot-create", "slot-drop", "slot-sync"):
    declare_unsupported(
        f"mariadb {_verb}",
        "MariaDB has no replication slots",
        "Let external readers of the binary log connect to the group's address, and continue by GTID.",
    )
