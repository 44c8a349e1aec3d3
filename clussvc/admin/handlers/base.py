"""Base class of the API request handlers: authorization, argument checks, retries and name look-up.

A handler serves one connection and knows its caller. Every exposed method names its declaration in
:mod:`clussvc.api` with :func:`answers` or :func:`makes`. These check the declared role and argument types, and turn
every outcome into a plain mapping (see :mod:`clussvc.admin.wire`), so no exception leaves a handler.

The first argument of a change is a request id *made by the client*, which makes a retry after a lost connection safe.
The ids of new objects are derived from it, and a request that the cluster has already seen gets its first outcome, even
if the object that it named no longer exists.

A request with risks (:mod:`clussvc.admin.guard`) is refused unless its keyword ``accept`` names each of them. The steps
of an operation are exempt, because its start was assessed.

Every change accepts the keyword ``reason``. The event history records it with the caller's name.

A query is answered at once from the configuration that this node has applied, which may be stale. With ``fresh=True``
the node first commits an empty update and waits for it, so the query sees every change that was acknowledged before the
call. That costs as much as a change, and is refused whenever a change would be.

A plain query can thus be a stale read. A fresh one is a linearizable read, which goes through the log instead of using
a read index. The permission check compares the caller's role with the one that the method requires.
"""

from __future__ import annotations

import contextlib
import copy
import functools
import inspect
import logging
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, ClassVar, Concatenate, Final, ParamSpec, Self, TypeVar, cast

import Pyro5.server
import structlog

from clussvc import api
from clussvc.admin import guard
from clussvc.admin.access import ClusterAccess
from clussvc.admin.checks import deploy_tokens
from clussvc.admin.checks.change_effects import problem_notes
from clussvc.admin.checks.constraint_changes import feasibility_notes, level_refusal
from clussvc.admin.checks.eviction import eviction_notes
from clussvc.admin.checks.locks import deletion_refusal, deployment_refusal, lock_notes
from clussvc.admin.checks.names import new_name, resolve_name
from clussvc.admin.checks.paths.mount_notes import mount_notes
from clussvc.admin.checks.probes import start_refusal
from clussvc.admin.checks.shifted_arguments import looks_like_first_argument
from clussvc.admin.checks.tasks import parallel_task_refusal, running_task_notes
from clussvc.admin.checks.type_values import type_refusal, with_changed_values
from clussvc.admin.chunking import Transfers
from clussvc.admin.fencing import Fenced
from clussvc.admin.handlers.support.request_ids import bind_request
from clussvc.admin.many import DryRun, prepare, single_claim_refusal
from clussvc.admin.packages.manifest import Manifest
from clussvc.admin.redaction import redact_answer, redactor_of_call
from clussvc.admin.roles import Caller, Role, find_role, on_behalf
from clussvc.admin.views import dto
from clussvc.admin.views.requests import describe_request
from clussvc.admin.views.stored_output import without_printed_secrets
from clussvc.admin.visibility.callers import access_for, is_limited_caller, visible_answer
from clussvc.admin.visibility.limited import is_limited
from clussvc.admin.wire import MESSAGE_BYTES_MAX
from clussvc.api.requests import Change, ChangeType, Declaration, Plain, QueryType, StartType
from clussvc.api.support.risks import ANY_RISK
from clussvc.api.support.signatures import argument_types
from clussvc.api.support.sizes import check_arguments, check_request, is_long_poll
from clussvc.diagnostics.validate.switchovers import switchover_notes
from clussvc.groups.autonomy.notes import autonomy_notes
from clussvc.groups.impact.indirect_stops import indirect_stop_notes
from clussvc.model import reports
from clussvc.model.aliases import resolve_alias
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.messages import Message, Suggestion
from clussvc.model.objects.groups import Group
from clussvc.model.objects.networks import Network
from clussvc.model.objects.nodes import Node
from clussvc.model.objects.resources import Resource
from clussvc.model.records import Author
from clussvc.model.reports import Report
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.security.api_tokens import find_token
from clussvc.model.security.certificate_expiry import has_expired
from clussvc.model.security.redaction import USER_TEXT
from clussvc.model.security.risks import ALL, Risk, RiskKind, risk_refusal
from clussvc.model.service_log.lines import stamp
from clussvc.model.user_input.text import sanitize
from clussvc.model.win32 import Win32
from clussvc.state import updates
from clussvc.state.apply.credentials.certificates import is_revoked
from clussvc.state.expectations import IS_STAYING
from clussvc.state.recent_requests import recent_refusal
from clussvc.state.resources.known_types import find_type, type_names
from clussvc.state.updates import Update
from clussvc.system.codec import from_plain, to_plain
from clussvc.system.syscalls import wall_ms

