"""The Pyro5 objects, the Python client and the HTTP routes."""

from __future__ import annotations

import inspect
import itertools
from collections.abc import Callable

from clussvc.admin.client import ClusterClient, connect
from clussvc.api.requests import Declaration, QueryType, StartType
from clussvc.resources.manifests import PACKAGES
from cluster_cli.http_api.errors import STATUSES
from cluster_cli.http_api.routes import Route, routes
from tests.docs.generate.markdown import code, from_docstring, section, table

_CLIENT_METHODS = ("call", "call_once", "change", "change_many", "wait_for", "events", "follow", "close")
"""The methods that stay compatible."""


def _signature(function: Callable[..., object]) -> str:
    stars = {inspect.Parameter.VAR_POSITIONAL: "*", inspect.Parameter.VAR_KEYWORD: "**"}
    arguments = [
        stars.get(parameter.kind, "") + name if parameter.default is parameter.empty else f"[{name}]"
        for name, parameter in inspect.signature(function).parameters.items()
        if name != "self"
    ]
    return f"**`{function.__name__}({', '.join(arguments)})`**"


def _client() -> str:
    functions = (connect, *(getattr(ClusterClient, name) for name in _CLIENT_METHODS))
    return "".join(f"- {_signature(function)}. {from_docstring(function.__doc__)}\n" for function in functions)


def _method_item(declared: Declaration) -> str:
    how = "call" if isinstance(declared, QueryType) else "operation" if isinstance(declared, StartType) else "change"
    description = from_docstring(declared.function.__doc__)
    risks = f" Risks: {', '.join(map(code, declared.risks))}." if declared.risks else ""
    return f"- {_signature(declared.function)} ({how}, {declared.role.word}). {description}{risks}\n"


def _methods() -> str:
    by_object = itertools.groupby(PACKAGES.declarations(), lambda declared: declared.object)
    return "".join(section(name, "".join(map(_method_item, declarations))) for name, declarations in by_object)


def _route_row(route: Route) -> tuple[str, ...]:
    role = route.declaration.role.word + ", no tokens" * (route.declaration.nature == "credential")
    return code(route.name), code(route.declaration.name), "GET, POST" if route.allows_get else "POST", role


PARTS = {
    "client": _client,
    "methods": _methods,
    "routes": lambda: table(("Route", "Request", "HTTP methods", "Role"), map(_route_row, routes().values())),
    "http statuses": lambda: table(("Status", "Meaning"), STATUSES.items()),
}
