"""A deployment: new values for groups, rolled out one instance at a time, and reverted if an instance fails.

The first step stores the new values, and pins the old ones on the instances. Its undo is the whole revert. See
docs/decisions/operations.md.

- **Checks run on request**, because the last periodic result may be a whole interval old.
- **A file removes only what a file has set**, so secrets that were set by command survive.
- **A lost node does not stop the deployment**, since it says nothing about the release.
"""

from __future__ import annotations

from typing import Final

from clussvc import api
from clussvc.api.engine.kind import Kind, Step
from clussvc.api.engine.rolling.turn import release_instances
from clussvc.api.engine.run import Run
from clussvc.rollouts.deployment.operations import hooks, plan, revert, steps, upgrade


def _clean_up(run: Run) -> None:
    upgrade.finish_upgrades(run)
    release_instances(run)


_STEPS: Final = (
    Step(steps.store_revision, revert.revert),
    Step(hooks.prepare_nodes, hooks.stop_preparation),
    Step(steps.check_prepared_nodes),
    Step(upgrade.stop_and_back_up, upgrade.return_data),
    Step(hooks.start_providers, label="start what the release step needs"),
    Step(hooks.run_release, hooks.stop_release, label="run the release step"),
    Step(steps.start_groups),
    Step(steps.replace_instances),
    Step(upgrade.admit_clients),
    Step(steps.confirm_instances, label="check all instances again"),
    Step(steps.complete_revision, point_of_no_return="All instances run the new revision. Repeat the deployment."),
)
KINDS: Final = (
    Kind(api.deployment.apply, plan.plan_document, _STEPS, _clean_up),
    Kind(api.deployment.set_properties, plan.plan_properties, _STEPS, _clean_up),
    Kind(api.deployment.roll_back, plan.plan_rollback, _STEPS, _clean_up),
)