log = logging.getLogger(__name__)

REQUEST_ID_LENGTH_MAX = 64
REASON_LENGTH_MAX = 500
WHO_LENGTH_MAX = 100
EXECUTE_TIMEOUT_MS = 10_000
CLOCKS_AGE_MS, CLOCKS_RECENT_MS = 60_000, 2_000
"""Maximum age of the readings of the nodes' clocks, which decide whether a certificate has expired.

The shorter age applies once any clock shows the certificate as expired.
"""
_IDENTIFIERS: Final = uuid.UUID("6f0c8b1e-6a0f-4b0e-9d55-2f1d7a6f3b10")
"""The UUID namespace for deriving the ids of new objects from request ids."""

_BATCH_METHODS: Final = ("change_many", "apply", "undo")
"""Methods that consist of other changes, and so cannot be part of a batch."""

_NOT_FOR_TOKENS: Final = Report(
    code="access-denied",
    status=Win32.ACCESS_DENIED,
    message="An API token cannot obtain other credentials or a backup. Use a certificate, or work on a node.",
)

P = ParamSpec("P")
R = TypeVar("R")
H = TypeVar("H", bound="Handler")
Exposed = Callable[..., Plain]
"""A method as Pyro5 calls it: with arguments that are not checked yet, and with an answer of the wire format."""


class Refused(Exception):
    """Raised in a handler to send a report to the client."""

    def __init__(self, report: Report) -> None:
        super().__init__(report.message)
        self.report = report


class BadArgument(Refused):
    """Refuses a request for one of its arguments; see :func:`clussvc.model.reports.bad_argument`."""

    def __init__(self, template: str, /, **fields: object) -> None:
        super().__init__(reports.bad_argument(template, **fields))


def raise_if_refused(result: R | Report) -> R:
    """Return the result of a check or a conversion. Raises Refused if it is a report."""
    if isinstance(result, Report):
        raise Refused(result)
    return result


def answers(declared: QueryType[P, R]) -> Callable[[Callable[Concatenate[H, P], R]], Exposed]:
    """Expose a method as the handler of a query."""
    return _exposed(declared)


def makes(
    declared: ChangeType[P],
) -> Callable[[Callable[Concatenate[H, P], Update | DeferredUpdate | Fenced]], Exposed]:
    """Expose a method as the handler of a change. The update that it returns is executed with the request id."""
    return _exposed(declared)


def starts(declared: StartType[Any]) -> Callable[[Callable[[Handler, RequestId, Plain], object]], Exposed]:
    """Expose a function as the handler of an operation's start. It gets the request id and the arguments."""
    return _exposed(declared)


def _exposed(declared: Declaration) -> Callable[[Callable[..., Any]], Exposed]:
    is_start = isinstance(declared, StartType)
    changes = is_start or isinstance(declared, ChangeType)

    def decorate(method: Callable[..., Any]) -> Exposed:
        signature = (method.__name__, method.__defaults__)
        assert is_start or signature == (declared.method, declared.function.__defaults__), declared.name

        @functools.wraps(method)
        def call(self: Handler, *args: Any, **kwargs: Any) -> Plain | bytearray:
            if self.transfers is None:
                return respond(self, *args, **kwargs)
            return _from_client(self, declared, functools.partial(respond, self), args, kwargs)

        def respond(self: Handler, /, *args: Any, **kwargs: Any) -> Plain:
            if "behalf" in kwargs:
                of_session = self.access.console_sessions().caller_of
                config = self.access.config()
                caller = on_behalf(
                    self.caller, kwargs.pop("behalf"), of_session, config.api_tokens, config.token_groups
                )
                self = self.on_behalf_of(caller)
            if is_limited_caller(self.caller):
                answer = _attempt_limited(self, declared, method, args, dict(kwargs))
            else:
                answer = _attempt(self, declared, method, args, dict(kwargs))
            if "report" in answer or (changes and answer["notes"]):
                by_value = self.caller.role is Role.ADMINISTRATOR
                answer = redact_answer(answer, self.access.redactor(), (args, kwargs), by_value=by_value)
            if changes and "report" in answer and not self.in_batch:
                _log_refusal(self.caller, declared.name, args[1:2], answer["report"])
            return answer

        return cast(Exposed, Pyro5.server.expose(call))

    return decorate


