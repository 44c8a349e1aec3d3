"""Redaction of secrets in API answers, and safe previews of changes for lower roles."""

from __future__ import annotations

import itertools
import secrets
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.api.requests import Plain
from clussvc.api.support.arguments import Assigned
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.fence_devices import FenceDevice
from clussvc.model.resources.config_check import ConfigCheck, Remark
from clussvc.model.security.redaction import Redactor, secrets_quoted_in, texts_of_property
from clussvc.model.security.secrets import MASK, SECRET_PROPERTIES, is_secret_parameter
from clussvc.model.settings import FILE_LIST_BYTES_MAX
from clussvc.state.secret_values import with_placeholder_secrets

if TYPE_CHECKING:
    from clussvc.model.ports.fence_agents import AgentMetadata
from clussvc.state.hooks.calls import Answer, HookCall
from clussvc.state.resources.known_types import type_of

MESSAGE_LENGTH_MAX: Final = 16_000
"""Limit on the length of a message, which is cut before most of it is redacted.

A refusal may quote megabytes of arguments, and searching all of it would hold the GIL and delay the core.
"""
INDEXED_MAX: Final = 5_000
"""Beyond this many secrets of one call, only those that its answer may quote are indexed. A call can have millions."""


def redact_answer(answer: Plain, known: Redactor, arguments: object, *, by_value: bool) -> Plain:
    """Return the answer with secrets removed from its refusal and notes.

    With ``by_value``, the text is also searched for the values of the secrets in the cluster and in the call's
    ``arguments``. That is safe only for an administrator, because a masked text would confirm a guessed secret.
    """
    quoting = answer["report"] if "report" in answer else answer["notes"]
    # The margin covers a secret that begins just before the cut.
    texts = (text[: 2 * MESSAGE_LENGTH_MAX] for text in texts_in(quoting))
    own = redactor_of_call(known, arguments if by_value else (), texts)

    def clean(text: str) -> str:
        if len(text) > MESSAGE_LENGTH_MAX:
            cutter = Redactor(own.values | known.values) if by_value else own
            text = f"{cutter.excerpt(text, 0, MESSAGE_LENGTH_MAX)}..."
        return own.redact(known.by_value(text) if by_value else text)

    if "report" in answer:
        return {**answer, "report": redact_report(answer["report"], clean)}
    return {**answer, "notes": [clean(each) for each in answer["notes"]]}


def redact_report(report: Plain, clean: Callable[[str], str]) -> Plain:
    """Return a report with its message cleaned, and with every value masked that the message no longer shows."""
    message = report["message"]
    cleaned = clean(message)

    def redact(value: Any) -> Any:
        if isinstance(value, dict):
            return {name: redact(item) for name, item in value.items()}
        if isinstance(value, list):
            return [redact(item) for item in value]
        text = str(value)
        own = clean(text)
        spellings = (text, repr(text)[1:-1]) if text and cleaned != message else ()
        if any(cleaned.count(spelling) < message.count(spelling) for spelling in spellings):
            return own if own != text and own in cleaned else MASK
        return value if own == text else own

    redacted = {**report, "message": cleaned, "fields": redact(report.get("fields", {}))}
    if cleaned != message:
        redacted.pop("parts", None)  # A secret may span several parts.
    return redacted


def redactor_of_call(known: Redactor, arguments: object, texts: Iterable[str]) -> Redactor:
    """Return a redactor of these texts for the secrets in a call's arguments, which the cluster has not stored yet."""
    given = [each for each in _assignments(arguments) if sum(map(len, _items(each[1]))) <= FILE_LIST_BYTES_MAX]
    names = known.names.union(
        mark.casefold() for name, value in given if name == SECRET_PROPERTIES for mark in _items(value)
    )
    values = (
        text
        for name, value in given
        if name not in (SECRET_PROPERTIES, "SecretsLeftOut")
        for text in texts_of_property(
            name, value, is_secret=name.casefold() in names or is_secret_parameter(name, value)
        )
    )
    indexed = list(itertools.islice(values, INDEXED_MAX))
    if len(indexed) == INDEXED_MAX:
        indexed += secrets_quoted_in(texts, values)
    return Redactor(indexed, names)


