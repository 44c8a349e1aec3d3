"""Finds shell syntax in the commands and settings of a program, which runs without a shell."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.user_input.known_settings import SettingProblem
from clussvc.model.user_input.program_hooks import IMAGE, PREPARE_COMMAND, RELEASE_COMMAND
from clussvc.model.user_input.program_values import text_of
from clussvc.state.resources.known_types import find_type

_COMMANDS: Final = (PREPARE_COMMAND, RELEASE_COMMAND, "CommandLine", "ReadinessCheck", "LivenessCheck")
_NEVER_EXPANDED: Final = ("CurrentDirectory", IMAGE, "User", "Group")
_VARIABLE: Final = re.compile(r"\$\{([A-Za-z_]\w{0,63})[:}]")
_QUOTED: Final = re.compile(r"""\\[^\n]|'[^']*'?|"(?:\\.|[^"\\])*+"?""", re.DOTALL)
_SYNTAX: Final = re.compile(r"[|&;<>]{1,2}|`|\$(?=[\w{(])|(?<!\S)[#~]|(?<=/)\*|\*(?=\.)")
_USE_SHELL: Final = "no shell is run. Use sh -c '...'"


def shell_mistakes(config: Config, resource: Resource) -> Iterator[SettingProblem]:
    """Yield the mistakes of a program: syntax that needs a shell, and variables that nothing will expand."""
    if not supports_hooks(config, resource):
        return
    for name in (*_COMMANDS, *_NEVER_EXPANDED):
        text = text_of(resource.private, name)
        if name in _COMMANDS:
            reason = _variable_problem(text.partition(" ")[0]) or shell_problem(text)
        else:
            reason = _variable_problem(text)
        if reason:
            yield SettingProblem(name=name, reason=reason)


def _variable_problem(text: str) -> str:
    variable = _VARIABLE.search(text)
    if variable is None:
        return ""
    return f"it still has ${{{variable[1]}}}; add --var {variable[1]}=VALUE for a YAML file, or write the value itself"


def shell_problem(line: str) -> str:
    """Describe what only a shell would understand, if anything. No word is quoted, because it may be secret."""
    unquoted = _QUOTED.sub("''", line.strip())
    if re.match(r"\w+://", unquoted):
        return ""
    if "\n" in unquoted:
        return "it has several lines, but runs as one command. Use sh -ec '...' for a script, or join the lines"
    if re.match(r"[A-Za-z_]\w*=", unquoted):
        return f"it begins with NAME=VALUE, but {_USE_SHELL} or Environment; if that is the program's name, quote it"
    syntax = _SYNTAX.search(unquoted)
    if syntax is None:
        return ""
    variable = ". A variable of a YAML file needs --var" if "${" in unquoted else ""
    return f"it has an unquoted {syntax[0]}, but {_USE_SHELL}, or quote that word to pass it literally{variable}"


def supports_hooks(config: Config, resource: Resource) -> bool:
    """Return whether the resource is of a built-in type with hooks."""
    info = find_type(config, resource.type)
    return info is not None and not info.package and info.property_named(PREPARE_COMMAND) is not None
