"""What the objects of remote administration share: methods that look something up, or make names one typed update.

An object serves one connection and knows its caller. Every exposed method is made by :func:`query` or :func:`change`,
which name the role it needs, check the types of what arrived, and turn every outcome into a plain mapping
(see :mod:`clussvc.admin.wire`): no exception leaves a servant. A test walks all methods and finds their roles.

A change begins with a request id *made by the client*, so that repeating it after a lost connection is safe:
identifiers of new objects are derived from it, and a request that the cluster has already seen gets its former outcome,
even if the name it was about is gone by now.

The keyword ``reason`` of every change says why it is wanted. It stands in the event history with the caller's name,
from functional level 1 on.

A query answers at once from the configuration that this node has applied, which may be behind. With the keyword
``fresh=True`` it first takes its place in the log, by an update that changes nothing, and answers when that has come
back: then it sees every change that anybody was told of before the question. It costs as much as a change, and is
refused like one where a change would be.
"""

from __future__ import annotations

import functools
import inspect
import logging
import uuid
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any, Final, TypeVar, cast, get_type_hints

import Pyro5.server
import structlog

from clussvc.admin import dto
from clussvc.admin.discretion import discreet, redactor_of_call
from clussvc.admin.dto import Plain
from clussvc.admin.names import meant, new_name
from clussvc.admin.pieces import Transfers
from clussvc.admin.probes import start_refusal
from clussvc.admin.requests import bind_request
from clussvc.admin.roles import Caller, Role, find_role, on_behalf
from clussvc.admin.stored_output import without_printed_secrets
from clussvc.admin.type_check import refusal_of_types
from clussvc.codec import from_plain, to_plain
from clussvc.global_update import update as updates
from clussvc.global_update.apply_certificate import is_revoked
from clussvc.global_update.update import Update
from clussvc.model import reports
from clussvc.model.config import Config, Group, Network, Node, Resource
from clussvc.model.errors import ClusterError
from clussvc.model.expiry import has_expired
from clussvc.model.ids import RequestId
from clussvc.model.log_lines import stamp
from clussvc.model.records import Author
from clussvc.model.redaction import USER_TEXT
from clussvc.model.reports import Report
from clussvc.model.resource_type import TypeDeclaration
from clussvc.model.text import harmless
from clussvc.ports import ClusterAccess
from clussvc.resources.known_types import find_type, type_names

log = logging.getLogger(__name__)

REQUEST_ID_LENGTH_MAX = 64
REASON_LENGTH_MAX = 500
WHO_LENGTH_MAX = 100
EXECUTE_TIMEOUT_MS = 10_000
CLOCKS_AGE_MS, CLOCKS_RECENT_MS = 60_000, 2_000
"""How old the readings of the nodes' clocks may be: in general, and when one of them says that a certificate ended."""
_IDENTIFIERS: Final = uuid.UUID("6f0c8b1e-6a0f-4b0e-9d55-2f1d7a6f3b10")
"""The name space in which identifiers of new objects are derived from request ids."""

_OF_CHANGES: Final = ("change_many", "apply")
"""Changes that are made of others, and never stand among them."""

F = TypeVar("F", bound=Callable[..., Any])


class Refused(Exception):
    """A report on its way to the client."""

    def __init__(self, report: Report) -> None:
        super().__init__(report.message)
        self.report = report


def query(role: Role = Role.READ_ONLY) -> Callable[[F], F]:
    """Expose a method that changes nothing of the replicated configuration."""
    return _exposed(role, changes=False)


def change(role: Role) -> Callable[[F], F]:
    """Expose a method that returns an update; it is executed under the request id that precedes its arguments."""
    return _exposed(role, changes=True)


