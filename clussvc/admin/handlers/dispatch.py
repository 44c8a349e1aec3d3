"""Passes a request to its handler method: authorization, argument checks, retries and redaction.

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

import copy
import functools
import inspect
import logging
from collections.abc import Callable
from typing import Any, Concatenate, Final, cast

import Pyro5.server
import structlog

from clussvc.admin.checks import deploy_tokens
from clussvc.admin.checks.shifted_arguments import looks_like_first_argument
from clussvc.admin.fencing import Fenced
from clussvc.admin.handlers.base import BadArgument, DeferredUpdate, Handler, LocalChange, Refused, raise_if_refused
from clussvc.admin.redaction import redact_answer
from clussvc.admin.roles import Caller, Role, on_behalf
from clussvc.admin.views import dto
from clussvc.admin.views.requests import describe_request
from clussvc.admin.visibility.callers import access_for, is_limited_caller, visible_answer
from clussvc.admin.visibility.limited import is_limited
from clussvc.admin.wire import MESSAGE_BYTES_MAX
from clussvc.api.requests import ChangeType, Declaration, Plain, QueryType, StartType
from clussvc.api.support.signatures import argument_types
from clussvc.api.support.sizes import check_arguments, check_request, is_long_poll
from clussvc.model.errors import ClusterError
from clussvc.model.ids import RequestId
from clussvc.model.messages import Message
from clussvc.model.reports import Report
from clussvc.model.security.redaction import USER_TEXT
from clussvc.model.win32 import Win32
from clussvc.state.recent_requests import recent_refusal
from clussvc.state.updates import Update
from clussvc.system.codec import from_plain, to_plain

log = logging.getLogger(__name__)

_NOT_FOR_TOKENS: Final = Report(
    code="access-denied",
    status=Win32.ACCESS_DENIED,
    message="An API token cannot obtain other credentials or a backup. Use a certificate, or work on a node.",
)

Exposed = Callable[..., Plain]
"""A method as Pyro5 calls it: with arguments that are not checked yet, and with an answer of the wire format."""


def answers[H: Handler, **P, R](declared: QueryType[P, R]) -> Callable[[Callable[Concatenate[H, P], R]], Exposed]:
    """Expose a method as the handler of a query."""
    return _exposed(declared)


def makes[H: Handler, **P](
    declared: ChangeType[P],
) -> Callable[[Callable[Concatenate[H, P], Update | DeferredUpdate | LocalChange | Fenced]], Exposed]:
    """Expose a method as the handler of a change. The update that it returns is executed with the request id."""
    return _exposed(declared)


def starts(declared: StartType[Any]) -> Callable[[Callable[[Handler, RequestId, Plain], object]], Exposed]:
    """Expose a function as the handler of an operation's start. It gets the request id and the arguments."""
    return _exposed(declared, has_signature=False)


def forwards(declared: Declaration) -> Callable[[Callable[..., Any]], Exposed]:
    """Expose a function that takes the arguments of a query or a change as keywords, and passes them on."""
    return _exposed(declared, has_signature=False)


def _exposed(declared: Declaration, *, has_signature: bool = True) -> Callable[[Callable[..., Any]], Exposed]:
    changes = isinstance(declared, ChangeType | StartType)

    def decorate(method: Callable[..., Any]) -> Exposed:
        signature = (method.__name__, method.__defaults__)
        assert not has_signature or signature == (declared.method, declared.function.__defaults__), declared.name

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
        handler.redacts_output = not changes and method.__name__ != "fingerprint" and not is_limited(handler.access)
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
    except Refused, ClusterError:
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
        attempt = f"{caller.who} tried to {describe_request(method, name)}"
        fields = {"message": f"{attempt}: {report['message']}", "attempt": attempt, "code": report["code"]}
        structlog.get_logger().info("admin.refused", method=method, **fields, **{USER_TEXT: True})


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
    bound.apply_defaults()  # A retry may spell out a default, and is still the same request.
    check_arguments(declared.name, bound.arguments)
    if declared.convert is not None:
        return declared.convert(bound.arguments)
    return converted_arguments(declared, bound.arguments)


def converted_arguments(declared: Declaration, arguments: Plain) -> dict[str, Any]:
    """Convert each argument to the declared type. Raises Refused."""
    hints = argument_types(declared)
    checked = {}
    for name, value in arguments.items():
        try:
            checked[name] = from_plain(hints[name], value)
        except ClusterError as problem:
            message = Message(
                "{name}: argument {other_name}: {message}", name=declared.name, other_name=name, message=problem.message
            )
            raise BadArgument(message) from problem
    return checked
