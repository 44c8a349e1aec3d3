"""Ansible module that makes a machine a node and starts its service."""

DOCUMENTATION = """
module: membership
short_description: Make a machine a node of a clussvc cluster and start its service
description:
  - Creates or joins a cluster if the machine is not a node, then enables and starts the service. It never removes data.
  - This module sees only one machine. Use the role C(clussvc.cluster.node), which first checks all the others.
extends_documentation_fragment: clussvc.cluster.common
options:
  cluster: {description: The cluster's name., type: str}
  create: {description: Create a new cluster if the machine is not a node., type: bool, default: false}
  token: {description: Join with this token if the machine is not a node., type: str}
  node: {description: The name of a new node. The default is the short host name., type: str}
  addresses: {description: The addresses of a new node (one for each network)., type: list, elements: str}
  port: {description: The port of a new node., type: int, default: 3343}
  quorum: {description: The quorum of a new cluster., type: str, default: majority}
  timing_profile: {description: The timing profile of a new cluster., type: str, default: auto}
  wait: {description: Wait until the node is a member with quorum., type: bool, default: true}
  timeout: {description: Seconds to wait., type: int, default: 120}
"""

EXAMPLES = """
- clussvc.cluster.membership:
    token: "{{ invitation.token }}"
    addresses: [10.77.0.14]
"""

from ..module_utils import machine
from ..module_utils.command import ClusterModule, CommandError, is_node

OPTIONS = {
    "cluster": {"type": "str"},
    "create": {"type": "bool", "default": False},
    "token": {"type": "str", "no_log": True},
    "node": {"type": "str"},
    "addresses": {"type": "list", "elements": "str"},
    "port": {"type": "int", "default": 3343},
    "quorum": {"type": "str", "default": "majority"},
    "timing_profile": {"type": "str", "default": "auto"},
    "wait": {"type": "bool", "default": True},
    "timeout": {"type": "int", "default": 120},
}


def set_up(module):
    """Create or join the cluster."""
    params = module.params
    if not params["addresses"]:
        raise CommandError("The new node has no address; set addresses (in the role, clussvc_addresses).")
    if module.check_mode:
        return
    arguments = [f"--address={each}" for each in params["addresses"]]
    arguments += [f"--{key}={params[key]}" for key in ("cluster", "node", "port") if params[key]]
    if params["token"]:
        # Standard input keeps the token out of the process list.
        module.checked("clussvc", "join", "-", *arguments, stdin=params["token"])
    elif params["create"]:
        arguments += [f"--quorum={params['quorum']}", f"--profile={params['timing_profile']}"]
        module.checked("clussvc", "create", *arguments)
    else:
        raise CommandError("This machine is not a node; give a token to join a cluster, or set create.")


def run(module):
    wanted = {"member": True, "enabled": True, "running": True}
    before = dict.fromkeys(wanted, False)
    if is_node():
        enabled = module.program("systemctl", "is-enabled", machine.UNIT)[0] == 0
        before = {"member": True, "enabled": enabled, "running": machine.is_running(module)}
    else:
        set_up(module)
    module.result.update(changed=before != wanted, diff={"before": before, "after": wanted})
    if module.check_mode:
        return
    if before != wanted:
        module.checked("systemctl", "enable", "--now", machine.UNIT)
    if module.params["wait"]:
        module.wait_for_membership()


if __name__ == "__main__":
    ClusterModule(OPTIONS, required_if=[("create", True, ["cluster"])]).execute(run)
