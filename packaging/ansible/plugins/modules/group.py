"""Ansible module that starts, stops and moves a group."""

DOCUMENTATION = """
module: group
short_description: Start, stop or move a group of a clussvc cluster
description:
  - Brings an existing group into a state, and waits for the outcome. Run it on one node.
  - A change that would stop another group, or move this one to a node that is not ready, needs O(force).
extends_documentation_fragment: [clussvc.cluster.common, clussvc.cluster.common.change]
options:
  name: {description: The group., type: str, required: true}
  state: {description: The state of the group and all its resources., type: str, choices: [online, offline]}
  node: {description: The node that must own the group. Omit it to leave a group where it failed over., type: str}
  timeout: {description: Seconds to wait for each step., type: int, default: 300}
"""

EXAMPLES = """
- clussvc.cluster.group:
    name: WEB
    state: online
  run_once: true
"""

RETURN = """
group: {description: The group as C(cluster --output json group) lists it., type: dict, returned: success}
"""

from ..module_utils.command import CHANGE_OPTIONS, ClusterModule, CommandError, is_node, risks

OPTIONS = {
    "name": {"type": "str", "required": True},
    "state": {"type": "str", "choices": ["online", "offline"]},
    "node": {"type": "str"},
    "timeout": {"type": "int", "default": 300},
    **CHANGE_OPTIONS,
}


def find(module):
    """Return the group, or None. The name is never taken as a pattern."""
    name = module.params["name"].casefold()
    return next((each for each in module.cluster("group") if each["name"].casefold() == name), None)


def plan(module, group):
    """Return the arguments of the commands that are needed, after checking their risks."""
    state, node = module.params["state"], module.params["node"]
    steps = []
    if state:
        step = ("start" if state == "online" else "stop", group["name"])
        preview = module.preview("group", *step)
        if preview["values"] or (group["resources"] and group["state"].lower() != state):
            module.require_force(risks(preview))
            steps.append(step)
    if node and (group["node"] or "").casefold() != node.casefold():
        step = ("move", group["name"], node)
        preview = module.preview("group", *step)
        module.require_force([] if state == "offline" else risks(preview))
        # Move the group while it is offline, so that it never starts only to be stopped again.
        steps.insert(0 if state == "online" else len(steps), step)
    return steps


def run(module):
    params = module.params
    if module.check_mode and not is_node():
        module.assume_change("This machine is not a node yet")
        return
    if is_node():
        module.wait_for_membership()
    group = find(module)
    if group is None and module.check_mode:
        module.assume_change(f"The group {params['name']} does not exist yet")
        return
    if group is None:
        message = f"The group {params['name']} does not exist; create it with clussvc.cluster.config."
        raise CommandError(message, "no-such-group")
    steps = plan(module, group)
    module.result.update(changed=bool(steps), group=group)
    if not steps:
        return
    before = {"state": group["state"].lower(), "node": group["node"]}
    module.result["diff"] = {"before": before, "after": {key: params[key] or before[key] for key in before}}
    if not module.check_mode:
        for step in steps:
            module.change("group", *step, options=["--timeout", f"{params['timeout']}s"])
        module.result["group"] = find(module)


if __name__ == "__main__":
    ClusterModule(OPTIONS, required_one_of=[("state", "node")]).execute(run)