def _attempt_limited(
    handler: Handler, declared: Declaration, method: Callable[..., Any], args: tuple[Any, ...], kwargs: Plain
) -> Plain:
    """Answer a request with only what the caller may see; see :mod:`clussvc.admin.visibility`."""
    limited = copy.copy(handler)
    limited.access = access_for(handler.access, handler.caller, declared)
    answer = _attempt(limited, declared, method, args, kwargs)
    return visible_answer(handler.access, handler.caller, declared, (args, kwargs), answer)


def _attempt(
    handler: Handler, declared: Declaration, method: Callable[..., Any], args: tuple[Any, ...], kwargs: Plain
) -> Plain:
    """Check a request, run its handler method, and return the answer or the refusal."""
    changes = isinstance(declared, ChangeType | StartType)
    try:
        handler.require(Role.READ_ONLY if deploy_tokens.is_granted(handler.caller, declared) else declared.role)
        if declared.nature == "credential" and handler.caller.token:
            raise Refused(_NOT_FOR_TOKENS)
        raise_if_refused(deploy_tokens.request_refusal(handler.caller, declared))
        request = None
        handler._redacts_output = not changes and method.__name__ != "fingerprint" and not is_limited(handler.access)
        if not changes and kwargs.pop("fresh", False) is not False:
            handler.catch_up()
        handler.begin(declared, kwargs.pop("accept", []) if changes or declared.risks else [])
        if changes:
            handler.reason = handler.checked_reason(kwargs.pop("reason", ""), args)
            if not args:
                raise BadArgument("The first argument of a change must be a request id.")
            request, args = handler.request_id(args[0]), args[1:]
            _refuse_forgotten_id(handler, declared, request, args, kwargs)
        arguments = checked_arguments(declared, args, kwargs)
        if request is not None:
            # The id is stored with a digest of these, against which a password could be guessed.
            digested = declared.storable(arguments) if isinstance(declared, StartType) else arguments
            request = handler.bound_request_id(request, declared.name, digested)
            if isinstance(declared, StartType):
                return {"ok": method(handler, request, arguments), "notes": []}
            if request in handler.config.recent:
                return handler.answer(recent_refusal(handler.config, request))
        if is_long_poll(arguments):
            handler.end_turn()
        elif not changes and handler.transfers is not None:
            handler.transfers.admission.take_query_turn(declared.name, handler.caller.role)
        result = handler.invoke(lambda: method(handler, **arguments))
        if changes:
            return handler.answer(handler.execute(result, request))
        return {"ok": to_plain(result), "notes": dto.notes_of(handler.access.view(), handler.config)}
    except Refused as refused:
        return {"report": refused.report.to_plain()}
    except ClusterError as error:
        return {"report": dto.error_of(error)}
    except Exception:
        # A bug. Log the traceback, and tell the client only where to find it.
        log.exception("admin.defect in %s", declared.name)
        message = f"An internal error occurred in {declared.name}; see the service log for details."
        return {"report": Report(code="internal-error", status=Win32.INVALID_FUNCTION, message=message).to_plain()}


def _refuse_forgotten_id(
    handler: Handler, declared: Declaration, request: RequestId, args: tuple[Any, ...], kwargs: Plain
) -> None:
    """Refuse a change that is complete with its request id as the first argument, if the id looks like that."""
    if handler.in_batch or not looks_like_first_argument(handler.config, declared, request, args):
        return
    try:
        checked_arguments(declared, (request, *args), kwargs)
    except (Refused, ClusterError):
        return
    raise BadArgument(
        "{method}: {request!r} looks like the argument {parameter}, but a change takes a request id first. Nothing was"
        " changed; put a unique id such as uuid.uuid4().hex before the arguments.",
        method=declared.name,
        request=request,
        parameter=declared.parameters[0],
    )


def _from_client(
    handler: Handler, declared: Declaration, respond: Callable[..., Plain], args: tuple[Any, ...], kwargs: Plain
) -> Plain | bytearray:
    """Answer a call that came over a connection, within the size limits; see :mod:`clussvc.admin.chunking`."""
    transfers = handler.transfers
    assert transfers is not None
    try:
        if "download" in kwargs:
            return transfers.download(kwargs["download"])
        if "upload" in kwargs:
            _require_uploader(handler)
            return transfers.upload(kwargs["upload"])
        if "uploaded" in kwargs:
            args, kwargs = transfers.uploaded()
        check_request(declared.name, args, kwargs)
        return transfers.fit(respond(*args, **kwargs))
    except Refused as refused:
        return {"report": refused.report.to_plain()}
    except ClusterError as error:
        return {"report": dto.error_of(error)}


