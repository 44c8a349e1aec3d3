"""The command that takes over an existing server."""

from __future__ import annotations

from clussvc.plugin.commands import (
    Screen,
    Session,
    UsageError,
    api,
    argument,
    change,
    find_template,
    flag,
    kinds,
    option,
    perform,
    printable,
)
from clussvc.plugin.operations import run_job
from clussvc.plugin.requests import OperationRow
from clussvc.resources.types.mariadb import requests
from clussvc.resources.types.mariadb.values import REPLICA_TYPE


@change("mariadb adopt")
@argument("group", kinds.GROUP)
@option("--node", kinds.NODE, "The node with the existing server.")
@option("--address", kinds.Word("address"), "The floating IP address with its prefix length.")
@option("--data", kinds.NodePath("directory"), "The server's data directory; by default the one in its options.")
@option("--config", kinds.NodePath("file"), "The server's option file, if it is not the default one.")
@option("--folder", kinds.NodePath("directory"), "The new directory on every node.")
@option("--port", kinds.Number("port", 1024, 65_535), "The TCP port; by default the one in its options.")
@option("--read", kinds.Word("address"), "A second address, for read-only clients.")
@flag("--rollback", "Stop the group, move the data back to where they came from, and delete the group.")
def adopt(
    session: Session,
    group: str,
    node: str | None,
    address: str | None,
    data: str | None,
    config: str | None,
    folder: str | None,
    port: int | None,
    read: str | None,
    rollback: bool,
) -> Screen:
    """Turn an existing server into a replicated group.

    All nodes are checked first; with --dry-run, that also works while the server runs. The data are moved, not copied.
    """
    if rollback:
        return perform(session, requests.roll_back_adoption(group), _summary)
    if not node or not address:
        raise UsageError("Give --node and --address.")
    if not port:
        port = run_job(session.cluster, REPLICA_TYPE, "check_port", node=node, config=config or "")
    given = {"address": address, "folder": folder, "port": port, "read": read, "new": "0"}
    values = {name: str(value) for name, value in given.items() if value}
    creation = [api.group.create(group), *find_template("mariadb-ha").resources_for(group, values)]
    if not data:
        data = run_job(session.cluster, REPLICA_TYPE, "check_data_directory", node=node, config=config or "")
    return perform(session, requests.adopt(group, node, data, creation, config or ""), _summary)


def _summary(row: OperationRow) -> Screen:
    result = dict(row["result"])
    return Screen(text=printable(result.pop("summary")), data=result)
