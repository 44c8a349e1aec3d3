"""The settings of patching. They are private properties of the cluster, which only administrators can change."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.patching.schedule import Schedule, parse_schedule, parse_zone
from clussvc.model.properties.constants import REBOOT_POLICIES
from clussvc.model.properties.settings import PATCH_RUN, PATCH_SCHEDULE, Setting, Syntax
from clussvc.model.user_input import units

COMMAND_LENGTH_MAX: Final = 8_000
TIMEOUT_S_MAX: Final = 7 * 86_400
SCHEDULE_SETTINGS: Final = tuple(setting.name for setting in PATCH_SCHEDULE)


def _command(text: str) -> str:
    if len(text) > COMMAND_LENGTH_MAX or "\0" in text:
        raise ValueError(f"a command has at most {COMMAND_LENGTH_MAX} characters and no NUL; put it into a script")
    return text


def _policy(text: str) -> str:
    if text and text not in REBOOT_POLICIES:
        raise ValueError(f"{text[:60]!r} is not one of {', '.join(REBOOT_POLICIES)}")
    return text


def _timeout_s(text: str) -> int:
    seconds = units.parse(text, "s")
    if not 1 <= seconds <= TIMEOUT_S_MAX:
        raise ValueError(f"{text[:60]!r} is outside 1s to {units.exact(TIMEOUT_S_MAX, 's')}")
    return seconds


PARSERS: Final[Mapping[Syntax, Callable[[str], Any]]] = {
    "shell-command": _command,
    "reboot-policy": _policy,
    "timeout": _timeout_s,
    "schedule": parse_schedule,
    "time-zone": parse_zone,
}
"""For each syntax of these settings, a function that raises ValueError for a bad value."""

_RUN_SETTINGS: Final = {setting.name: setting for setting in PATCH_RUN}


@dataclass(frozen=True, slots=True, kw_only=True)
class PatchSettings:
    """The settings of one run."""

    command: str
    """The shell command that updates a node. If it is empty, apt, dnf or zypper does."""
    before: str
    after: str
    reboot: str
    update_timeout_s: int
    """The limit for the download, for the update and for each hook."""
    lock_timeout_s: int
    reboot_timeout_s: int
    health_timeout_s: int
    """The limit for a drain, for the start of the instances, and for the replicas to be in sync."""


def patch_settings(config: Config, overrides: Mapping[str, str]) -> PatchSettings:
    """Return the stored settings with the overrides of a run. Raises ValueError, which names the setting."""
    for name in overrides.keys() - _RUN_SETTINGS.keys():
        raise ValueError(f"{name[:60]!r} is not a setting of a run; they are {', '.join(_RUN_SETTINGS)}")
    values = {}
    for name, setting in _RUN_SETTINGS.items():
        text = overrides.get(name, config.setting(name)).strip() or _default_of(setting)
        try:
            values[setting.attribute] = PARSERS[setting.syntax](text)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return PatchSettings(**values)


def _default_of(setting: Setting) -> str:
    return str(setting.default or "")


def shown_settings(config: Config) -> dict[str, str]:
    """Return the stored settings or their defaults. A timeout that was given as a plain number gets its unit."""
    shown = {}
    for setting in (*PATCH_RUN, *PATCH_SCHEDULE):
        text = config.setting(setting.name) or _default_of(setting)
        shown[setting.name] = f"{text}s" if setting.syntax == "timeout" and text.isdecimal() else text
    return shown


def patch_schedule(config: Config) -> Schedule | None:
    """Return the schedule, or None if there is no usable one. Validation reports a bad one."""
    text, zone = map(config.setting, SCHEDULE_SETTINGS)
    try:
        return parse_schedule(text, zone) if text else None
    except ValueError:
        return None