def _require_uploader(handler: Handler) -> None:
    if handler.caller.role is not None and handler.caller.role < Role.ADMINISTRATOR:
        template = "A request of more than {limit} MiB needs the role administrator. Split it, or use that role."
        message = Message(template, limit=MESSAGE_BYTES_MAX >> 20)
        raise Refused(Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message))
    handler.require(Role.ADMINISTRATOR)


def _log_refusal(caller: Caller, method: str, about: tuple[Any, ...], report: Plain) -> None:
    """Log a refusal for ``cluster explain /refusals``."""
    if structlog.is_configured():
        name = next((each for each in about if isinstance(each, str)), "")
        message = f"{caller.who} tried to {describe_request(method, name)}: {report['message']}"
        structlog.get_logger().info("admin.refused", method=method, message=message, **{USER_TEXT: True})


_signature_of = functools.cache(inspect.signature)


def checked_arguments(declared: Declaration, args: tuple[Any, ...], kwargs: dict[str, Any]) -> dict[str, Any]:
    """Return the arguments by name, each converted to the declared type. Raises Refused or ClusterError."""
    try:
        bound = _signature_of(declared.function).bind(*args, **kwargs)
    except TypeError as problem:
        unexpected = sorted(kwargs.keys() - _signature_of(declared.function).parameters.keys())
        raise BadArgument(
            "{method}: {problem}.", method=declared.name, problem=problem, unexpected_arguments=unexpected
        ) from problem
    hints = argument_types(declared)
    checked = {}
    bound.apply_defaults()  # A retry may spell out a default, and is still the same request.
    check_arguments(declared.name, bound.arguments)
    for name, value in bound.arguments.items():
        try:
            checked[name] = from_plain(hints[name], value)
        except ClusterError as problem:
            message = Message(
                "{name}: argument {other_name}: {message}", name=declared.name, other_name=name, message=problem.message
            )
            raise BadArgument(message) from problem
    return checked


