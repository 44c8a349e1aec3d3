"""A request to run a server's own configuration checker on property values."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import Enum
from typing import Final

from clussvc.model.monitor_messages import PropertyValue, ProviderSpec

ABSENT_PATHS: Final = "(absent paths)"
"""Among the values for a readiness check: the paths that come with the group. Types never see this key."""
SYSTEM_USERS: Final = "(system users)"
"""Likewise: the users that the resource names and that the cluster creates, each as ``SystemUser.text``."""
CANNOT_CHECK: Final = "cannot-check"
"""The error code of a checker that could not judge the values. They are accepted with a note, unless the error is
``retryable``, as after a timeout.
"""
_REMARK_PREFIX: Final = "clussvc-remark:"


class Remark(Enum):
    """What a checker has found out about a change that it accepts. Remarks are returned among its problems."""

    WARNING = "warning"
    """The text describes a likely mistake."""
    UNSAFE = "unsafe"
    """The text names settings that void a guarantee. Validation reports it too."""
    PROTECTED = "protected"
    """Reservations or locks protect all shared disks of the resource."""
    RELOADS = "reloads"
    CANNOT_RELOAD = "cannot-reload"
    SERVER_RESTART = "server-restart"
    """The text names the server settings for which replicas restart by themselves."""
    LOWERED = "lowered"
    """The text names the server settings that the primary must lower before its replicas can."""

    def encode(self, text: str) -> str:
        """Return the remark as an item of a checker's result."""
        return f"{_REMARK_PREFIX}{self.value} {text}"


def split_remarks(found: Iterable[str]) -> tuple[list[str], dict[Remark, str]]:
    """Separate a checker's result into problems and remarks. Unknown remarks of a newer release are dropped."""
    problems, texts = [], {}
    for each in found:
        if each.startswith(_REMARK_PREFIX):
            kind, _, text = each.removeprefix(_REMARK_PREFIX).partition(" ")
            texts[kind] = text
        else:
            problems.append(each)
    return problems, {each: texts[each.value] for each in Remark if each.value in texts}


@dataclass(frozen=True, slots=True, kw_only=True)
class ConfigCheck:
    """The argument of a type's ``check_config`` entry point."""

    type: str
    name: str
    """The name of the resource, which may not exist yet."""
    values: Mapping[str, PropertyValue]
    """All private properties, with the defaults filled in."""
    changed: tuple[str, ...] = ()
    """The names that are being set; empty when stored values are validated."""
    providers: tuple[ProviderSpec, ...] = ()
    online: bool = False
    """The resource is running on the node that checks."""
    node: str = ""
    """The name of the node that checks."""

    @property
    def changes_running(self) -> bool:
        """Whether a resource is changed while it runs on the node that checks."""
        return self.online and bool(self.changed)

    def needs_interface(self, *names: str) -> bool:
        """Return whether a change must find its network interface now: the resource runs, or sets one of ``names``.

        Validation checks stored values with the ``ready`` entry point instead. An offline address may belong to a
        subnet that does not exist yet.
        """
        return bool(self.changed) and (self.online or any(map(self.values.get, names)))
