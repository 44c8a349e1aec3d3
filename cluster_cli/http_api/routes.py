"""The route of each declared request, and the conversion of its named arguments to those of the service.

A body has the declared arguments, except for two types whose Pyro5 format is awkward to write:

- Property assignments are an object: ``{"Priority": 3000, "AntiAffinityClassNames": ["db", "web"]}``.
- A change in a batch is ``{"request": "group/create", "arguments": {"name": "WEB"}}``. So is an operation to preview.
"""

from __future__ import annotations

import dataclasses
import functools
import inspect
import operator
from collections.abc import Mapping
from types import NoneType, UnionType
from typing import Annotated, Any, Final, NamedTuple, Union, get_args, get_origin, get_type_hints

import msgspec

from clussvc import api
from clussvc.api.requests import Change, ChangeType, Declaration, QueryType, Start, StartType
from clussvc.api.support.arguments import Assigned, assigned
from clussvc.api.support.signatures import type_hints
from clussvc.model.messages import Message
from cluster_cli.http_api.errors import bad_argument
from cluster_cli.lists import split_list

BASE: Final = "/api/v1"
DEPTH_MAX: Final = 32
PROBLEM_LENGTH_MAX: Final = 300

Integer = Annotated[int, msgspec.Meta(ge=-(2**53 - 1), le=2**53 - 1)]
"""The integers that every JSON library represents exactly."""
Properties = Annotated[
    dict[str, str | Integer | bool | list[str]],
    msgspec.Meta(description="Values by property name. A string is read as on the command line, so it may have units."),
]
_OPTIONS: Final = {
    "fresh": (bool, False, "Include every change that was acknowledged before this request. Needs quorum."),
    "reason": (str, "", "Why the change is made. It is recorded in the event history."),
}
"""The type, default and description of the arguments that the service accepts beside the declared ones."""


class BatchItem(msgspec.Struct, forbid_unknown_fields=True):
    """One change: its route below /api/v1, such as group/create, and the body of that route without a reason."""

    request: str
    arguments: dict[str, Any] = {}


class Arguments(NamedTuple):
    """The arguments of a call to the service, without the request id."""

    declared: list[Any]
    options: dict[str, Any]


class Route:
    """One request as the HTTP API serves it."""

    def __init__(self, declaration: Declaration) -> None:
        self.declaration = declaration
        self.name = f"{declaration.function.__module__.rpartition('.')[2]}/{declaration.method}"
        self.path = f"{BASE}/{self.name}"
        self.takes_request_id = not isinstance(declaration, QueryType)
        self.hints = type_hints(declaration)
        self._option = "reason" if self.takes_request_id else "fresh"
        self.title = declaration.object + declaration.method.title().replace("_", "")
        self.body = _struct(f"{self.title}Arguments", self._fields())
        fields = msgspec.structs.fields(self.body)
        self.url_fields = {field.name: field for field in fields if _fits_url(field.type)}
        """The arguments that can be query parameters."""
        required_fit = all(field.name in self.url_fields for field in fields if field.required)
        self.allows_get = declaration.nature == "read" and required_fit

    def _fields(self) -> list[tuple[Any, ...]]:
        fields: list[tuple[Any, ...]] = []
        for name, parameter in inspect.signature(self.declaration.function).parameters.items():
            hint, default = self.hints[name], parameter.default
            if default is parameter.empty:
                default = self._implied_default(name)
            elif dataclasses.is_dataclass(default):
                default = msgspec.field(default_factory=_body_type(hint))
            fields.append((name, _body_type(hint), default))
        if self._option not in self.declaration.parameters:
            kind, default, description = _OPTIONS[self._option]
            fields.append((self._option, Annotated[kind, msgspec.Meta(description=description)], default))
        return fields

    def _implied_default(self, name: str) -> Any:
        """Let a client set properties without resetting any, and the reverse."""
        sets_properties = self.hints.get("assigned") == list[Assigned]
        defaults: dict[str, Any] = {"assigned": {}, "reset": []} if sets_properties else {}
        return defaults.get(name, msgspec.NODEFAULT)

    def from_body(self, body: bytes) -> Arguments:
        """Return the arguments in a JSON body. Raises ApiError."""
        try:
            given = msgspec.json.decode(body or b"{}")
        except (ValueError, RecursionError, msgspec.MsgspecError) as problem:
            raise bad_argument("The body is not valid JSON in UTF-8.") from problem
        _check_structure(given, DEPTH_MAX)
        return self._converted(given, strict=True)

    def from_url(self, parameters: Mapping[str, str | list[str]]) -> Arguments:
        """Return the arguments in query parameters. A list is a repeated parameter. Raises ApiError."""
        given = dict(parameters)
        for name, value in parameters.items():
            field = self.url_fields.get(name)
            if field is not None and isinstance(value, str) and list[str] in _alternatives(field.type):
                given[name] = [value]
        return self._converted(given, strict=False)

    def _converted(self, given: object, *, strict: bool) -> Arguments:
        values = msgspec.to_builtins(converted(given, self.body, self.name, strict=strict))
        declared = [_for_service(self.hints[name], values.pop(name)) for name in self.declaration.parameters]
        return Arguments(declared, {name: value for name, value in values.items() if value})

    def batch_item(self, given: object) -> list[Any]:
        """Return this change in the service's format for batches. Raises ApiError."""
        arguments = self._converted(given, strict=True)
        if arguments.options:
            raise bad_argument(f"{self.name}: give the reason for the whole batch, not for one of its changes.")
        return [self.declaration.object, self.declaration.method, arguments.declared, {}]


