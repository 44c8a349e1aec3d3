"""Ansible module that performs one node's part of a rolling upgrade."""

DOCUMENTATION = """
module: upgrade
short_description: Switch a clussvc node to the installed release
description:
  - If the node does not run the installed release, this drains it, restarts its service, waits until it has rejoined,
    and resumes it. A node that an administrator has paused stays paused. An interrupted run is continued.
  - Run it with C(serial) set to 1. It always refuses while another node is down.
  - It needs O(force) if another node is paused, if quorum would be lost, or if a group has nowhere to go.
extends_documentation_fragment: [clussvc.cluster.common, clussvc.cluster.common.change]
options:
  timeout: {description: Seconds to wait for each step., type: int, default: 600}
"""

EXAMPLES = """
- hosts: clussvc
  serial: 1
  any_errors_fatal: true
  tasks:
    - clussvc.cluster.upgrade:
"""

RETURN = """
release: {description: The installed release., type: str, returned: success}
"""

import json
import os

from ..module_utils import machine
from ..module_utils.command import CHANGE_OPTIONS, RUNNING, ClusterModule, CommandError, risks

OPTIONS = {"timeout": {"type": "int", "default": 600}, **CHANGE_OPTIONS}
MARKER = f"{machine.DATA_DIRECTORY}/ansible-upgrade"
"""Exists from the start of an upgrade to its end. It records the state to which the node and the groups must return."""


def releases(module, name):
    """Return the release that the node runs, and the installed one."""
    own = next((each for each in module.cluster("/update")["nodes"] if each["name"] == name), {})
    if not (own.get("runs") and own.get("installed")):
        raise CommandError(f"{name} did not report its release; check 'cluster /update'.")
    return own["runs"], own["installed"]


def check_others(module, name):
    """Refuse unless all other nodes are in service. Return whether this node is paused."""
    nodes = module.cluster("node")
    others = [each for each in nodes if each["name"] != name]
    down = [each["name"] for each in others if each["state"] not in RUNNING or each.get("stopping")]
    if down:
        raise CommandError(
            f"{name} cannot be upgraded while {', '.join(down)} is down; start or evict it.", "node-down"
        )
    paused = [each["name"] for each in others if each["state"] == "Paused"]
    module.require_force([f"{each} is paused, perhaps by another upgrade; use 'serial: 1'." for each in paused])
    return any(each["state"] == "Paused" for each in nodes if each["name"] == name)


def check_stop(module, name):
    module.require_force(risks(module.preview("node", "stop", name)))


def claim_turn(module, name, paused):
    """Pause the node. The pause is a lock: of two nodes that passed the checks together, one sees the other now."""
    if not os.path.exists(MARKER):
        before = {"paused": paused, "groups": {each["name"]: each for each in module.cluster("group")}}
        with open(f"{MARKER}.new", "w") as file:
            json.dump(before, file)
            file.flush()
            os.fsync(file.fileno())
        os.rename(f"{MARKER}.new", MARKER)
    if paused:
        return
    module.change("node", "pause", name)
    try:
        check_others(module, name)
    except CommandError:
        module.change("node", "resume", name)
        os.remove(MARKER)
        raise


def restart(module, name, installed):
    """Drain the node and restart its service."""
    module.change("node", "drain", name, options=["--timeout", f"{module.params['timeout']}s"])
    # A drain can take minutes, in which another node may have failed.
    check_others(module, name)
    check_stop(module, name)
    module.checked("systemctl", "restart", machine.UNIT)
    module.wait_for_membership()

    def find_obstacle():
        runs = releases(module, name)[0]
        return "" if runs == installed else f"it runs {runs}. Check ExecStart in 'systemctl cat clussvc'."

    module.wait_until(find_obstacle, f"{name} did not start release {installed}")


def setback(group, before):
    """Return how a group is unsettled or worse than before. Its health covers replicas that are not in sync."""
    if group["moving"]:
        return "moving"
    if group["state"] == "Pending" or (before.get("state") == "Online" and group["state"] != "Online"):
        return group["state"]
    health = group["health"]
    return health if before.get("health") == "ok" and health != "ok" else ""


def finish(module, name):
    """Resume the node if the upgrade paused it, and wait until the groups have recovered."""
    with open(MARKER) as file:
        before = json.load(file)
    resume, groups_before = not before["paused"], before["groups"]
    if resume and any(each["name"] == name and each["state"] == "Paused" for each in module.cluster("node")):
        module.change("node", "resume", name)

    def find_obstacle():
        found = {each["name"]: setback(each, groups_before.get(each["name"], {})) for each in module.cluster("group")}
        listed = ", ".join(f"{group} is {state}" for group, state in found.items() if state)
        return f"{listed}. Run 'cluster status'. If that is intended, delete {MARKER}." if listed else ""

    module.wait_until(find_obstacle, "The groups did not recover")
    os.remove(MARKER)


def run(module):
    name = machine.identity()["node"]
    interrupted = os.path.exists(MARKER)
    if not machine.is_running(module):
        if not interrupted:
            raise CommandError(f"The service of {name} is stopped; start it with 'systemctl start clussvc'.")
        module.result["changed"] = True
        if module.check_mode:
            return
        module.checked("systemctl", "start", machine.UNIT)
    module.wait_for_membership()
    runs, installed = releases(module, name)
    module.result.update(release=installed, diff={"before": {"release": runs}, "after": {"release": installed}})
    if runs == installed and not interrupted:
        return
    if runs != installed:
        paused = check_others(module, name)
        check_stop(module, name)
    module.result["changed"] = True
    if module.check_mode:
        return
    if runs != installed:
        claim_turn(module, name, paused)
        restart(module, name, installed)
    finish(module, name)


if __name__ == "__main__":
    ClusterModule(OPTIONS).execute(run)
