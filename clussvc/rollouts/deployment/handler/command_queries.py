"""The node query that starts, polls and stops a hook or a one-off command."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from clussvc.admin.typed_queries import NodeTopic
from clussvc.model.config import Config
from clussvc.model.programs.hooks import CommandState, Purpose

LEASE_S_MIN: Final = 30


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandOrder:
    """What to start. The node takes the settings and the secrets from its own copy of the configuration."""

    purpose: Purpose
    resource: str
    """The id."""
    argv: tuple[str, ...] = ()
    timeout_s: int | None = None
    reuse: bool = False
    """A preparation that has succeeded on the node is not repeated."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandQuestion:
    """What is the state of this command? With ``start`` it is started first, once for each id."""

    id: str
    start: CommandOrder | None = None
    offset: int = 0
    renew: bool = True
    stop: bool = False


COMMAND: Final = NodeTopic("command", CommandQuestion, CommandState)


def lease_s(config: Config) -> int:
    """Return how long a command runs without a poll. That must outlast a change of the coordinator."""
    return LEASE_S_MIN + 2 * config.timing.silence_ms() // 1_000