@functools.cache
def routes() -> dict[str, Route]:
    """Return the served requests by name, such as ``group/move``."""
    served = (Route(declaration) for declaration in api.declarations() if declaration.nature != "console")
    return {route.name: route for route in served}


def converted(given: object, kind: type[Any], where: str, *, strict: bool) -> Any:
    """Return the value as that type. Raises ApiError, whose message names the argument but not its value."""
    try:
        return msgspec.convert(given, kind, strict=strict)
    except msgspec.ValidationError as problem:
        detail = str(problem)[:PROBLEM_LENGTH_MAX]
        message = Message("{request}: {problem}. See /api/v1/openapi.json.", request=where, problem=detail)
        raise bad_argument(message) from problem


def _check_structure(value: object, depth: int) -> None:
    if depth < 0:
        raise bad_argument(f"The body is nested more than {DEPTH_MAX} levels deep.")
    if isinstance(value, dict):
        if "__class__" in value:  # Pyro5 would create an object from it.
            raise bad_argument("The key __class__ is not allowed.")
        value = list(value.values())
    for item in value if isinstance(value, list) else ():
        _check_structure(item, depth - 1)


def _struct(name: str, fields: list[tuple[Any, ...]]) -> type[msgspec.Struct]:
    return msgspec.defstruct(name, fields, kw_only=True, forbid_unknown_fields=True)


def _alternatives(hint: Any) -> tuple[Any, ...]:
    return get_args(hint) if get_origin(hint) in (Union, UnionType) else (hint,)


@functools.cache
def _body_type(hint: Any) -> Any:
    """Return the type that a body has in place of a declared type."""
    special = {int: Integer, list[Assigned]: Properties, list[Change]: list[BatchItem], Start: BatchItem}
    if hint in special:
        return special[hint]
    if len(_alternatives(hint)) > 1:
        return functools.reduce(operator.or_, map(_body_type, get_args(hint)))
    if isinstance(hint, type) and dataclasses.is_dataclass(hint):
        # msgspec would ignore a misspelled field of a dataclass.
        hints = get_type_hints(hint)
        fields = [(field.name, _body_type(hints[field.name]), _default(field)) for field in dataclasses.fields(hint)]
        return _struct(hint.__name__, [*fields])
    return hint


def _default(field: dataclasses.Field[Any]) -> Any:
    if field.default_factory is not dataclasses.MISSING:
        return msgspec.field(default_factory=field.default_factory)
    return msgspec.NODEFAULT if field.default is dataclasses.MISSING else field.default


def _fits_url(kind: Any) -> bool:
    bare = (get_args(one)[0] if get_origin(one) is Annotated else one for one in _alternatives(kind))
    return all(one in (str, int, float, bool, NoneType, list[str]) for one in bare)


def _for_service(hint: Any, value: Any) -> Any:
    if value is not None and list[Assigned] in _alternatives(hint):
        return [msgspec.to_builtins(_assignment(name, given)) for name, given in value.items()]
    if value is not None and list[Change] in _alternatives(hint):
        return [_change(item, position) for position, item in enumerate(value, start=1)]
    return _start(value) if hint is Start else value


def _assignment(name: str, value: str | int | list[str]) -> Assigned:
    if isinstance(value, str):
        return Assigned(name=name, text=value, parts=split_list(value))
    return assigned(name, int(value) if isinstance(value, bool) else value)


def _start(item: Mapping[str, Any]) -> list[Any]:
    route = routes().get(item["request"])
    if route is None or not isinstance(route.declaration, StartType):
        raise bad_argument("'request' must be the route that starts an operation, such as group/rolling_restart.")
    return route.batch_item(item["arguments"])


def _change(item: Mapping[str, Any], position: int) -> list[Any]:
    route = routes().get(item["request"])
    if route is None or not isinstance(route.declaration, ChangeType):
        raise bad_argument(f"Change {position}: 'request' must be the route of a change, such as group/create.")
    return route.batch_item(item["arguments"])