def _exposed(role: Role, *, changes: bool) -> Callable[[F], F]:
    def decorate(method: F) -> F:
        signature = inspect.signature(method)

        @functools.wraps(method)
        def call(self: Servant, *args: Any, **kwargs: Any) -> Plain:
            if changes and self.among_others:
                return respond(self, *args, **kwargs)
            return _in_pieces(self, functools.partial(respond, self), args, kwargs)

        def respond(self: Servant, /, *args: Any, **kwargs: Any) -> Plain:
            if "behalf" in kwargs:
                caller = on_behalf(self.caller, kwargs.pop("behalf"), self.access.console_sessions().caller_of)
                self = type(self)(self.access, caller, self.kinds)
            answer = attempt(self, *args, **kwargs)
            if "report" in answer or (changes and answer["notes"]):
                by_value = self.caller.role is Role.ADMINISTRATOR
                answer = discreet(answer, self.access.redactor(), (args, kwargs), by_value=by_value)
            if changes and "report" in answer and not self.among_others:
                _note_refusal(self.caller, method.__qualname__, args[1:2], answer["report"])
            return answer

        def attempt(self: Servant, /, *args: Any, **kwargs: Any) -> Plain:
            try:
                self.require(role)
                request, self._only_shows = None, not changes and method.__name__ != "fingerprint"
                if not changes and kwargs.pop("fresh", False) is not False:
                    self.catch_up()
                if changes:
                    self.reason = self.reason_given(kwargs.pop("reason", ""), args)
                    if not args:
                        raise Refused(reports.bad_argument("A change begins with a request id."))
                    request, args = self.request_id(args[0]), args[1:]
                arguments = _checked(signature, method, args, kwargs)
                if request is not None:
                    request = self.bound(request, method.__qualname__.replace("Servant", ""), arguments)
                    if request in self.config.recent:
                        return self.answer(self.config.recent[request])
                result = method(self, **arguments)
                if changes:
                    return self.answer(self.execute(result, request))
                return {"ok": to_plain(result), "notes": dto.notes_of(self.access.view(), self.config)}
            except Refused as refused:
                return {"report": dto.report_of(refused.report)}
            except ClusterError as error:
                return {"report": dto.error_of(error)}
            except Exception:
                # A defect of ours: the whole story goes into the log, the client learns where to look.
                log.exception("admin.defect in %s", method.__qualname__)
                name = method.__qualname__
                message = f"An internal error occurred in {name}; the log of the cluster service has the details."
                return {"report": {"code": "internal-error", "status": 1, "message": message, "severity": "error"}}

        call._role = role  # type: ignore[attr-defined]
        call._changes = changes  # type: ignore[attr-defined]
        return cast(F, Pyro5.server.expose(call))

    return decorate


def _in_pieces(servant: Servant, respond: Callable[..., Plain], args: tuple[Any, ...], kwargs: Plain) -> Plain:
    """Answer a call whose request or answer may be too large for one message; see :mod:`clussvc.admin.pieces`."""
    try:
        if "download" in kwargs:
            return servant.transfers.download(kwargs["download"])
        if "upload" in kwargs:
            servant.require(Role.ADMINISTRATOR)
            return servant.transfers.upload(kwargs["upload"])
        if "uploaded" in kwargs:
            args, kwargs = servant.transfers.uploaded()
    except Refused as refused:
        return {"report": dto.report_of(refused.report)}
    except ClusterError as error:
        return {"report": dto.error_of(error)}
    return servant.transfers.fit(respond(*args, **kwargs))


def _note_refusal(caller: Caller, method: str, about: tuple[Any, ...], report: Plain) -> None:
    """For ``cluster explain /refusals``."""
    what = " ".join([method.replace("Servant", ""), *(repr(each[:100]) for each in about if isinstance(each, str))])
    if structlog.is_configured():
        message = f"{caller.who} asked for {what}: {report['message']}"
        structlog.get_logger().info("admin.refused", message=message, **{USER_TEXT: True})


_hints_of = functools.cache(get_type_hints)


def _checked(
    signature: inspect.Signature, method: Callable[..., Any], args: tuple[Any, ...], kwargs: dict[str, Any]
) -> dict[str, Any]:
    """The arguments by name, each of the type that the method declares."""
    try:
        bound = signature.bind(None, *args, **kwargs)
    except TypeError as problem:
        raise Refused(reports.bad_argument(f"{method.__qualname__}: {problem}.")) from problem
    hints = _hints_of(method)
    checked = {}
    bound.apply_defaults()  # A retry may spell out a default, and is still the same request.
    for name, value in list(bound.arguments.items())[1:]:
        try:
            checked[name] = from_plain(hints[name], value)
        except ClusterError as problem:
            message = f"{method.__qualname__}: argument {name}: {problem.message}"
            raise Refused(reports.bad_argument(message)) from problem
    return checked


