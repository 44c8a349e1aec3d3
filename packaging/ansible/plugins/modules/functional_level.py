"""Ansible module that raises the functional level."""

DOCUMENTATION = """
module: functional_level
short_description: Raise the functional level of a clussvc cluster
description: Enables the features of the release that all nodes run. This cannot be undone, so it needs O(force).
extends_documentation_fragment: [clussvc.cluster.common, clussvc.cluster.common.change]
"""

EXAMPLES = """
- clussvc.cluster.functional_level:
    force: true
  run_once: true
"""

from ..module_utils.command import CHANGE_OPTIONS, ClusterModule


def run(module):
    version = module.cluster("/version")
    level, highest = version["level"], version["level_max"]
    if level >= highest:
        return
    module.require_force([f"After functional level {highest} is set, no node can return to an older release."])
    if not module.check_mode:
        module.cluster("/upgrade", f"/reason:{module.params['reason']}")
    module.result.update(changed=True, diff={"before": {"level": level}, "after": {"level": highest}})


if __name__ == "__main__":
    ClusterModule(CHANGE_OPTIONS).execute(run)