def texts_in(value: object) -> Iterator[str]:
    """Yield every value of nested lists and mappings as a text."""
    if isinstance(value, Mapping | list | tuple):
        for item in value.values() if isinstance(value, Mapping) else value:
            yield from texts_in(item)
    else:
        yield str(value)


def _assignments(arguments: object) -> Iterator[tuple[str, PropertyValue]]:
    """Yield the names and values in a call's arguments: assignments, documents and quorum URLs."""
    pending = [arguments]
    while pending:
        one = pending.pop()
        if isinstance(one, list | tuple):
            pending += one
        elif isinstance(one, Assigned):
            yield from ((one.name, one.text), (one.name, one.parts))
        elif isinstance(one, str) and "://" in one:
            yield from (each.partition("=")[::2] for each in one.partition("?")[2].split("&"))
        elif isinstance(one, dict) and isinstance(one.get("name"), str) and isinstance(one.get("text"), str):
            yield one["name"], one["text"]
            yield one["name"], _items(one.get("parts"))
        elif isinstance(one, dict):
            pending += one.values()
            yield from ((str(name), _items(value)) for name, value in one.items())


def _items(value: object) -> tuple[str, ...]:
    items = value if isinstance(value, list | tuple) else [value]
    return tuple(str(each) for each in items if isinstance(each, str | int))


_ALLOWED_METHODS: Final = (
    "view",
    "node_id",
    "packages",
    "installed_types",
    "type_faults",
    "certificate_ends",
    "history",
    "outages",
)


class UnprivilegedAccess:
    """Restricted cluster access, through which operators and read-only users compare files and preview changes.

    Every stored secret is replaced by a random value. A secret in a file therefore always differs, and a comparison
    cannot confirm a guess. No checker, script or fence agent is run with the caller's values, because they run as root.
    """

    def __init__(self, access: ClusterAccess, config: Config | None = None) -> None:
        """``config`` is for a caller that decides itself which secrets to replace."""
        self._access = access
        self._config = config or with_placeholder_secrets(access.config(), secrets.token_hex(16))

    def config(self) -> Config:
        """Return the configuration without its secrets."""
        return self._config

    def redactor(self) -> Redactor:
        """Return a redactor that knows no secret values."""
        return Redactor(names=self._access.redactor().names)

    def claims(self, questions: Sequence[tuple[str, Mapping[str, PropertyValue]]]) -> Sequence[Sequence[str]]:
        """Report nothing: resource types see values only for an administrator."""
        return [() for _ in questions]

    def value_problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Report nothing: resource types validate values only for an administrator."""
        return ()

    def call_hook(self, config: Config, call: HookCall) -> Sequence[Answer]:
        """Ask only built-in types, whose hooks run nothing. Packages see values only for an administrator."""
        if type_of(config, call.resources[0]).package:
            return [Answer()] * len(call.resources)
        return self._access.call_hook(config, call)

    def check_config(self, check: ConfigCheck, node: str) -> Sequence[str]:
        """Raise no objection: configuration checkers run only for an administrator."""
        return (Remark.PROTECTED.encode(""),)

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """Do nothing: fence agents run only for an administrator."""

    def fence_agent(self, agent: str) -> AgentMetadata:
        """Return the metadata of an agent, provided that an administrator has already configured it."""
        if all(each.agent != agent for each in self._config.fence_devices.values()):
            raise _needs_administrator(f"The fence agent {agent[:60]!r} is not in use yet, and trying it")
        return self._access.fence_agent(agent)

    def __getattr__(self, name: str) -> Any:
        if name not in _ALLOWED_METHODS:
            raise _needs_administrator("Previewing this change")
        return getattr(self._access, name)


def _needs_administrator(what: str) -> ClusterError:
    return ClusterError("access-denied", f"{what} needs the role administrator.")