def is_shut_out(config: Config, caller: Caller) -> bool:
    """Whether the caller's certificate was revoked, or claims more than was noted of it."""
    noted = (find_role(each.role) for each in config.certificates if each.key == caller.key)
    claims_more = any(role is not None and caller.role is not None and role < caller.role for role in noted)
    return claims_more or is_revoked(config, caller.who, caller.key)


class Servant:
    """What all objects share: the way into the cluster, the caller, and looking names up."""

    def __init__(self, access: ClusterAccess, caller: Caller, kinds: Mapping[str, type[Servant]]) -> None:
        """``kinds``: all objects by the names under which they are registered, for changes of several of them."""
        self.access = access
        self.caller = caller
        self.kinds = kinds
        self.transfers = Transfers()
        self.remarks: list[str] = []
        """What the administrator should know of the change that is being made; they go with its answer."""
        self.reason = ""
        """Why the change that is being made is wanted."""
        self.judged = False
        """The types have been asked about everything in the change."""
        self.among_others = False
        """Its change is one of several, or only supposed."""
        self._only_shows = False
        """The call is a query whose answer must not quote secrets, and not one that needs the exact configuration."""

    @property
    def config(self) -> Config:
        """The configuration as this node has applied it."""
        config = self.access.config()
        return without_printed_secrets(config, self.access.redactor()) if self._only_shows else config

    def require(self, role: Role) -> None:
        """Refuse a caller of a smaller role."""
        if self.caller.key and is_shut_out(self.config, self.caller):
            message = (
                f"This certificate of {self.caller.who} was revoked; 'cluster admincert' on a node makes a new one."
            )
            raise Refused(Report(code="access-denied", status=5, message=message))
        if self.caller.session and self.caller.role is None:
            raise Refused(Report(code="session-ended", status=5, message="Your visit has ended."))
        if self.caller.role is None or self.caller.role < role:
            raise Refused(reports.access_denied(self.caller.who, role.word))
        if self.caller.ends_ms and not self.among_others:
            self._require_unexpired(len(self.config.nodes))

    def _require_unexpired(self, nodes: int) -> None:
        ends_ms = self.caller.ends_ms
        if all(each <= ends_ms for each in self.access.clocks_ms(CLOCKS_AGE_MS)):
            return
        if has_expired(ends_ms, self.access.clocks_ms(CLOCKS_RECENT_MS), nodes):
            message = (
                f"The certificate of {self.caller.who} expired on {stamp(ends_ms)[:10]} according to the clocks of"
                " most nodes. 'cluster admincert' on a node makes a new one."
            )
            raise Refused(Report(code="access-denied", status=5, message=message))

    def require_quorum_if_remote(self, what: str) -> None:
        """Refuse to hand out keys or an identity to another machine unless this node knows every revocation."""
        if self.caller.local:
            return
        refusal = self.access.execute(updates.Batch(updates=()), timeout_ms=EXECUTE_TIMEOUT_MS)
        if refusal is not None:
            message = (
                f"{what} is only given to another machine by a node that has quorum, and"
                f" {self.config.node_name(self.access.node_id())} cannot confirm that now. Ask another node, or give"
                " the command on the node itself."
            )
            raise Refused(replace(refusal, code="no-quorum", message=message))
        self.require(Role.READ_ONLY)
        if self.caller.ends_ms:
            # A wrong clock costs only this request here, so a single known clock decides.
            self._require_unexpired(1)

    def request_id(self, given: object) -> RequestId:
        """A request id of a client, as far as it can be one."""
        if not isinstance(given, str) or not 8 <= len(given) <= REQUEST_ID_LENGTH_MAX or not given.isascii():
            raise Refused(reports.bad_argument("A request id is an ASCII text of 8 to 64 characters."))
        return RequestId(given)

    def bound(self, request: RequestId, method: str, arguments: Mapping[str, Any]) -> RequestId:
        """The id of a change in the Raft log. Refuses an id that was used for a different change."""
        found = request if self.among_others else bind_request(self.config, request, method, arguments)
        if isinstance(found, Report):
            raise Refused(found)
        return found

    def reason_given(self, given: object, arguments: object = ()) -> str:
        """What somebody said with /reason, without known secrets and those among the ``arguments`` of the change."""
        if not isinstance(given, str) or len(given) > REASON_LENGTH_MAX:
            raise Refused(reports.bad_argument(f"A reason is a text of at most {REASON_LENGTH_MAX} characters."))
        if not given:
            return ""
        reason, redactor = harmless(" ".join(given.split())), self.access.redactor()
        reason = redactor_of_call(redactor, arguments).by_value(reason)
        return redactor.redact(reason) if self.caller.role is Role.ADMINISTRATOR else redactor.by_form(reason)

    @property
    def author(self) -> Author:
        """The caller, for the history."""
        place = self.caller.address or self.config.node_name(self.access.node_id())
        return Author(who=self.caller.who[:WHO_LENGTH_MAX], place=place, why=self.reason)

    def execute(self, update: object, request: RequestId | None) -> Report | None:
        """Let the cluster decide."""
        if isinstance(update, Derived):
            assert request is not None
            try:
                update = update.build(str(uuid.uuid5(_IDENTIFIERS, request)))
            except Refused:
                # An earlier attempt of the same request may have come true at this moment, which is why.
                if request not in self.config.recent:
                    raise
                return self.config.recent[request]
        proposed = cast(Update, update)
        refusal = None if self.judged else refusal_of_types(self.access, self.config, proposed, self.remarks)
        if refusal is None and not self.among_others:
            refusal = start_refusal(self.access, proposed, self.remarks)
        if refusal is not None:
            return refusal
        return self.access.execute(proposed, request=request, author=self.author, timeout_ms=EXECUTE_TIMEOUT_MS)

    def change_on(self, access: ClusterAccess, object_: str, method: str) -> Any:
        """A change of any object, bound to that way into the cluster and to this caller; None: there is none."""
        kind = self.kinds.get(object_)
        known = getattr(kind, method, None)
        if kind is None or not getattr(known, "_changes", False) or method in _OF_CHANGES:
            return None
        servant = kind(access, self.caller, self.kinds)
        servant.among_others = True
        return getattr(servant, method)

    def catch_up(self) -> None:
        """Wait until this node has applied everything that was acknowledged before now, here or elsewhere."""
        refusal = self.access.execute(updates.Batch(updates=()), timeout_ms=EXECUTE_TIMEOUT_MS)
        if refusal is not None:
            raise Refused(refusal)

    def answer(self, refusal: Report | None) -> Plain:
        """The outcome of a change."""
        remarks, self.remarks = self.remarks, []
        if refusal is not None:
            return {"report": dto.report_of(refusal)}
        return {"ok": None, "notes": remarks}

    # --- names ----------------------------------------------------------------------------------------------------

    def node(self, name: str | None) -> Node:
        """The node of that name; the one that answers for None."""
        config = self.config
        nodes = config.nodes
        found = nodes.get(self.access.node_id()) if name is None else meant(name, config.node_named, nodes.values())
        if found is None:
            raise Refused(reports.node_not_found(name or "", (node.name for node in nodes.values())))
        return found

    def group(self, name: str) -> Group:
        """The group of that name."""
        found = meant(name, self.config.group_named, self.config.groups.values())
        if found is None:
            raise Refused(reports.group_not_found(name))
        return found

    def resource(self, name: str) -> Resource:
        """The resource of that name."""
        found = meant(name, self.config.resource_named, self.config.resources.values())
        if found is None:
            raise Refused(reports.resource_not_found(name))
        return found

    def network(self, name: str) -> Network:
        """The network of that name."""
        found = meant(name, self.config.network_named, self.config.all_networks)
        if found is None:
            raise Refused(reports.network_not_found(name))
        return found

    def new_name(self, kind: str, name: str) -> str:
        """A name that somebody gives, as it is to be stored."""
        found = new_name(kind, name)
        if isinstance(found, Report):
            raise Refused(found)
        return found

    def type_info(self, name: str) -> TypeDeclaration:
        """The resource type of that name."""
        found = find_type(self.config, name)
        if found is None:
            installed = any(each.name.casefold() == name.casefold() for each in self.access.installed_types())
            raise Refused(reports.type_not_found(name, type_names(self.config), installed=installed))
        return found


class Derived:
    """An update that needs the identifier of a new object, derived from the request id."""

    def __init__(self, build: Callable[[str], Update]) -> None:
        self.build = build
