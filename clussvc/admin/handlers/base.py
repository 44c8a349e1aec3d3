"""Base class of the API request handlers: the state of the current request, the execution of changes, and name look-up.

:mod:`clussvc.admin.handlers.dispatch` exposes a handler's methods, and describes what every request goes through.
"""

from __future__ import annotations

import contextlib
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, ClassVar, Final, Self, cast

from clussvc import api
from clussvc.admin import guard
from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks.constraint_changes import feasibility_notes, level_refusal
from clussvc.admin.checks.locks import deployment_refusal, lock_notes, locked_name_refusal
from clussvc.admin.checks.names import new_name, resolve_name
from clussvc.admin.checks.paths.mount_notes import mount_notes
from clussvc.admin.checks.probes import start_refusal
from clussvc.admin.checks.properties.change_effects import problem_notes
from clussvc.admin.checks.properties.type_values import type_refusal, with_changed_values
from clussvc.admin.checks.renames import rename_refusal
from clussvc.admin.checks.tasks import parallel_task_refusal, running_task_notes
from clussvc.admin.chunking import Transfers
from clussvc.admin.handlers.support.authorization import access_refusal, expiry_refusal
from clussvc.admin.handlers.support.request_ids import bind_request
from clussvc.admin.many import DryRun, prepare, single_claim_refusal
from clussvc.admin.packages.manifest import Manifest
from clussvc.admin.redaction import redactor_of_call
from clussvc.admin.roles import Caller, Role
from clussvc.admin.views.stored_output import without_printed_secrets
from clussvc.api.requests import Change, ChangeType, Declaration, Plain
from clussvc.api.support.risks import ANY_RISK
from clussvc.diagnostics.validate.switchovers import switchover_notes
from clussvc.groups.autonomy.notes import autonomy_notes
from clussvc.groups.impact.indirect_stops import indirect_stop_notes
from clussvc.model import reports
from clussvc.model.aliases import resolve_alias
from clussvc.model.config import Config
from clussvc.model.ids import RequestId
from clussvc.model.messages import Message
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.records import Author
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.security.risks import ALL, Risk, RiskKind, risk_refusal
from clussvc.model.user_input.text import sanitize
from clussvc.state import updates
from clussvc.state.expectations import IS_STAYING
from clussvc.state.recent_requests import recent_refusal
from clussvc.state.references import Referent
from clussvc.state.resources.known_types import find_type, type_names
from clussvc.state.updates import Update
from clussvc.system.syscalls import wall_ms

REQUEST_ID_LENGTH_MAX = 64
REASON_LENGTH_MAX = 500
WHO_LENGTH_MAX = 100
_IDENTIFIERS: Final = uuid.UUID("6f0c8b1e-6a0f-4b0e-9d55-2f1d7a6f3b10")
"""The UUID namespace for deriving the ids of new objects from request ids."""

_BATCH_METHODS: Final = ("change_many", "apply", "undo")
"""Methods that consist of other changes, and so cannot be part of a batch."""


class Refused(Exception):
    """Raised in a handler to send a report to the client."""

    def __init__(self, report: Report) -> None:
        super().__init__(report.message)
        self.report = report


class BadArgument(Refused):
    """Refuses a request for one of its arguments; see :func:`clussvc.model.reports.bad_argument`."""

    def __init__(self, template: str, /, **fields: object) -> None:
        super().__init__(reports.bad_argument(template, **fields))


def raise_if_refused[R](result: R | Report) -> R:
    """Return the result of a check or a conversion. Raises Refused if it is a report."""
    if isinstance(result, Report):
        raise Refused(result)
    return result


