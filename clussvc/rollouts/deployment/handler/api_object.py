"""The API object Deployment. Its helpers are imported on first use, so that an idle node does not load them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import TYPE_CHECKING

from clussvc import api
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.roles import Role
from clussvc.api.requests import encoded
from clussvc.api.support.deployments import GroupPlan, Source
from clussvc.state.instances import check_no_instance
from clussvc.state.updates import Batch, Update

if TYPE_CHECKING:
    from clussvc.api.requests import Encoded
    from clussvc.api.results.deployments import CheckResults, Comparison, Preflight, RevisionRow, ServerRestart
    from clussvc.model.programs.hooks import CommandState
    from clussvc.rollouts.deployment.handler.phases import Phases


class DeploymentHandler(Handler):
    """Deployments and their history."""

    operations_module = "clussvc.rollouts.deployment.operations"

    @answers(api.deployment.history)
    def history(self, name: str) -> list[RevisionRow]:
        from clussvc.rollouts.deployment.handler.history import history_of

        group = self.group(name)
        group = self.config.groups[group.instance_of or group.id]
        return history_of(self.config, group)

    @answers(api.deployment.compare)
    def compare(self, source: Source) -> Comparison:
        if source.document is None:
            named = self.resource(source.resource) if source.resource else self.group(source.group)
            raise_if_refused(check_no_instance(self.config, named))
        if self.caller.role is not Role.ADMINISTRATOR:
            from clussvc.rollouts.deployment.handler.access.dry_runs import compare_unprivileged

            return compare_unprivileged(self, source)
        return self._phases(source).compare()

    @answers(api.deployment.preflight)
    def preflight(self, source: Source, groups: list[GroupPlan], node: str | None = None) -> Preflight:
        if self.caller.role is not Role.ADMINISTRATOR:  # Root would check the caller's values.
            skipped = "With your role, the values are not checked on the nodes, and given secrets count as changed."
            return {"checked": [], "problems": [], "unchecked": [skipped]}
        return self._phases(source, groups).preflight(self.node(node).id if node else None)

    @answers(api.deployment.check)
    def check(self, names: list[str], ticket: str) -> CheckResults:
        from clussvc.rollouts.deployment.handler import instances

        if not 1 <= len(ticket) <= 64 or not ticket.isascii():
            raise BadArgument("A ticket must have 1 to 64 ASCII characters.")
        return instances.check_now(self.access, [self.group(name) for name in names], ticket)

    @makes(api.deployment.stage)
    def stage(self, source: Source, groups: list[GroupPlan]) -> DeferredUpdate:
        self._require_operation()
        return DeferredUpdate(self._phases(source, groups).stage)

    @makes(api.deployment.complete)
    def complete(self, source: Source, groups: list[GroupPlan]) -> DeferredUpdate:
        self._require_operation()
        return DeferredUpdate(self._phases(source, groups).complete)

    @answers(api.deployment.server_restarts)
    def server_restarts(self, name: str) -> list[ServerRestart]:
        from clussvc.rollouts.deployment.handler.server_restarts import server_restarts

        return server_restarts(self.access, self.group(name))

    @makes(api.deployment.replace)
    def replace(self, name: str, start: list[str], stop: list[str]) -> Update:
        from clussvc.rollouts.deployment.handler import instances

        self._require_operation()
        return _batch(instances.replacement(self.config, self.group(name), start, stop))

    @makes(api.deployment.take_out)
    def take_out(self, name: str, drain: bool = True) -> Update:
        from clussvc.rollouts.deployment.handler import instances

        self._require_operation()
        return _batch(instances.take_out(self.config, self.group(name), self.caller.operation, drain=drain))

    @makes(api.deployment.put_back)
    def put_back(self, name: str) -> Update:
        from clussvc.rollouts.deployment.handler import instances

        self._require_operation()
        return _batch(instances.put_back(self.config, self.group(name), self.caller.operation))

    @makes(api.deployment.release)
    def release(self, broken: list[str]) -> Update:
        from clussvc.rollouts.deployment.handler import instances

        self._require_operation()
        return _batch(instances.release(self.config, self.caller.operation, broken))

    @answers(api.deployment.start_hook)
    def start_hook(self, name: str, node: str, command_id: str, release: bool, reuse: bool) -> Encoded[CommandState]:
        from clussvc.rollouts.deployment.handler import command_requests

        self._require_operation()
        return encoded(command_requests.start_hook(self, name, node, command_id, release=release, reuse=reuse))

    @answers(api.deployment.start_command)
    def start_command(
        self, name: str, command: list[str], command_id: str, node: str | None = None, timeout_s: int | None = None
    ) -> Encoded[CommandState]:
        from clussvc.rollouts.deployment.handler import command_requests

        return encoded(command_requests.start_command(self, name, command, command_id, node, timeout_s))

    @answers(api.deployment.command_state)
    def command_state(
        self, node: str, command_id: str, offset: int = 0, stop: bool = False, renew: bool = True
    ) -> Encoded[CommandState]:
        from clussvc.rollouts.deployment.handler import command_queries, command_requests

        question = command_queries.CommandQuestion(id=command_id, offset=offset, stop=stop, renew=renew)
        return encoded(command_requests.ask(self, node, question))

    def _phases(self, source: Source, groups: Sequence[GroupPlan] = ()) -> Phases:
        from clussvc.rollouts.deployment.handler.phases import Phases

        if self.caller.deploys is not None and not source.revert:
            from clussvc.rollouts.deployment.handler.access.dry_runs import require_permitted

            require_permitted(self, source, groups, self.caller.deploys)
        return Phases(self, source, groups)

    def _require_operation(self) -> None:
        if not self.caller.operation:
            raise BadArgument("Only an operation makes this change. Start one with 'cluster deploy'.")
        self.types_checked = True  # Values that come from a user are checked while the batch is prepared.


def _batch(updates: Sequence[Update]) -> Update:
    return Batch(updates=tuple(updates), whole=True)
