"""Clone metadata, notifications and promotion scores of OCF agents, as Pacemaker provides them.

Under Pacemaker the promoted one writes where it is into an attribute of the cluster, ``INSTANCE_REPL_INFO``, and the
others read it. Here the log knows who leads, and each copy finds that in its own attribute.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from clussvc.model.copies import Leader

INFINITY: Final = 1_000_000
"""Of Pacemaker's scores."""
NO_SCORE: Final = -1
"""An agent that has no score does not want to be promoted."""


def of_clone(instances: int, number: int, *, promotable: bool) -> dict[str, str]:
    """The clone metadata of instance ``number`` in a parallel group.

    Agents rely on it for their own safety checks: Filesystem refuses to mount ext4 as a clone.
    """
    clone = _meta(clone=str(number - 1), clone_max=str(instances), clone_node_max="1", globally_unique="false")
    if not promotable:
        return clone | _meta(notify="false")
    # Older agents know only the "master" names.
    ones = dict.fromkeys(("master_max", "master_node_max", "promoted_max", "promoted_node_max"), "1")
    return clone | _meta(**ones, notify="true", promotable="true") | {"SHELL": "/bin/bash"}


def of_notice(when: str, operation: str, node: str) -> dict[str, str]:
    """For the action ``notify``: before (``pre``) or after (``post``) that node is promoted or demoted."""
    return _meta(notify_type=when, notify_operation=operation, **{f"notify_{operation}_uname": node})


def show_leader(stand_ins: Path, instance: str, leader: Leader | None) -> None:
    """Have the stand-ins answer that this other node leads, or that none does."""
    attribute = stand_ins / "attributes" / f"{instance}_REPL_INFO"
    if leader is None:
        attribute.unlink(missing_ok=True)
    else:
        attribute.write_text(f"{leader.address}\n")
    role = "Unpromoted" if leader is None else "Promoted"
    line = f'<resource id="{instance}" role="{role}" active="true" orphaned="false" failed="false"/>'
    (stand_ins / "status").write_text(f"{line}\n")


def score(stand_ins: Path) -> int:
    """How much the agent wants to be promoted here."""
    try:
        return int((stand_ins / "attributes" / "promotion").read_text().upper().replace("INFINITY", str(INFINITY)))
    except (OSError, ValueError):
        return NO_SCORE


def gtid_score(stand_ins: Path, instance: str) -> int:
    """The promotion score of the mariadb agent: the sum of the sequence numbers in its GTID position.

    That agent publishes its position and gives a score only to the node with the highest one. It cannot read the
    positions of its peers here, so the cluster compares them instead. A new database has no position and scores 0.
    """
    try:
        position = (stand_ins / "attributes" / f"{instance}-gtid").read_text()
    except (OSError, ValueError):
        return 0
    return sum(int(number) for number in re.findall(r"\d+-\d+-(\d+)", position))


def _meta(**told: str) -> dict[str, str]:
    return {f"OCF_RESKEY_CRM_meta_{name}": value for name, value in told.items()}
