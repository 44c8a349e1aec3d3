"""Detection of property values that are valid by their declaration, but probably not what the administrator meant.

These checks run when an administrator sets a value, and in validation. They are not part of a type's ``check``, because
that also runs before every start and would keep a resource offline that ran with the same values under an earlier
release.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.properties.common import RESOURCE_PROPERTIES
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.security.secrets import embedded_secrets
from clussvc.model.suggestions import command
from clussvc.model.user_input import units
from clussvc.model.user_input.config_files import FILES, SECRET_FILES
from clussvc.model.user_input.known_settings import (
    PropertyOwner,
    SettingProblem,
    setting_problems,
)
from clussvc.model.user_input.programs import ENVIRONMENT, SECRET_ENVIRONMENT
from clussvc.model.user_input.spelling import closest_name
from clussvc.model.user_input.time_zones import find_zone, unknown_zone
from clussvc.state.hooks.paths import escape_problem
from clussvc.state.resources.connection_resets import reset_mistakes
from clussvc.state.resources.known_types import find_type
from clussvc.state.resources.later_properties import level_mistakes
from clussvc.state.resources.probe_ports import probe_port_mistakes
from clussvc.state.resources.shell_syntax import shell_mistakes

_WINDOW: Final = ("FailbackWindowStart", "FailbackWindowEnd")


def mistakes_of(config: Config, owner: PropertyOwner, names: Collection[str] | None = None) -> Iterator[SettingProblem]:
    """Return the mistakes in the named common and private properties of an object, or in all of them."""
    wanted = None if names is None else {name.casefold() for name in names}
    private = [name for name in owner.private if wanted is None or name.casefold() in wanted]
    if isinstance(owner, Resource):
        info = find_type(config, owner.type)
        undeclared = [name for name in private if info is not None and info.property_named(name) is None]
        found = [*setting_problems(config, owner, undeclared), *_escaping_paths(owner, info)]
        found += _implausible_durations(owner, info)
        found += _implausible_timeouts(owner, info)
        found += _exposed_secrets(owner, info)
        found += level_mistakes(config, owner)
        found += reset_mistakes(config, owner)
        found += shell_mistakes(config, owner)
        found += _misspellings(undeclared, [each.name for each in info.private] if info else [])
    else:
        found = [
            *setting_problems(config, owner, private),
            *(_of_group(config, owner, wanted or ()) if isinstance(owner, Group) else ()),
        ]
    if isinstance(owner, Config) and owner.time_zone:
        found += _of_time_zone(owner, wanted or ())
    if isinstance(owner, Resource | Config):
        found += probe_port_mistakes(config, owner)
    return (each for each in found if wanted is None or each.name.casefold() in wanted)


def _misspellings(undeclared: Collection[str], declared: Collection[str]) -> Iterator[SettingProblem]:
    """Find mistyped names. Types such as Generic Script accept any name, and pass it on to their program."""
    for name in undeclared:
        if meant := closest_name(name, declared):
            yield SettingProblem(name=name, reason=f"its type does not read it; you may mean {meant}", certain=False)


def _escaping_paths(resource: Resource, info: TypeDeclaration | None) -> Iterator[SettingProblem]:
    for name in (known.name for known in (info.private if info else ()) if known.syntax == "path"):
        value = resource.private.get(name, ())
        for reason in filter(None, map(escape_problem, value if isinstance(value, tuple) else (str(value),))):
            yield SettingProblem(name=name, reason=reason)


def _implausible_durations(resource: Resource, info: TypeDeclaration | None) -> Iterator[SettingProblem]:
    """Find numbers of milliseconds that were probably meant as seconds."""
    durations = (common for common in RESOURCE_PROPERTIES if common.plausible_min)
    values = {common.name: (getattr(resource, common.attribute), common.plausible_min) for common in durations}
    for known in info.private if info else ():
        # A declared minimum refuses the implausible values.
        is_wait = known.name.endswith(("Timeout", "Delay", "Period")) and not known.minimum
        if is_wait and info and info.unit_of(known) == "ms":
            values[known.name] = resource.private.get(known.name), 1_000
    for name, (value, limit_ms) in values.items():
        if isinstance(value, int) and (0 < value < limit_ms or _is_round_only_in_seconds(value)):
            reason = f"it is in milliseconds; for {value} seconds write {value}s"
            yield SettingProblem(name=name, reason=reason, certain=False)


def _implausible_timeouts(resource: Resource, info: TypeDeclaration | None) -> Iterator[SettingProblem]:
    """Find numbers of seconds that were probably meant as milliseconds: whole thousands that are not whole hours."""
    for known in info.private if info else ():
        value = resource.private.get(known.name)
        is_timeout = info is not None and known.name.endswith("Timeout") and info.unit_of(known) == "s"
        if is_timeout and isinstance(value, int) and value % 1_000 == 0 and value % 3_600 != 0:
            meant = units.exact(value, "ms")
            reason = f"it is in seconds, so {value} is {units.rounded(value, 's')}; for {value} ms write {meant}"
            yield SettingProblem(name=known.name, reason=reason, certain=False)


def _is_round_only_in_seconds(number: int) -> bool:
    """Return whether a number such as 3600 or 86400 is a multiple of 5 minutes in seconds, but odd in milliseconds."""
    return number > 1_000 and number % 300 == 0 and number % 500 != 0


def _exposed_secrets(resource: Resource, info: TypeDeclaration | None) -> Iterator[SettingProblem]:
    """Find a variable that is both plain and secret, and passwords that keep a plain property out of exports."""
    if info is None or info.property_named(SECRET_ENVIRONMENT) is None:
        return
    if both := _variables(resource, ENVIRONMENT) & _variables(resource, SECRET_ENVIRONMENT):
        variable = min(both)
        for name, other in ((SECRET_ENVIRONMENT, ENVIRONMENT), (ENVIRONMENT, SECRET_ENVIRONMENT)):
            unset = command("resource", "unset", resource.name, f"{other}.{variable}")
            reason = f"{variable} is in {other} too; remove it there, in the file or with: {unset}"
            if other == ENVIRONMENT:
                reason += ". Earlier events and exports may still have its value, so choose a new secret"
            yield SettingProblem(name=name, reason=reason)
    marked = {name.casefold() for name in resource.secret_properties}
    for name, secret_name in ((ENVIRONMENT, SECRET_ENVIRONMENT), (FILES, SECRET_FILES)):
        known = info.property_named(name)
        is_plain = known is not None and not known.secret and name.casefold() not in marked
        if is_plain and embedded_secrets(resource.private.get(name, ())):
            reason = f"a part of it looks like a password, so exports leave out all of {name}"
            yield SettingProblem(name=name, reason=f"{reason}; move that part to {secret_name}", certain=False)


def _variables(resource: Resource, name: str) -> set[str]:
    items = resource.private.get(name)
    return {item.partition("=")[0] for item in items if "=" in item} if isinstance(items, tuple) else set()


def _of_time_zone(config: Config, being_set: Collection[str]) -> Iterator[SettingProblem]:
    if find_zone(config.time_zone) is None:
        yield SettingProblem(name="TimeZone", reason=unknown_zone(config.time_zone))
    elif "utcoffsetminutes" in being_set and "timezone" not in being_set:
        yield SettingProblem(name="UtcOffsetMinutes", reason="it has no effect while TimeZone is set", certain=False)


def _of_group(config: Config, group: Group, being_set: Collection[str]) -> Iterator[SettingProblem]:
    given = (group.failback_window_start_h >= 0, group.failback_window_end_h >= 0)
    if all(given) and group.failback_window_start_h == group.failback_window_end_h:
        reason = (
            "the window would start and end at the same hour; set two different hours in one command, or both to -1"
            " to allow failback at any time"
        )
        yield SettingProblem(name=_WINDOW[_WINDOW[1].casefold() in being_set], reason=reason)
    if all(given) and config.utc_offset_min and not config.time_zone:
        reason = "it does not follow daylight saving time until the cluster's property TimeZone is set"
        yield SettingProblem(name=_WINDOW[0], reason=reason, certain=False)
    if given[0] != given[1]:
        reason = f"it has no effect until {_WINDOW[given[0]]} is set too"
        yield SettingProblem(name=_WINDOW[given[1]], reason=reason, certain=False)
