"""Documentation that several modules share."""


class ModuleDocFragment:
    DOCUMENTATION = """
author: The clussvc project
options: {}
notes:
  - Run this module as root. It supports check mode.
"""

    CHANGE = """
options:
  force:
    description: Make the change even if the cluster reports it as risky.
    type: bool
    default: false
  reason:
    description: The reason that the event history records.
    type: str
    default: Ansible
"""
