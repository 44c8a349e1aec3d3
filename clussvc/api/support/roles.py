"""The three roles. :mod:`clussvc.admin.roles` maps a caller's identity to one."""

from __future__ import annotations

from enum import IntEnum, unique


@unique
class Role(IntEnum):
    """What a caller may do. Each role includes the lower ones."""

    READ_ONLY = 1
    """View everything except logs and quoted output, change nothing."""
    OPERATOR = 2
    """Bring online, take offline, move, pause, resume."""
    ADMINISTRATOR = 3
    """Everything."""

    @property
    def word(self) -> str:
        """The role's name in certificates and messages."""
        return self.name.lower().replace("_", "-")


def find_role(name: str) -> Role | None:
    """Return the role with that name, ignoring case."""
    return next((role for role in Role if role.word == name.casefold()), None)
