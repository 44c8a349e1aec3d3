"""The session that all front ends start from: this installation's packages, and the standard streams."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass

from clussvc import api
from clussvc.admin.packages.discovery import Packages
from clussvc.api.requests import Change, declaration_of
from clussvc.model.levels import GUARD_LEVEL
from clussvc.model.security.risks import ALL
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES
from cluster_cli import streams


@dataclass(kw_only=True, eq=False, repr=False)  # Each generated method slows down the start of every command.
class ProgramSession(Session):
    """A session that prints to the standard streams, and asks at the terminal."""

    packages: Packages = PACKAGES
    print_progress: Callable[[str], None] = streams.print_progress
    print_warning: Callable[[str], None] = streams.print_error
    _level_max: int | None = None
    """The highest functional level that the answering node knows."""

    def can_ask(self) -> bool:
        return streams.at_terminal()

    def confirm(self, question: str) -> bool:
        return streams.ask(question)

    def guard_previous_release(self, change: Change) -> None:
        if not declaration_of(change).risks or ALL in self.accepted:
            return
        if self._level_max is None:
            self._level_max = self.client.send(api.cluster.version())["level_max"]
        if self._level_max < GUARD_LEVEL:
            from cluster_cli.previous_release import risks_of

            self.accept_risks(risks_of(self.client, change))
