"""Ansible module that applies a configuration."""

DOCUMENTATION = """
module: config
short_description: Apply a configuration to a clussvc cluster
description:
  - Makes the cluster match a document in the format of C(cluster config export). Run it on one node.
  - The document may contain secrets. It is neither logged nor returned, and the cluster masks secrets in the diff.
  - A change that would stop or delete something that runs needs O(force).
extends_documentation_fragment: [clussvc.cluster.common, clussvc.cluster.common.change]
options:
  config: {description: The document as a dictionary., type: dict}
  content: {description: The document as YAML text., type: str}
  prune: {description: Delete what the document does not name., type: bool, default: false}
  timeout: {description: Seconds to wait for quorum., type: int, default: 120}
"""

EXAMPLES = """
- clussvc.cluster.config:
    content: "{{ lookup('ansible.builtin.template', 'payroll.yaml') }}"
  run_once: true
"""

RETURN = """
changes: {description: Each changed value with its kind / object / name / old / new., type: list, returned: success}
"""

import json
import re

from ..module_utils.command import CHANGE_OPTIONS, ClusterModule, is_node, risks

OPTIONS = {
    "config": {"type": "dict"},
    "content": {"type": "str"},
    "prune": {"type": "bool", "default": False},
    "timeout": {"type": "int", "default": 120},
    **CHANGE_OPTIONS,
}


class UnloggedModule(ClusterModule):
    """A module that keeps its arguments out of the system log and out of its result.

    Marking the document as ``no_log`` would make Ansible mask each of its values in the diff, secret or not.
    """

    def log(self, msg, log_args=None):
        pass

    def _log_invocation(self):
        """Skip the formatting too, which fails for a document that is not UTF-8."""

    def exit_json(self, **result):
        super().exit_json(invocation={"module_args": "not shown"}, **result)

    def fail_json(self, msg, **result):
        super().fail_json(msg, invocation={"module_args": "not shown"}, **result)


def as_yaml(document):
    """Return JSON that is also YAML, which has no surrogate pairs and needs escapes for more control characters."""
    text = json.dumps(document, ensure_ascii=False, indent=1)
    return re.sub("[\x7f-\xa0\u2028\u2029\ufeff]", lambda match: f"\\u{ord(match[0]):04x}", text)


def as_diff(values):
    """Return the changed values as text with one line for each."""
    diff = {"before": "", "after": ""}
    for each in values:
        # A secret is masked on both sides, and equal lines would hide its change.
        remarks = {"before": "", "after": " (changed)" * (each["old"] == each["new"])}
        for side, value in (("before", each["old"]), ("after", each["new"])):
            if value is not None:
                shown = json.dumps(value, ensure_ascii=False)
                diff[side] += f"{each['kind']} {each['object']}: {each['name']} = {shown}{remarks[side]}\n"
    return diff


def run(module):
    if module.check_mode and not is_node():
        module.assume_change("This machine is not a node yet")
        return
    params = module.params
    document = params["content"] if params["config"] is None else as_yaml(params["config"])
    prune = ["--prune"] * params["prune"]
    if is_node():
        module.wait_for_membership()
    if module.check_mode:
        outcome = module.cluster("config", "apply", "--dry-run", *prune, "--", "-", stdin=document)
        module.require_force(risks(outcome))
    else:
        outcome = module.change("config", "apply", "-", options=prune, stdin=document)
    for note in outcome.get("notes", ()):
        module.warn(note)
    module.result.update(changed=outcome["changed"], changes=outcome["values"], diff=as_diff(outcome["values"]))


if __name__ == "__main__":
    SOURCES = [("config", "content")]
    UnloggedModule(OPTIONS, mutually_exclusive=SOURCES, required_one_of=SOURCES).execute(run)
