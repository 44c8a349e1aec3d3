"""Likely oversights in a deployment: a lost ``User``, and a forgotten ``--var``.

A deployment that release 0.4.0 could make is never refused for them.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.admin.document import BadDocument
from clussvc.model.config import Config, Resource
from clussvc.model.user_input.program_hooks import IMAGE, PREPARE_COMMAND, RELEASE_COMMAND, has_command
from clussvc.model.user_input.program_values import account_of, text_of
from clussvc.resource_manager.shell_syntax import supports_hooks

_NEVER_EXPANDED: Final = ("CurrentDirectory", IMAGE, "User", "Group")
_VARIABLE: Final = re.compile(r"\$\{([A-Za-z_]\w{0,63})[:}]")


@dataclass(frozen=True, slots=True, kw_only=True)
class LostUser:
    """A warning about a program that no longer names its user. A risky one must be confirmed."""

    text: str
    risky: bool


def lost_users(before: Config, resources: Sequence[Resource]) -> Iterator[LostUser]:
    """Yield a warning for each program that would lose its unprivileged user."""
    for program in _programs(before, resources):
        old = before.resources.get(program.id)
        if old is None or account_of(program.private)[0] or account_of(old.private)[0] in ("", "root", "0"):
            continue
        default = "the image's user, which may be root" if IMAGE in program.private else "root"
        text = f"Resource '{program.name}' loses its User, and will run as {default}. Set User, even if it is root."
        yield LostUser(text=text, risky=_has_hooks(old) or _has_hooks(program))


def require_variables(before: Config, resources: Sequence[Resource]) -> None:
    """Raise BadDocument if hooks would run although a new value has a variable that no shell can expand."""
    programs = _programs(before, resources)
    if not any(map(_has_hooks, programs)):
        return
    for program in programs:
        stored = before.resources[program.id].private if program.id in before.resources else {}
        for name in (*_NEVER_EXPANDED, "CommandLine"):
            text = text_of(program.private, name)
            literal = text if name in _NEVER_EXPANDED else text.partition(" ")[0]
            variable = _VARIABLE.search(literal)
            if variable and variable[0] not in text_of(stored, name):
                raise BadDocument(
                    f"{name} of resource {program.name!r} still has ${{{variable[1]}}}; add --var {variable[1]}=VALUE, "
                    "or set such a literal value with 'cluster resource set'"
                )


def _programs(config: Config, resources: Sequence[Resource]) -> list[Resource]:
    return [resource for resource in resources if supports_hooks(config, resource)]


def _has_hooks(program: Resource) -> bool:
    return has_command(program.private, PREPARE_COMMAND) or has_command(program.private, RELEASE_COMMAND)
