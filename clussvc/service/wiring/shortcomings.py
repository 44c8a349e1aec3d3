"""Warnings about how this service runs, such as a missing privilege. The node's status shows them."""

from __future__ import annotations

from collections.abc import Iterable

import structlog

log = structlog.get_logger()


class Shortcomings:
    """The lasting warnings. Only the core thread changes them; any thread may read them."""

    def __init__(self) -> None:
        self._lasting: tuple[str, ...] = ()

    def collect(self, *shortcomings: str) -> None:
        """Add warnings during start-up. They are logged later, by :meth:`log_all`."""
        self._lasting += shortcomings

    def log_all(self) -> None:
        """Write every warning to the service log."""
        for shortcoming in self._lasting:
            log.warning("service.shortcoming", because=shortcoming)

    def report(self, shortcoming: str) -> None:
        """Add and log a warning, unless it is known."""
        if shortcoming not in self._lasting:
            self._lasting += (shortcoming,)
            log.warning("service.shortcoming", because=shortcoming)

    def replace(self, before: tuple[str, ...], after: tuple[str, ...]) -> None:
        """Replace the warnings on one subject. The new one is logged only if there was none."""
        if after == before:
            return
        others = [shortcoming for shortcoming in self._lasting if shortcoming not in before]
        self._lasting = (*others, *after)
        if not before:
            log.warning("service.shortcoming", because=after[0])

    def followed_by(self, problems: Iterable[str]) -> tuple[str, ...]:
        """Return the lasting warnings, and then those of ``problems`` that are neither empty nor among them."""
        lasting = self._lasting
        return (*lasting, *(problem for problem in problems if problem and problem not in lasting))
