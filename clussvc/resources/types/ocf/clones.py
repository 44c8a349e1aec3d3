"""Clone metadata, notifications and promotion scores of OCF agents, as Pacemaker provides them.

Under Pacemaker the promoted instance writes its location to the cluster attribute ``INSTANCE_REPL_INFO``, which the
others read. Here the replicated log records the primary, and each replica gets it in a local attribute of that name.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from pathlib import Path

from clussvc.model.resources.clone_state import CloneState, Notification
from clussvc.model.resources.node_attributes import SCORE_PREFIX
from clussvc.model.resources.ocf_agents import NO_SCORE, parse_score
from clussvc.model.resources.replicas import Primary
from clussvc.resources.types.ocf.meta_attributes import MetaAttributes
from clussvc.system.files import replace_file


def is_loopback_address(agent: str, parameters: Mapping[str, str]) -> bool:
    """Return whether the agent adds an address to ``lo``, as every node does for direct routing or anycast.

    Such an agent gets no clone variables. With them, IPaddr2 would divide the clients with iptables' CLUSTERIP.
    """
    return agent in ("IPaddr", "IPaddr2") and parameters.get("nic", "").partition(":")[0] == "lo"


def meta_environment(meta: MetaAttributes, instances: int, number: int) -> dict[str, str]:
    """Return the variables for the meta attributes. ``number`` is the instance in a parallel group, or else 0.

    Agents rely on the clone variables for their own safety checks: Filesystem refuses to mount ext4 as a clone.
    """
    given = _meta(**meta.values)
    if not number:
        return given
    notify = str(meta.promotable if meta.notify is None else meta.notify).lower()
    clone = given | _meta(
        clone=str(number - 1), clone_max=str(instances), clone_node_max="1", globally_unique="false", notify=notify
    )
    if not meta.promotable:
        return clone
    # Older agents know only the "master" names.
    most = str(meta.promoted_max)
    roles = _meta(master_max=most, promoted_max=most, master_node_max="1", promoted_node_max="1", promotable="true")
    return clone | roles | {"SHELL": "/bin/bash"}


def notify_lists(
    instance: str, instances: int, state: CloneState, sender: int, notification: Notification
) -> dict[str, str]:
    """Return the variables that list the instances by role and by action. As in Pacemaker, an empty list is a space."""
    active, promoted = notification.active, notification.promoted
    unpromoted = tuple(node for node in active if node not in promoted)
    lists = {
        "active": active,
        "promoted": promoted,
        "master": promoted,
        "unpromoted": unpromoted,
        "slave": unpromoted,
        "start": (),
        "stop": (),
        "promote": (),
        "demote": notification.demoted,
        notification.operation: (sender,),
    }
    numbers = {node: member.number for node, member in state.members.items()}
    inactive = sorted({*range(instances)} - {numbers.get(node) for node in active})
    variables = dict.fromkeys(("all_uname", "available_uname"), " ".join(state.names.values()))
    variables["inactive_resource"] = " ".join(f"{instance}:{number}" for number in inactive)
    for name, nodes in lists.items():
        present = [node for node in nodes if node in numbers]
        variables[f"{name}_uname"] = " ".join(state.names[node] for node in present)
        variables[f"{name}_resource"] = " ".join(f"{instance}:{numbers[node]}" for node in present)
    return _meta(**{f"notify_{name}": value or " " for name, value in variables.items()})


def notify_environment(when: str, operation: str, node: str) -> dict[str, str]:
    """Return the variables of ``notify``, before (``pre``) or after (``post``) an action on that node."""
    return _meta(notify_type=when, notify_operation=operation, **{f"notify_{operation}_uname": node})


def publish_primary(shims: Path, instance: str, leader: Primary | None) -> None:
    """Make the shims report ``leader``, which is another node, as the primary. None means that no other node is."""
    attribute = shims / "attributes" / f"{instance}_REPL_INFO"
    if leader is None:
        attribute.unlink(missing_ok=True)
    else:
        replace_file(attribute, f"{leader.address}\n".encode())
    role = "Unpromoted" if leader is None else "Promoted"
    line = f'<resource id="{instance}" role="{role}" active="true" orphaned="false" failed="false"/>'
    replace_file(shims / "status", f"{line}\n".encode())


def score(shims: Path, instance: str) -> int:
    """Return the promotion score that the agent has set, if attributes are not shared."""
    try:
        return parse_score((shims / "attributes" / f"{SCORE_PREFIX}{instance}").read_text())
    except OSError, ValueError:
        return NO_SCORE


def gtid_score(shims: Path, instance: str) -> int:
    """Return the promotion score of the mariadb agent: the sum of the sequence numbers in its GTID position.

    That agent publishes its position and gives a score only to the node with the highest one. That can leave no
    candidate after a failure, so the cluster compares the positions. A new database has no position and scores 0.
    """
    try:
        position = (shims / "attributes" / f"{instance}-gtid").read_text()
    except OSError, ValueError:
        return 0
    return sum(int(number) for number in re.findall(r"\d+-\d+-(\d+)", position))


def _meta(**variables: str) -> dict[str, str]:
    return {f"OCF_RESKEY_CRM_meta_{name}": value for name, value in variables.items()}
