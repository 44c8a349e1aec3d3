"""The limit on what references, variables and included files add to an imported configuration."""

from __future__ import annotations

from typing import Final

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed

CHARACTERS_MAX: Final = 16 << 20
"""As much as the imported file itself may have."""


class Expansion:
    """Counts the text that one configuration gains while it is read."""

    def __init__(self, cause: str) -> None:
        """``cause`` names what is expanded, such as ``included files``."""
        self._cause = cause
        self._characters = 0

    def add(self, characters: int) -> None:
        """Count more text. Raises CommandFailed."""
        self._characters += characters
        if self._characters > CHARACTERS_MAX:
            problem = f"The configuration is too large: its {self._cause} add more than {CHARACTERS_MAX:,} characters"
            raise CommandFailed(
                Win32.INVALID_PARAMETER, f"{problem}. Remove what is not needed, or import it in parts.", "too-large"
            )
