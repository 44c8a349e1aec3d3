"""Keeps secrets out of the answers to administration calls, and lets lower roles preview changes safely."""

from __future__ import annotations

import secrets
from collections.abc import Iterator, Mapping, Sequence
from typing import Any, Final

from clussvc.admin.dto import Plain
from clussvc.global_update.secret_values import blinded
from clussvc.model.config import Config, FenceDevice
from clussvc.model.config_check import ConfigCheck
from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.model.redaction import Redactor, texts_of_secret
from clussvc.model.secrets import MARKS, embedded_secrets, is_secret_parameter
from clussvc.model.settings import PROPERTY_BYTES_MAX
from clussvc.ports import AgentParameters, ClusterAccess

MESSAGE_LENGTH_MAX: Final = 16_000
"""A refusal may quote an argument of megabytes, and searching that would keep the interpreter from the core."""


def discreet(answer: Plain, known: Redactor, arguments: object, *, by_value: bool) -> Plain:
    """The answer without secrets in its refusal and notes.

    ``by_value``: also compare with the secrets in the cluster and in the call's ``arguments``, which
    is only safe for an administrator.
    """
    own = redactor_of_call(known, arguments if by_value else ())

    def clean(text: str) -> str:
        text = text if len(text) <= MESSAGE_LENGTH_MAX else f"{text[:MESSAGE_LENGTH_MAX]}..."
        return own.redact(known.by_value(text) if by_value else text)

    if "report" in answer:
        return {**answer, "report": {**answer["report"], "message": clean(answer["report"]["message"])}}
    return {**answer, "notes": [clean(each) for each in answer["notes"]]}


def redactor_of_call(known: Redactor, arguments: object) -> Redactor:
    """A redactor for the secrets among the arguments of a call, which the cluster does not know yet."""
    given = [each for each in _assignments(arguments) if len(str(each[1])) <= PROPERTY_BYTES_MAX]
    names = known.names.union(mark.casefold() for name, value in given if name == MARKS for mark in _items(value))
    values = {
        text
        for name, value in given
        if name not in (MARKS, "SecretsLeftOut")
        for text in (
            texts_of_secret(value)
            if name.casefold() in names or is_secret_parameter(name, value)
            else embedded_secrets(value)
        )
    }
    return Redactor(values, names)


def _assignments(arguments: object) -> Iterator[tuple[str, PropertyValue]]:
    """The names and values in the arguments of a call: lists of assignments, documents, and quorum paths."""
    pending = [arguments]
    while pending:
        one = pending.pop()
        if isinstance(one, list | tuple):
            pending += one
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


_HARMLESS: Final = ("view", "node_id", "installed_types", "certificate_ends", "history")


class Unprivileged:
    """The cluster as a lower role may compare files with it and preview changes on it.

    Every secret is replaced by a random value, so a secret in a file always differs, whether it is right or not. No
    checker, script or fence agent is run with the caller's values, because they run as root.
    """

    def __init__(self, access: ClusterAccess) -> None:
        self._access = access
        self._config = blinded(access.config(), secrets.token_hex(16))

    def config(self) -> Config:
        """The configuration without its secrets."""
        return self._config

    def redactor(self) -> Redactor:
        """A redactor that knows no values."""
        return Redactor(names=self._access.redactor().names)

    def value_problems(self, type_name: str, values: Mapping[str, PropertyValue]) -> Sequence[str]:
        """Report nothing: types are only asked for an administrator."""
        return ()

    def check_config(self, check: ConfigCheck, node: str) -> Sequence[str]:
        """Report nothing: the checkers of servers are only run for an administrator."""
        return ()

    def use_fence_device(self, device: FenceDevice, action: str, timeout_ms: int) -> None:
        """Run nothing: agents are only asked for an administrator."""

    def fence_agent(self, agent: str) -> AgentParameters:
        """The metadata of an agent that an administrator has already configured."""
        if all(each.agent != agent for each in self._config.fence_devices.values()):
            raise _needs_administrator(f"The fence agent {agent[:60]!r} is not in use yet, and trying it")
        return self._access.fence_agent(agent)

    def __getattr__(self, name: str) -> Any:
        if name not in _HARMLESS:
            raise _needs_administrator("Previewing this change")
        return getattr(self._access, name)


def _needs_administrator(what: str) -> ClusterError:
    return ClusterError("access-denied", f"{what} needs the role administrator.")
