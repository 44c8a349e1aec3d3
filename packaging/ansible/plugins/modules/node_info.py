"""Ansible module that reports whether a machine is a node."""

DOCUMENTATION = """
module: node_info
short_description: Report whether a machine is a node of a clussvc cluster
description: Reads the node's own files, so it also works if clussvc is not installed or its service is stopped.
extends_documentation_fragment: clussvc.cluster.common
"""

EXAMPLES = """
- clussvc.cluster.node_info:
  register: machine
"""

RETURN = """
member: {description: Whether the machine is a node., type: bool, returned: always}
leftovers: {description: Whether it has a node's data without the configuration file., type: bool, returned: always}
quorum: {description: Whether its service responds and has quorum., type: bool, returned: always}
cluster: {description: The cluster's name., type: str, returned: on a node}
cluster_id: {description: The cluster's unique ID., type: str, returned: on a node}
node: {description: The node's name., type: str, returned: on a node}
level: {description: The cluster's functional level., type: int, returned: if the service responds}
"""

import os

from ..module_utils import machine
from ..module_utils.command import ClusterModule, CommandError, is_node


def run(module):
    if os.geteuid():
        raise CommandError("Only root can see whether a machine is a node; set 'become: true'.", "access-denied")
    module.result.update(member=is_node(), leftovers=machine.has_leftovers(), quorum=False)
    if not is_node():
        return
    module.result.update(machine.identity())
    try:
        # Release 0.1.0 reports no level.
        module.result["level"] = module.cluster("/version").get("level", 0)
        status = module.cluster("/status")
    except CommandError:
        return  # A node whose service does not respond is still a node.
    # The cluster may have been renamed since the file was written.
    module.result.update(cluster=status["name"] or module.result["cluster"], quorum=status["holds_quorum"])


if __name__ == "__main__":
    ClusterModule({}).execute(run)