def is_locked_out(config: Config, caller: Caller) -> bool:
    """Return whether the caller's certificate is revoked, or claims a higher role than the cluster recorded for it."""
    noted = (find_role(each.role) for each in config.certificates if each.key == caller.key)
    claims_more = any(role is not None and caller.role is not None and role < caller.role for role in noted)
    return claims_more or is_revoked(config, caller.who, caller.key)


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
        self._redacts_output = False
        """The current call is a query that gets the configuration with secrets redacted from stored program output."""

    @property
    def config(self) -> Config:
        """The configuration as this node has applied it."""
        config = self.access.config()
        return without_printed_secrets(config, self.access.redactor()) if self._redacts_output else config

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

    def invoke(self, method: Callable[[], R]) -> R:
        """Run the method that handles a query or a change."""
        return method()

    def declaration(self, object_: str, method: str) -> Declaration | None:
        """Return the declaration with these names, and load its package. Raises ClusterError if that is broken."""
        with contextlib.suppress(KeyError):
            self.kinds[object_]
        return api.find(object_, method)

    def require(self, role: Role) -> None:
        """Refuse a caller that has a lower role or whose certificate, token or session is no longer valid."""
        if self.caller.token:
            self._require_valid_token()
        if self.caller.key and is_locked_out(self.config, self.caller):
            message = Message(
                "This certificate of {who} was revoked. Run '{command}' on a node to create a new one.",
                who=self.caller.who,
                command=Suggestion("certificate create"),
            )
            raise Refused(Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message))
        if self.caller.session and self.caller.role is None:
            raise Refused(Report(code="session-ended", status=Win32.ACCESS_DENIED, message="Your session has ended."))
        if self.caller.role is None or self.caller.role < role:
            credential = "token" if self.caller.token else "certificate"
            raise Refused(reports.access_denied(self.caller.who, role.word, credential))
        if self.caller.ends_ms and not self.caller.token and not self.in_batch:
            self._require_unexpired(len(self.config.nodes))

    def require_level(self, level: int) -> None:
        """Refuse a request that needs a higher functional level."""
        if self.config.level < level:
            raise Refused(reports.needs_level(level, self.config.level))

    def _require_valid_token(self) -> None:
        token = find_token(self.access.config().api_tokens, self.caller.token)
        if token is None:
            message = Message("The API token is unknown or was revoked. Ask an administrator for a new one.")
        elif not self.in_batch and self._has_expired(token.expires_ms, nodes=1):
            template = "The API token {token} expired on {date}. Ask an administrator for a new one."
            message = Message(template, token=token.name, date=stamp(token.expires_ms)[:10])
        else:
            return
        address, what = self.caller.address, f"the expired token {token.name}" if token else "an unknown token"
        event = f"A request from {address} with {what} was refused."
        self.access.audit("token_refused", event, Author(place=address), warning=True)
        raise Refused(Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message))

    def _has_expired(self, ends_ms: int, nodes: int) -> bool:
        if all(clock_ms <= ends_ms for clock_ms in self.access.clocks_ms(CLOCKS_AGE_MS)):
            return False
        return has_expired(ends_ms, self.access.clocks_ms(CLOCKS_RECENT_MS), nodes)

    def _require_unexpired(self, nodes: int) -> None:
        ends_ms = self.caller.ends_ms
        if self._has_expired(ends_ms, nodes):
            message = Message(
                "The certificate of {who} expired on {date} according to the clocks of most nodes. Run '{command}' on"
                " a node to create a new one.",
                who=self.caller.who,
                date=stamp(ends_ms)[:10],
                command=Suggestion("certificate create"),
            )
            raise Refused(Report(code="access-denied", status=Win32.ACCESS_DENIED, message=message))

    def require_quorum_if_remote(self, what: str) -> None:
        """Refuse to hand out keys or an identity to another machine unless this node knows every revocation."""
        if self.caller.local:
            return
        refusal = self.access.execute(updates.Batch(updates=()), timeout_ms=EXECUTE_TIMEOUT_MS)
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
            self._require_unexpired(1)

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
            refusal = deletion_refusal(self.config, proposed, self.caller.operation)
            refusal = refusal or deployment_refusal(self.config, proposed, self.caller.operation)
            refusal = refusal or start_refusal(self.access, proposed, self.notes)
            self.notes += feasibility_notes(self.config, proposed, self.access.node_id())
            self.notes += mount_notes(self.config, proposed, self.access.node_id())
            self.notes += lock_notes(self.config, proposed)
            self.notes += eviction_notes(self.config, proposed)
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
        refusal = self.access.execute(proposed, request=request, author=self.author, timeout_ms=EXECUTE_TIMEOUT_MS)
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

    def batch_of(self, changes: list[Change], *, numbered: bool = True) -> DeferredUpdate:
        """Return the update that makes these changes atomically."""

        def build(identifier: str) -> Update:
            dry_run = DryRun(self.access)
            batch = self.prepare_batch(dry_run, changes, identifier, numbered=numbered)
            self.notes += dry_run.notes
            self.types_checked = True
            return batch

        return DeferredUpdate(build)

    def prepare_batch(
        self, dry_run: DryRun, changes: list[Change], identifier: str, *, numbered: bool = False
    ) -> updates.Batch:
        """Make the changes in a dry run; see :func:`clussvc.admin.many.prepare`. Raises Refused."""
        batch = prepare(self.access, changes, identifier, self.change_method, dry_run, numbered=numbered)
        self.risks += dry_run.risks
        return raise_if_refused(batch)

    def catch_up(self) -> None:
        """Wait until this node has applied every change that any node has acknowledged so far."""
        raise_if_refused(self.access.execute(updates.Batch(updates=()), timeout_ms=EXECUTE_TIMEOUT_MS))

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
            raise Refused(self._with_namesake(reports.group_not_found(name), "group", name))
        return found

    def resource(self, name: str) -> Resource:
        """Return the resource with that name."""
        found = resolve_name(name, self.config.resource_named, self.config.resources.values())
        if found is None:
            raise Refused(self._with_namesake(reports.resource_not_found(name), "resource", name))
        return found

    def _with_namesake(self, missing: Report, kind: str, name: str) -> Report:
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
            raise Refused(reports.network_not_found(name))
        return found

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


class DeferredUpdate:
    """An update that is built once the id of its new object has been derived from the request id."""

    def __init__(self, build: Callable[[str], Update]) -> None:
        self.build = build