class Handler:
    """Base class of the API objects. Holds the cluster access and the caller, and looks up names."""

    manifest: ClassVar[Manifest | None] = None
    """The package that the object belongs to."""
    operations_module: ClassVar[str] = ""
    """The module with the plans and steps of the operations that name none."""

    def __init__(self, access: ClusterAccess, caller: Caller, kinds: Mapping[str, type[Handler]]) -> None:
        """``kinds`` has all handler classes by object name, for batches that span several objects."""
        self.access = access
        self.caller = caller
        self.kinds = kinds
        self.transfers: Transfers | None = None
        """Those of the connection. None if the calls come from within the service."""
        self.notes: list[str] = []
        """Notes about the current change, which are sent with its answer."""
        self.reason = ""
        """The caller's reason for the current change."""
        self.risks: list[Risk] = []
        """The risks of the current request that its handler and the resource types have named."""
        self.accepted: frozenset[str] = frozenset()
        """The kinds, codes and ids of the risks that the caller accepts."""
        self.of_document = False
        """The change comes from a document, which names nothing that it stops."""
        self._may_stop = True
        """The current request has declared that it can stop a service."""
        self.types_checked = False
        """The resource types have already validated every value in the change."""
        self.in_batch = False
        """The change is part of a batch or a preview."""
        self.redacts_output = False
        """The current call is a query that gets the configuration with secrets redacted from stored program output."""

    @property
    def config(self) -> Config:
        """The configuration as this node has applied it."""
        config = self.access.config()
        return without_printed_secrets(config, self.access.redactor()) if self.redacts_output else config

    def on_behalf_of(self, caller: Caller) -> Self:
        """Return a handler of the current request for another caller. Raises ClusterError if the node is busy."""
        handler = type(self)(self.access, caller, self.kinds)
        handler.transfers = self.transfers
        if self.transfers is not None:
            self.transfers.admission.act_for(caller.role)
        return handler

    def begin(self, declared: Declaration, accept: object) -> None:
        """Forget the previous request, and note what the caller accepts for this one."""
        names = [accept] if isinstance(accept, str) else accept
        if not isinstance(names, list | tuple) or not all(isinstance(name, str) for name in names):
            raise BadArgument('The argument accept must be a list of texts, such as ["stops-service"].')
        self.accepted = frozenset([ALL] if self.caller.operation else names)
        self.notes, self.risks, self.types_checked, self.of_document = [], [], False, False
        self._may_stop = RiskKind.STOPS_SERVICE in (ANY_RISK if declared.risks is None else declared.risks)

    def require_accepted(self, *risks: Risk) -> None:
        """Refuse these risks now, before a side effect. A batch or a preview collects them instead."""
        self.risks += risks
        if not self.in_batch:
            raise_if_refused(risk_refusal(self.risks, self.accepted))

    def guard_refusal(self, update: Update) -> Report | None:
        """Assess an update, and refuse the risks that the caller has not accepted."""
        if self.in_batch or ALL in self.accepted:
            return None
        risks = guard.risks_of(self.access, update, self.risks, may_stop=self._may_stop, of_document=self.of_document)
        refusal = risk_refusal(risks, self.accepted)
        if refusal is not None and self.access.view().holds_quorum:
            return guard.refusal_by_log(self.access, update) or refusal
        return refusal

    def end_turn(self) -> None:
        """Let other large requests begin, because this one only waits from now on."""
        if self.transfers is not None:
            self.transfers.admission.end_turn()

    def invoke[R](self, method: Callable[[], R]) -> R:
        """Run the method that handles a query or a change."""
        return method()

    def declaration(self, object_: str, method: str) -> Declaration | None:
        """Return the declaration with these names, and load its package. Raises ClusterError if that is broken."""
        with contextlib.suppress(KeyError):
            self.kinds[object_]
        return api.find(object_, method)

    def require(self, role: Role) -> None:
        """Refuse a caller that has a lower role or whose certificate, token or session is no longer valid."""
        raise_if_refused(access_refusal(self.access, self.caller, role, in_batch=self.in_batch))

    def require_level(self, level: int) -> None:
        """Refuse a request that needs a higher functional level."""
        if self.config.level < level:
            raise Refused(reports.needs_level(level, self.config.level))

    def require_quorum_if_remote(self, what: str) -> None:
        """Refuse to hand out keys or an identity to another machine unless this node knows every revocation."""
        if self.caller.local:
            return
        refusal = self.access.execute(updates.Batch(updates=()))
        if refusal is not None:
            message = Message(
                "{what} is only issued to a remote client by a node that has quorum, and {node} cannot confirm its"
                " quorum. Connect to another node, or run the command on the node itself.",
                what=what,
                node=self.config.node_name(self.access.node_id()),
            )
            raise Refused(replace(refusal, code="no-quorum", message=message))
        self.require(Role.READ_ONLY)
        if self.caller.ends_ms:
            # Here one known clock is enough to treat the certificate as expired: a wrong clock fails only this request.
            raise_if_refused(expiry_refusal(self.access, self.caller, nodes=1))

    def request_id(self, given: object) -> RequestId:
        """Validate a client's request id."""
        if not isinstance(given, str) or not 8 <= len(given) <= REQUEST_ID_LENGTH_MAX or not given.isascii():
            raise BadArgument("A request id must have 8 to 64 ASCII characters. A change takes it as first argument.")
        return RequestId(given)

    def bound_request_id(self, request: RequestId, method: str, arguments: Mapping[str, Any]) -> RequestId:
        """Return the id of a change in the Raft log. Refuses an id that was used for a different change."""
        return request if self.in_batch else raise_if_refused(bind_request(self.config, request, method, arguments))

    def checked_reason(self, given: object, arguments: object = ()) -> str:
        """Return the text of /reason, without known secrets and those among the change's ``arguments``."""
        if not isinstance(given, str) or len(given) > REASON_LENGTH_MAX:
            raise BadArgument("A reason must be a text of at most {limit} characters.", limit=REASON_LENGTH_MAX)
        if not given:
            return ""
        reason, redactor = sanitize(" ".join(given.split())), self.access.redactor()
        reason = redactor_of_call(redactor, arguments, [reason]).by_value(reason)
        return redactor.redact(reason) if self.caller.role is Role.ADMINISTRATOR else redactor.by_pattern(reason)

    @property
    def author(self) -> Author:
        """The caller, as the event history records it."""
        origin = self.caller.address or self.config.node_name(self.access.node_id())
        return Author(who=self.caller.who[:WHO_LENGTH_MAX], place=origin, why=self.reason)

    def execute(self, update: object, request: RequestId | None) -> Report | None:
        """Validate an update and propose it to the cluster."""
        if isinstance(update, LocalChange):
            update.make()
            return None
        if isinstance(update, DeferredUpdate):
            assert request is not None
            try:
                update = update.build(str(uuid.uuid5(_IDENTIFIERS, request)))
            except Refused:
                # The refusal may be due to an earlier attempt of this request that has just been applied.
                if request not in self.config.recent:
                    raise
                return recent_refusal(self.config, request)
        proposed = cast(Update, update)
        if (refusal := level_refusal(self.config, proposed)) is not None:
            return refusal
        refusal = (
            None if self.types_checked else type_refusal(self.access, self.config, proposed, self.notes, self.risks)
        )
        refusal = refusal or parallel_task_refusal(self.config, proposed)
        if refusal is None and not self.in_batch:
            refusal = deployment_refusal(self.config, proposed, self.caller.operation)
            refusal = refusal or locked_name_refusal(self.config, proposed, self.caller.operation)
            refusal = refusal or start_refusal(self.access, proposed, self.notes)
            self.notes += feasibility_notes(self.config, proposed, self.access.node_id())
            self.notes += mount_notes(self.config, proposed, self.access.node_id())
            self.notes += lock_notes(self.config, proposed)
            self.notes += switchover_notes(self.config, proposed)
            if self.accepted:  # Otherwise the guard refuses such a stop.
                self.notes += indirect_stop_notes(self.config, proposed, wall_ms())
            self.notes += running_task_notes(self.config, proposed, wall_ms())
            if not self.types_checked:  # A batch is judged as a whole when it is prepared.
                refusal = refusal or single_claim_refusal(self.access, proposed, self.notes)
                config = self.config
                self.notes += problem_notes(self.access, config, with_changed_values(config, proposed))
        if refusal is not None:
            return refusal
        if self.in_batch or ALL in self.accepted or not guard.stops_node(proposed):
            return self.guard_refusal(proposed) or self._propose(proposed, request)
        with guard.NODE_STOPS:
            conditional = guard.while_nodes_stay(self.config, proposed)
            refusal = self.guard_refusal(proposed) or self._propose(conditional, request)
        if refusal is not None and refusal.fields.get("name") == IS_STAYING:
            template = "Node {node} has begun to stop meanwhile. Nothing was changed; repeat the request."
            return replace(refusal, message=Message(template, node=refusal.fields["owner"]))
        return refusal

    def _propose(self, proposed: Update, request: RequestId | None) -> Report | None:
        self.end_turn()
        before = self.config
        refusal = self.access.execute(proposed, request=request, author=self.author)
        if not self.in_batch:
            self.notes += autonomy_notes(before, self.config)
        return refusal

    def change_method(self, access: ClusterAccess, object_: str, method: str) -> Any:
        """Return a change method of any object, bound to that access and this caller; None if there is no
        such method.
        """
        if not isinstance(self.declaration(object_, method), ChangeType) or method in _BATCH_METHODS:
            return None
        handler = self.kinds[object_](access, self.caller, self.kinds)
        handler.in_batch = True
        return getattr(handler, method)

    def batch_of(self, changes: list[Change]) -> DeferredUpdate:
        """Return the update that makes these changes atomically."""

        def build(identifier: str) -> Update:
            dry_run = DryRun(self.access)
            batch = self.prepare_batch(dry_run, changes, identifier)
            self.notes += dry_run.notes
            self.types_checked = True
            return batch

        return DeferredUpdate(build)

    def prepare_batch(self, dry_run: DryRun, changes: list[Change], identifier: str) -> updates.Batch:
        """Make the changes in a dry run; see :func:`clussvc.admin.many.prepare`. Raises Refused."""
        batch = prepare(self.access, changes, identifier, self.change_method, dry_run)
        self.risks += dry_run.risks
        return raise_if_refused(batch)

    def catch_up(self) -> None:
        """Wait until this node has applied every change that any node has acknowledged so far."""
        raise_if_refused(self.access.execute(updates.Batch(updates=())))

    def answer(self, refusal: Report | None) -> Plain:
        """Build the answer to a change."""
        notes, self.notes = self.notes, []
        if refusal is not None:
            return {"report": refusal.to_plain()}
        if self.in_batch:
            return {"ok": None, "notes": notes, "risks": [risk.to_plain() for risk in self.risks]}
        return {"ok": None, "notes": notes}

    # --- names ----------------------------------------------------------------------------------------------------

    def node(self, name: str | None) -> Node:
        """Return the node with that name, or the local node for None."""
        config = self.config
        nodes = config.nodes
        found = (
            nodes.get(self.access.node_id()) if name is None else resolve_name(name, config.node_named, nodes.values())
        )
        if found is None:
            raise Refused(reports.node_not_found(name or "", (node.name for node in nodes.values())))
        return found

    def group(self, name: str) -> Group:
        """Return the group with that name."""
        found = resolve_name(name, self.config.group_named, self.config.groups.values())
        if found is None:
            raise Refused(self.with_namesake(reports.group_not_found(name), "group", name))
        return found

    def resource(self, name: str) -> Resource:
        """Return the resource with that name."""
        found = resolve_name(name, self.config.resource_named, self.config.resources.values())
        if found is None:
            raise Refused(self.with_namesake(reports.resource_not_found(name), "resource", name))
        return found

    def with_namesake(self, missing: Report, kind: str, name: str) -> Report:
        """Return the report on a missing object, and point to an object of another kind that has that name."""
        config = self.config
        lookups = {"group": config.group_named, "resource": config.resource_named, "node": config.node_named}
        other = next((word for word, named in lookups.items() if word != kind and named(name) is not None), None)
        if other is None:
            return missing
        message = Message(
            "There is no {kind} {name!r}, but there is a {other} with that name; see 'cluster {other} --help'.",
            kind=kind,
            name=name,
            other=other,
        )
        return replace(missing, message=message)

    def network(self, name: str) -> Network:
        """Return the network with that name."""
        found = resolve_name(name, self.config.network_named, self.config.all_networks)
        if found is None:
            raise Refused(reports.network_not_found(name, (network.name for network in self.config.all_networks)))
        return found

    def renaming(self, kind: str, referent: Referent, new_name: str) -> Update:
        """Return the update that renames an object, unless that would break a reference."""
        name = self.new_name(kind, new_name)
        raise_if_refused(rename_refusal(self.access, self.config, kind, referent, name))
        return updates.Rename(kind=kind, id=str(referent.id), name=name)

    def new_name(self, kind: str, name: str) -> str:
        """Validate a new name, and return it in its stored form."""
        return raise_if_refused(new_name(kind, name))

    def type_info(self, name: str) -> TypeDeclaration:
        """Return the resource type with that name or alias."""
        name = resolve_alias(name, self.config.types)
        found = find_type(self.config, name)
        if found is None:
            installed = any(each.name.casefold() == name.casefold() for each in self.access.installed_types())
            raise Refused(reports.type_not_found(name, type_names(self.config), installed=installed))
        return found


class LocalChange:
    """A change that this node makes by itself, because the log accepts none. It must be safe to repeat."""

    def __init__(self, make: Callable[[], None]) -> None:
        self.make = make


class DeferredUpdate:
    """An update that is built once the id of its new object has been derived from the request id."""

    def __init__(self, build: Callable[[str], Update]) -> None:
        self.build = build
