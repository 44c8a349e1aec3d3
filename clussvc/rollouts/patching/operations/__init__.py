"""Patching: updates and reboots the nodes one at a time (docs/decisions/operations.md).

No step has an undo. After a failure or a cancellation, the clean-up returns the current node to service if it can.

- **No request carries a command.** The node reads it from the log, where only an administrator can have put it.
- **A job is never repeated or killed.** An interrupted dpkg does more harm than a node that stays paused.
- **A group is tried elsewhere before its node is updated**, so that its last working copy survives.
- **The node decides what a continued run skips**, because a job can succeed after its run has given up. The preflight
  baseline is in the report, which outlasts the run. A new baseline would excuse the damage.
"""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.api.engine.kind import Kind, Step
from clussvc.rollouts.patching.operations import plan, steps
from clussvc.rollouts.patching.operations.ending import clean_up

_STEPS: Final = (
    Step(steps.check_node, label="check for updates", on_node=True),
    Step(steps.drain_node, label="drain", on_node=True),
    Step(steps.update_node, label="update", on_node=True),
    Step(steps.reboot_node, label="reboot", on_node=True),
    Step(steps.resume_node, label="return to service", on_node=True),
    Step(steps.confirm_groups, label="check the moved groups"),
    Step(steps.miss_window, label="start in the patch window"),
)
KINDS: Final = (
    Kind(api.patch.run, plan.plan_run, _STEPS, clean_up),
    Kind(api.patch.run_with, plan.plan_run_with, _STEPS, clean_up),
    Kind(api.patch.run_scheduled, plan.plan_scheduled, _STEPS, clean_up),
)
