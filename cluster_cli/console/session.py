"""The session in which the console answers one request of a page."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from clussvc import api
from clussvc.admin.client import ClusterClient, CommandRefused
from clussvc.api.requests import Change, Query, QueryType, R, declaration_of
from clussvc.api.support.arguments import Shown
from clussvc.api.support.roles import Role
from clussvc.model.security.risks import Risk, risks_report, unaccepted
from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed, WhatIfStop
from cluster_cli.console.confinement import only_in_a_terminal
from cluster_cli.console.roles import role_for
from cluster_cli.session import ProgramSession

if TYPE_CHECKING:
    from clussvc.api.results.operations import OperationPreview

_NOT_IN_BATCHES: Final = (api.cluster.set_quorum, api.cluster.set_witness, api.cluster.set_witness_store)
"""The changes of quorum, which need a log entry of their own. Their values are compared just before."""


def unknown_request() -> CommandFailed:
    """Return the refusal of a request that no page of this release sends."""
    return CommandFailed(
        Win32.INVALID_PARAMETER, "The console does not know this request; reload the page.", "bad-argument"
    )


class OperationRuns(Exception):
    """Ends a command that has started an operation. The page follows that by itself."""

    def __init__(self, number: int) -> None:
        super().__init__(number)
        self.number = number


class CancellationAccepted(Exception):
    """Ends a command that has cancelled an operation. The page follows the rollback by itself."""


class PageSession(ProgramSession):
    """Acts on behalf of a signed-in user, whose role the service checks.

    It accepts only the risks that the dialog has shown. The refusal of another one makes the dialog show that too.
    """

    def __init__(self, socket_path: str, session_id: str, address: str) -> None:
        super().__init__(socket_path=socket_path, json=True, linux=True, asks=False, print_warning=self.note)
        self.identity = socket_path, session_id, address
        """The arguments for the same session in another process."""
        self._behalf = [session_id, address]
        self.on_request: Callable[[], None] = lambda: None
        self.on_change: Callable[[], None] = lambda: None
        """Called after each change that the service has made."""
        self.follow_s = 0.0
        """How long a change may wait for its result."""
        self.advised: list[str] = []
        """The sentences that name a command to run next."""
        self.needed_role = Role.READ_ONLY
        """The lowest role that may make the previewed changes."""
        self.only_collects = False
        """A dry run ends once its changes are collected."""
        self.risks: list[Risk] = []
        """The risks of a previewed operation."""
        self.planned: OperationPreview | None = None
        """The plan of that operation."""

    @property
    def client(self) -> ClusterClient:
        self.on_request()
        client = super().client  # A command may have closed the previous connection.
        client.always = {"behalf": self._behalf}
        return client

    def follow_results(self) -> None:
        """Wait for the results of changes as a command at a terminal does, but at most for ``follow_s``."""
        self.waits = self.waits_by_default = self.watches_programs = True
        self.timeout_s = self.follow_s

    def ask(self, object_: str, method: str, *arguments: Any) -> Any:
        """Run a query that a page has named. Those that give out credentials, or belong to the console, are refused."""
        self.packages.load_requests()
        declared = api.find(object_, method)
        if not isinstance(declared, QueryType) or declared.nature not in ("read", "action"):
            raise unknown_request()
        return self.call(Query(object_, method, arguments, {}))

    def call(self, query: Query[R], *, fresh: bool = False) -> R:
        # With a new link or certificate, a user could stay signed in for ever. An administrator may issue them anyway.
        declared = declaration_of(query)
        if declared.nature == "credential" and declared.role < Role.ADMINISTRATOR:
            raise only_in_a_terminal()
        return super().call(query, fresh=fresh)

    def base_on(self, shown: Sequence[Mapping[str, Any]]) -> None:
        """Take the values that a form showed. Raises CommandRefused if someone else has changed one."""
        self.based_on = [Shown(**value) for value in shown]
        if self.based_on:
            self.call(api.configuration.check_values([*self.based_on]), fresh=not self.whatif)

    def change(self, change: Change) -> Sequence[str]:
        if self.based_on and not self.whatif and not change.is_a(*_NOT_IN_BATCHES):
            change = api.cluster.change_many(self._with_comparison([change]))
        return super().change(change)

    def change_many(self, changes: Sequence[Change]) -> None:
        super().change_many(self._with_comparison(changes) if self.based_on and not self.whatif else changes)

    def _send(self, change: Change) -> Sequence[str]:
        notes = super()._send(change)
        self.on_change()
        return notes

    def _with_comparison(self, changes: Sequence[Change]) -> list[Change]:
        """Put the comparison of the values that the form showed into the same log entry as the changes."""
        comparison = api.configuration.expect([*self.based_on])
        self.based_on = ()  # These changes replace them.
        return [comparison, *changes]

    def preview(self) -> Any:
        if self.only_collects:
            raise WhatIfStop
        self.needed_role = max(self.needed_role, role_for(self.collected))
        return super().preview()

    def limit_s(self, default_s: float | None = None) -> float:
        """Do not wait where a terminal would wait without limit."""
        return super().limit_s(default_s) or 0.0

    def operation_planned(self, planned: OperationPreview) -> None:
        problems = planned["details"].get("problems")
        if problems:
            raise CommandFailed(Win32.INVALID_STATE, " ".join(problems), "check-failed")
        self.planned = planned

    def operation_is_cancelled(self, number: int) -> None:
        raise CancellationAccepted(number)

    def operation_runs(self, number: int) -> None:
        raise OperationRuns(number)

    def require_terminal(self) -> None:
        raise only_in_a_terminal()

    def accept_risks(self, risks: Sequence[Risk]) -> None:
        self.risks += risks
        if not self.whatif and (left := unaccepted(risks, self.accepted)):
            raise CommandRefused(risks_report(left, "confirm again"))

    def note(self, sentence: str) -> None:
        self._notes.append(sentence)

    def advise(self, sentence: str) -> None:
        self.advised.append(sentence)
