"""The settings of patching. They are private properties of the cluster, which only administrators can change."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.config import Config
from clussvc.model.patching.schedule import Schedule, parse_schedule, parse_zone
from clussvc.model.user_input import units

COMMAND_LENGTH_MAX: Final = 8_000
TIMEOUT_S_MAX: Final = 7 * 86_400
REBOOT_POLICIES: Final = ("if-needed", "always", "never")
SCHEDULE_SETTINGS: Final = ("PatchSchedule", "PatchTimeZone")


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


_RUN_SETTINGS: Final[Mapping[str, tuple[str, Callable[[str], Any], str]]] = {
    "PatchCommand": ("command", _command, ""),
    "PatchBefore": ("before", _command, ""),
    "PatchAfter": ("after", _command, ""),
    "PatchReboot": ("reboot", _policy, "if-needed"),
    "PatchUpdateTimeout": ("update_timeout_s", _timeout_s, "1h"),
    "PatchLockTimeout": ("lock_timeout_s", _timeout_s, "5min"),
    "PatchRebootTimeout": ("reboot_timeout_s", _timeout_s, "30min"),
    "PatchHealthTimeout": ("health_timeout_s", _timeout_s, "30min"),
}
"""The field, the parser and the default of each setting that a single run may override."""

PARSERS: Final[Mapping[str, Callable[[str], object]]] = {
    **{name: parse for name, (_, parse, _) in _RUN_SETTINGS.items()},
    "PatchSchedule": parse_schedule,
    "PatchTimeZone": parse_zone,
}
"""For each setting, a function that raises ValueError for a bad value."""
DEFAULTS: Final = {name: default for name, (_, _, default) in _RUN_SETTINGS.items()} | {
    "PatchSchedule": "",
    "PatchTimeZone": "UTC",
}
DOCS: Final = {
    "PatchCommand": "The shell command that updates a node. If unset: apt, dnf or zypper.",
    "PatchBefore": "The shell command that runs on a node before its update. A failure stops the run.",
    "PatchAfter": "The shell command that runs on a node after its update. A failure stops the run.",
    "PatchReboot": "When a patched node reboots: if-needed, always or never.",
    "PatchUpdateTimeout": "The time limit for the download, for the update and for each hook.",
    "PatchLockTimeout": "How long to wait for a package manager that is locked.",
    "PatchRebootTimeout": "How long to wait for a node to return.",
    "PatchHealthTimeout": "The time limit for a drain, for instances to start, and for replicas to catch up.",
    "PatchSchedule": "The window in which the cluster patches itself. If unset: never.",
    "PatchTimeZone": "The time zone of PatchSchedule.",
}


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
    for name, (field, parse, default) in _RUN_SETTINGS.items():
        try:
            values[field] = parse(overrides.get(name, config.setting(name)).strip() or default)
        except ValueError as error:
            raise ValueError(f"{name}: {error}") from None
    return PatchSettings(**values)


def option_of(name: str) -> str:
    """Return the option for a setting of a run, such as ``--reboot-timeout``."""
    return f"--{_RUN_SETTINGS[name][0].removesuffix('_s').replace('_', '-')}"


def shown_settings(config: Config) -> dict[str, str]:
    """Return the stored settings or their defaults. A timeout that was given as a plain number gets its unit."""
    settings = {name: config.setting(name) or default for name, default in DEFAULTS.items()}
    timeouts = (name for name, parse in PARSERS.items() if parse is _timeout_s)
    return settings | {name: f"{settings[name]}s" for name in timeouts if settings[name].isdecimal()}


def patch_schedule(config: Config) -> Schedule | None:
    """Return the schedule, or None if there is no usable one. Validation reports a bad one."""
    text, zone = map(config.setting, SCHEDULE_SETTINGS)
    try:
        return parse_schedule(text, zone) if text else None
    except ValueError:
        return None
