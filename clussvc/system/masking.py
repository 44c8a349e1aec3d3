"""The secrets that this process knows.

The service knows all secrets, and a resource monitor those of its resources. Other processes are not told which values
are secret, and protect every value that they were given.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping
from dataclasses import dataclass
from functools import cached_property
from typing import TYPE_CHECKING, Final

if TYPE_CHECKING:  # Short-lived processes import this module, and rarely cut anything.
    from clussvc.model.monitor_messages import PropertyValue
    from clussvc.model.security.redaction import Redactor


@dataclass(frozen=True)
class Properties:
    """The private properties of a resource."""

    values: Mapping[str, PropertyValue]
    secret_names: Collection[str]
    """The case-folded names of those that are marked or declared secret."""
    object_names: Collection[str] = ()
    """Names that are never masked, because that would reveal a password that equals one of them."""

    @cached_property
    def secrets(self) -> frozenset[str]:
        """The texts to mask."""
        from clussvc.model.security.redaction import texts_of_property
        from clussvc.model.security.secrets import looks_secret

        texts: set[str] = set()
        for name, value in self.values.items():
            is_secret = name.casefold() in self.secret_names or looks_secret(name, value)
            texts.update(texts_of_property(name, value, is_secret=is_secret))
        return frozenset(texts.difference(self.object_names))


class _Knowledge:
    """What this process knows. Redactors are built when they are first needed."""

    def __init__(self) -> None:
        self.source: Callable[[], Redactor] | None = None
        self.properties: dict[str, tuple[Properties, ...]] = {}
        self.version = 0
        self.built: tuple[int, Redactor] | None = None
        self.request: object = None
        self.of_request: tuple[object, Redactor] | None = None


_known: Final = _Knowledge()


def redact_with(source: Callable[[], Redactor] | None) -> None:
    """Take the secrets from this source from now on. None ends that."""
    _known.source = source


def know_properties(resource: str, *properties: Properties) -> None:
    """Replace what is known about a resource. Without ``properties``, forget it. Only one thread may call this."""
    if _known.properties.get(resource, ()) == properties:
        return
    if properties:
        _known.properties[resource] = properties
    else:
        del _known.properties[resource]
    _known.version += 1


def protect_request(request: object) -> None:
    """Treat each text in these nested lists and mappings as a secret where a cut would divide it."""
    _known.request = request


def redactor() -> Redactor:
    """Return the redactor for the secrets that this process knows."""
    if _known.source is not None:
        return _known.source()
    version, built = _known.version, _known.built
    if built is not None and built[0] == version:
        return built[1]
    from clussvc.model.security.redaction import Redactor

    resources = _known.properties.copy().values()
    secrets = frozenset[str]().union(*(properties.secrets for resource in resources for properties in resource))
    previous = Redactor() if built is None else built[1]
    current = previous if previous.values == secrets else previous.with_values(secrets)
    _known.built = version, current
    return current


def redactor_for_cuts() -> Redactor:
    """Return the redactor for the values that a cut must not divide."""
    request, built = _known.request, _known.of_request
    if request is None:
        return redactor()
    if built is None or built[0] is not request:
        from clussvc.model.security.redaction import Redactor, texts_of_any_value

        texts = {text for value in _texts_in(request) for text in texts_of_any_value(value)}
        built = _known.of_request = request, Redactor(texts)
    return built[1]


def _texts_in(request: object) -> Iterator[str]:
    if isinstance(request, str):
        yield request
    elif isinstance(request, Mapping | list | tuple):
        for item in request.values() if isinstance(request, Mapping) else request:
            yield from _texts_in(item)
