"""Validation of modifiers: options such as /wait that qualify a command's action. Each must have an effect.

A misplaced modifier is refused, because the command would not do what the user asked for. Each modifier declares its
actions in :mod:`cluster_cli.cluster_exe.objects`.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import NamedTuple

from clussvc.model.user_input.phrases import joined
from cluster_cli.cluster_exe.spec import ANY_ACTION, ANY_CHANGE, ObjectSpec, OptionSpec


class ModifierProblems(NamedTuple):
    """Error messages about the modifiers of one command."""

    errors: tuple[str, ...]
    redundant: tuple[str, ...]
    """The modifiers that are accepted only if they are true of the named object."""


def check(spec: ObjectSpec, given: Mapping[str, bool], *, names_one: bool) -> ModifierProblems:
    """Check the options of a command. ``given`` maps the full name of each to whether it carries a value.

    ``names_one`` tells whether the command names a single object.
    """
    options = [found for name in given if (found := spec.option(name)) is not None]
    action = effective_action(spec, options)
    changes = _changes(spec, action, given)
    errors, redundant = [], []
    for option in options:
        if not option.modifier or option.windows_only:
            continue
        problem = _problem(option, action, given, changes=changes)
        if problem and names_one and _confirms(option, action, given):
            redundant.append(option.name)
        elif problem:
            errors.append(f"{problem} Nothing was done; correct the command or leave /{option.name} out.")
    return ModifierProblems(tuple(errors), tuple(redundant))


def effective_action(spec: ObjectSpec, options: Iterable[OptionSpec]) -> str:
    """Return the action of a command. Some modifiers, such as /drain, are the action if no other is given."""
    options = list(options)
    actions = [each.name for each in options if not each.modifier]
    if actions:
        return "create" if "create" in actions else actions[0]
    return next((each.name for each in options if each.name in each.actions), spec.default)


def belongs_to(option: OptionSpec, action: OptionSpec) -> bool:
    """Return whether the help of an action lists this modifier."""
    return option.modifier and action.name in option.actions


def _confirms(option: OptionSpec, action: str, given: Mapping[str, bool]) -> bool:
    # After a /moveto without a target, /node was probably meant as the target.
    return action in option.confirms and (action != "moveto" or given[action])


def _changes(spec: ObjectSpec, action: str, given: Mapping[str, bool]) -> bool:
    """Return whether the command changes the cluster. /prop without values only lists, and so does a bare /quorum."""
    if action in ("properties", "privproperties"):
        return given[action] or "secret" in given or "secretfile" in given
    if action == "quorumresource":
        return any(given[name] or name == "renewlog" for name in given if name != "reason")
    found = spec.option(action)
    return found is None or not found.read_only


def _problem(option: OptionSpec, action: str, given: Mapping[str, bool], *, changes: bool) -> str:
    if option.actions == ANY_CHANGE:
        return "" if changes else f"/{option.name} applies to changes, and /{action} changes nothing here."
    if option.actions != ANY_ACTION and action not in option.actions:
        return f"/{option.name} belongs to {joined('/' + name for name in option.actions)}, not to /{action}."
    if action in option.only_lists and changes:
        return f"/{option.name} selects what /{action} lists; it cannot select what is changed."
    if action in option.needs and option.needs[action] not in given:
        return f"/{option.name} has an effect on /{action} only together with /{option.needs[action]}."
    rival = next((name for name in option.excludes if name in given), None)
    return f"/{option.name} cannot be combined with /{rival}." if rival else ""
