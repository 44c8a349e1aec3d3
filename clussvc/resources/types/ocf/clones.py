"""Clone metadata, notifications and promotion scores of OCF agents, as Pacemaker provides them.

Under Pacemaker the promoted instance writes its location to the cluster attribute ``INSTANCE_REPL_INFO``, which the
others read. Here the replicated log records the primary, and each replica gets it in a local attribute of that name.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from clussvc.model.resources.replicas import Primary

INFINITY: Final = 1_000_000
"""The value of INFINITY in Pacemaker's scores."""
NO_SCORE: Final = -1
"""The score of an agent that has set none. It is negative, so the replica is not promoted."""


def clone_environment(instances: int, number: int, *, promotable: bool) -> dict[str, str]:
    """Return the clone variables of instance ``number`` in a parallel group.

    Agents rely on them for their own safety checks: Filesystem refuses to mount ext4 as a clone.
    """
    clone = _meta(clone=str(number - 1), clone_max=str(instances), clone_node_max="1", globally_unique="false")
    if not promotable:
        return clone | _meta(notify="false")
    # Older agents know only the "master" names.
    ones = dict.fromkeys(("master_max", "master_node_max", "promoted_max", "promoted_node_max"), "1")
    return clone | _meta(**ones, notify="true", promotable="true") | {"SHELL": "/bin/bash"}


def notify_environment(when: str, operation: str, node: str) -> dict[str, str]:
    """Return the variables of ``notify``, before (``pre``) or after (``post``) that node is promoted or demoted."""
    return _meta(notify_type=when, notify_operation=operation, **{f"notify_{operation}_uname": node})


def publish_primary(shims: Path, instance: str, leader: Primary | None) -> None:
    """Make the shims report ``leader``, which is another node, as the primary. None means that no other node is."""
    attribute = shims / "attributes" / f"{instance}_REPL_INFO"
    if leader is None:
        attribute.unlink(missing_ok=True)
    else:
        attribute.write_text(f"{leader.address}\n")
    role = "Unpromoted" if leader is None else "Promoted"
    line = f'<resource id="{instance}" role="{role}" active="true" orphaned="false" failed="false"/>'
    (shims / "status").write_text(f"{line}\n")


def score(shims: Path) -> int:
    """Return the promotion score that the agent has set on this node."""
    try:
        return int((shims / "attributes" / "promotion").read_text().upper().replace("INFINITY", str(INFINITY)))
    except (OSError, ValueError):
        return NO_SCORE


def gtid_score(shims: Path, instance: str) -> int:
    """Return the promotion score of the mariadb agent: the sum of the sequence numbers in its GTID position.

    That agent publishes its position and gives a score only to the node with the highest one. It cannot read the
    positions of its peers here, so the cluster compares them instead. A new database has no position and scores 0.
    """
    try:
        position = (shims / "attributes" / f"{instance}-gtid").read_text()
    except (OSError, ValueError):
        return 0
    return sum(int(number) for number in re.findall(r"\d+-\d+-(\d+)", position))


def _meta(**variables: str) -> dict[str, str]:
    return {f"OCF_RESKEY_CRM_meta_{name}": value for name, value in variables.items()}
