"""Ansible module that creates a join token."""

DOCUMENTATION = """
module: join_token
short_description: Create the token with which a machine joins a clussvc cluster
description:
  - Run it on a member. The task must set C(no_log), because the result is a secret.
  - It refuses a name that the cluster already has, as after the reinstallation of a node.
extends_documentation_fragment: clussvc.cluster.common
options:
  node: {description: The name of the new node., type: str, required: true}
  valid_for: {description: Seconds for which the token is valid., type: int, default: 900}
  timeout: {description: Seconds to wait for quorum., type: int, default: 120}
"""

EXAMPLES = """
- clussvc.cluster.join_token:
    node: NODE4
  delegate_to: NODE1
  register: invitation
  no_log: true
"""

RETURN = """
token: {description: The one-time token., type: str, returned: unless in check mode}
"""

from ..module_utils import machine
from ..module_utils.command import ClusterModule, CommandError, is_node

OPTIONS = {
    "node": {"type": "str", "required": True},
    "valid_for": {"type": "int", "default": 900},
    "timeout": {"type": "int", "default": 120},
}


def run(module):
    name = module.params["node"]
    if not module.no_log:
        raise CommandError("This task would log the token; set 'no_log: true' on it.")
    if module.check_mode and not (is_node() and machine.is_running(module)):
        module.result["changed"] = True
        return
    module.wait_for_membership()
    if any(each["name"].casefold() == name.casefold() for each in module.cluster("node")):
        raise CommandError(
            f"The cluster already has a node {name}, but the machine has none of its data. If it was reinstalled, run "
            f"'cluster node evict {name}' on a member and repeat the play. Otherwise choose another node name.",
            "name-in-use",
        )
    if not module.check_mode:
        created = module.cluster("node", "add", "--valid-for", f"{module.params['valid_for']}s", "--", name)
        module.result["token"] = created[0]["token"]
    module.result["changed"] = True


if __name__ == "__main__":
    ClusterModule(OPTIONS).execute(run)
