"""Ansible module that exports the configuration."""

DOCUMENTATION = """
module: config_info
short_description: Export the configuration of a clussvc cluster
description: Returns the configuration without its secrets, in the format that M(clussvc.cluster.config) takes.
extends_documentation_fragment: clussvc.cluster.common
options:
  defaults: {description: Include the values that equal their defaults., type: bool, default: true}
"""

EXAMPLES = """
- clussvc.cluster.config_info:
  register: exported
"""

RETURN = """
config: {description: The configuration., type: dict, returned: success}
"""

from ..module_utils.command import ClusterModule


def run(module):
    module.result["config"] = module.cluster("config", "export", *["--no-defaults"] * (not module.params["defaults"]))


if __name__ == "__main__":
    ClusterModule({"defaults": {"type": "bool", "default": True}}).execute(run)
