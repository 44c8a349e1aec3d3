"""Requests at the size limits, and texts that are hard for regular expressions."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from dataclasses import dataclass
from functools import partial
from typing import Any, Final

from clussvc import api
from clussvc.api.requests import QueryType, plain
from clussvc.api.support.signatures import argument_types
from clussvc.api.support.sizes import POLL, REQUEST
from clussvc.model.properties.common import PROPERTIES
from clussvc.model.properties.settings import SETTINGS
from clussvc.resources.catalogue import built_in_declarations
from clussvc.resources.manifests import PACKAGES
from clussvc.state.object_values import ALTERNATIVES, FILES, POSSIBLE_OWNERS


@dataclass(frozen=True, slots=True)
class Call:
    """A call as ``ClusterClient.call_once`` takes it."""

    object: str
    method: str
    args: list[Any]


def _compare(groups: dict[str, Any]) -> Call:
    return Call("Configuration", "compare", [{"groups": groups}])


def _long_values() -> dict[str, Any]:
    return {f"g{number}": {"Parameters": {"A": "v" * 60_000}} for number in range(1_500)}


def _private(objects: int, name: str, value: str) -> dict[str, Any]:
    def properties(group: int) -> dict[str, str]:
        return {f"{name}{number}": f"{value}{group}-{number}" for number in range(256)}

    return {f"g{group}": {"Parameters": properties(group)} for group in range(objects)}


def _secret_lines() -> dict[str, Any]:
    def lines(group: int) -> str:
        return "\n".join(f"line-{group}-{number}" for number in range(4_000))

    return {f"g{group}": {"Parameters": {"Password": lines(group)}} for group in range(400)}


def _resources() -> dict[str, Any]:
    entry = {"Type": "Generic Application", "Parameters": {"CommandLine": "/bin/sleep infinity"}}
    return {f"g{group}": {"Resources": {f"r{group}-{n}": entry for n in range(4)}} for group in range(1_999)}


def _lists(count: int, items: list[Any]) -> dict[str, Any]:
    return {f"g{number}": {"Parameters": {"A": items}} for number in range(count)}


def _nested(depth: int) -> list[Any]:
    return [_nested(depth - 1)] if depth else []


def _batch(count: int) -> Call:
    return Call("Configuration", "suppose", [[["Group", "create", [f"g{number}"], {}] for number in range(count)]])


LARGEST: Final[dict[str, Callable[[], Call]]] = {
    "long texts, 90 MB": lambda: _compare(_long_values()),
    "long texts, deployment": lambda: Call(
        "Operation", "preview", [["Deployment", "apply", [{"groups": _long_values()}], {}]]
    ),
    "long texts, change": lambda: Call("Configuration", "apply", ["a-request-id", {"groups": _long_values()}, ""]),
    "long texts, restore": lambda: Call("Configuration", "compare", [{"groups": _long_values(), "identifiers": {}}]),
    "wide characters": lambda: _compare(_lists(1_500, ["v" * 60_000 + "\N{ROCKET}"])),
    "short list items": lambda: _compare(_lists(120, [str(number) for number in range(10_000)])),
    "empty lists": lambda: _compare(_lists(REQUEST.containers // 50_000, [[]] * 49_990)),
    "deep nesting": lambda: _compare(_lists(4, [_nested(50)] * 1_300)),
    "private properties": lambda: _compare(_private(REQUEST.keys // 259, "P", "v")),
    "secrets, refused": lambda: _compare(_private(REQUEST.keys // 259, "Password", "secret") | {"last": 1}),
    "secret lines": lambda: _compare(_secret_lines()),
    "secret lines, refused": lambda: _compare(_secret_lines() | {"last": 1}),
    "8,000 resources": lambda: _compare(_resources()),
    "too many groups": lambda: _compare({f"g{number}": {"Priority": 1} for number in range(REQUEST.items)}),
    "long batch": lambda: _batch(REQUEST.items),
    "event filter": lambda: Call("EventStream", "poll", [0, 10, 0, {"names": [*map(str, range(POLL.values - 20))]}]),
    "text to mask": lambda: Call("Insight", "without_secrets", ["password=a://b:c token -p \n" * 140_000]),
    "one message of lists": lambda: _compare(_lists(4, [[]] * 65_000)),
    "one message of keys": lambda: _compare(_private(500, "P", "v")),
    "medium batch": lambda: _batch(500),
    "small batch": lambda: _batch(90),
}
"""The last four fit into one message, so every role can send them."""

UNITS: Final = (
    *("a", "1", " ", "/", "[", "a,", "a.", "a=", "1s", "\\'", "*a", "a\n", "a@", "<", "\u0301\u0316"),
    *("password=", "a://b:", "curl "),
)
"""Each hard text repeats one of these, and ends in a character that makes a match fail late."""


def hard_texts(length: int) -> Iterator[str]:
    """Yield the hard texts of that length in bytes."""
    for unit in UNITS:
        yield "a" + unit * ((length - 8) // len(unit.encode())) + "!\N{SECTION SIGN}"


def text_arguments() -> Iterator[tuple[str, Callable[[str], Call]]]:
    """Yield a way to pass a text for each text argument of the queries and of previewed changes."""
    usual = {str: "Cluster Group", int: 0, bool: False}
    for declared in PACKAGES.declarations():
        types = argument_types(declared)
        required = [name for name in declared.parameters if name not in declared.defaults]
        values = {name: usual.get(types[name], []) for name in required} | plain(declared.defaults)
        is_query = isinstance(declared, QueryType)
        if is_query and declared.nature != "read":
            continue
        for name in (name for name, kind in types.items() if kind in (str, str | None, list[str], list[str] | None)):

            def call(text: str, declared: Any = declared, values: Any = values, name: str = name) -> Call:
                is_list = argument_types(declared)[name] not in (str, str | None)
                given = values | {name: [text] if is_list else text}
                return _previewed(declared, [given[parameter] for parameter in declared.parameters])

            yield f"{declared.name}({name})", call


def _previewed(declared: Any, args: list[Any]) -> Call:
    request = [declared.object, declared.method, args, {}]
    if isinstance(declared, QueryType):
        return Call(declared.object, declared.method, args)
    if isinstance(declared, api.requests.StartType):
        return Call("Operation", "preview", [request])
    return Call("Configuration", "suppose", [[request]])


def properties() -> Iterator[tuple[str, Callable[[str], Call]]]:
    """Yield a way to pass a text for each common property, setting and private property of a built-in type."""
    paths = {
        "cluster": ("cluster",),
        "node": ("nodes", "NODE1"),
        "network": ("networks", "Cluster Network 1"),
        "group": ("groups", "G"),
        "resource": ("groups", "G", "Resources", "R"),
    }
    for kind, path in paths.items():
        start = {"Type": "Generic Service"} if kind == "resource" else {}
        links = {"group": ["PreferredOwners"], "resource": ["Dependencies", ALTERNATIVES, FILES, POSSIBLE_OWNERS]}.get(
            kind, []
        )
        for name in [known.name for known in PROPERTIES[kind]] + links:
            yield f"{kind} {name}", partial(_document, path, start, (name,))
        for name in SETTINGS.get(kind, ()):
            yield f"{kind} {name}", partial(_document, path, start, ("Parameters", name))
    for declared in built_in_declarations():
        for known in (known for known in declared.private if known.kind != "D"):
            start = {"Type": declared.name}
            yield (
                f"{declared.name} {known.name}",
                partial(_document, paths["resource"], start, ("Parameters", known.name)),
            )


def _document(path: tuple[str, ...], start: dict[str, Any], keys: tuple[str, ...], text: str) -> Call:
    return Call("Configuration", "compare", [_below(path, start | _below(keys, text))])


def _below(keys: tuple[str, ...], value: Any) -> Any:
    return {keys[0]: _below(keys[1:], value)} if keys else value
