"""The declarations of the hooks, and of the databases that a program shares with them."""

from __future__ import annotations

from typing import Final

from clussvc.model.user_input import program_hooks
from clussvc.model.user_input.programs import DATABASES, DATABASES_LEVEL
from clussvc.plugin.types.type_info import PropertyInfo

HOOK_PROPERTIES: Final = (
    PropertyInfo(
        name=program_hooks.PREPARE_COMMAND,
        kind="S",
        doc="A command that installs the release on each possible owner, before it runs there.",
        syntax="command",
        level=4,
    ),
    PropertyInfo(
        name=program_hooks.RELEASE_COMMAND,
        kind="S",
        doc="A command that a deployment runs once before the rollout, such as a migration.",
        syntax="command",
        level=4,
    ),
    PropertyInfo(
        name=program_hooks.RELEASE_REPEATABLE,
        kind="D",
        maximum=1,
        doc="1: ReleaseCommand runs again if its node fails.",
        level=4,
    ),
    PropertyInfo(
        name=program_hooks.HOOK_TIMEOUT,
        kind="D",
        minimum=1,
        maximum=program_hooks.TIMEOUT_S_MAX,
        doc=f"Seconds that each of these commands may take. If unset: {program_hooks.TIMEOUT_S}.",
        unit="s",
        level=4,
    ),
    PropertyInfo(
        name=DATABASES,
        kind="M",
        doc="The database resources of its group whose variables and placeholders it gets.",
        refers_to="resource",
        level=DATABASES_LEVEL,
    ),
)
