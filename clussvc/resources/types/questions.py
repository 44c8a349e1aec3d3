"""What a type is asked that concerns no running resource: are these values right, and could this node run it now?

The code of types and scripts may hang or break, so this is asked in a process that can be done without, and never in
that of the service. Nothing here knows of a monitor.
"""

from __future__ import annotations

import threading
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.monitoring import PropertyValue
from clussvc.resources.types.base import ResourceType
from clussvc.resources.types.signatures import VALUES, takes

QUESTION_LIMIT_MS: Final = 10_000
SENTENCES_MAX: Final = 20
SENTENCE_MAX: Final = 1_000

Values = Mapping[str, PropertyValue]


@dataclass(frozen=True, slots=True, kw_only=True)
class Readiness:
    """Whether a node could run a resource now."""

    problems: tuple[str, ...]
    """Why not, in sentences; empty: it could."""
    fingerprint: str
    """Nodes that say different things here would run different services; see :meth:`ResourceType.fingerprint`."""


def ask_check(of_type: type[ResourceType], values: Values, limit_ms: int = QUESTION_LIMIT_MS) -> tuple[str, ...]:
    """What the type says against these complete values, in sentences."""
    if not takes(of_type.check, VALUES):
        return ()  # A method of the type's own.
    return _ask("check", lambda: of_type.check(values), limit_ms)


def ask_ready(of_type: type[ResourceType], values: Values, limit_ms: int = QUESTION_LIMIT_MS) -> Readiness:
    """Whether this node could run a resource with these values, as they are understood on it. Moves nothing."""
    problems = _ask("ready", lambda: of_type.ready(values), limit_ms) if takes(of_type.ready, VALUES) else ()
    found: list[str] = []
    if takes(of_type.fingerprint, VALUES):
        trouble = _ask("fingerprint", lambda: found.append(of_type.fingerprint(values)), limit_ms)
        problems += tuple(each for each in trouble if each not in problems)
    return Readiness(problems=problems, fingerprint=found[0] if found else "")


def sentences(answer: object) -> tuple[str, ...]:
    """The problems in what an entry point has returned; nothing, True and 0 mean that there are none."""
    if answer is None or answer is True or (answer == 0 and answer is not False):
        return ()
    if answer is False:
        return ("it says no, without a reason",)
    told = [answer] if isinstance(answer, str) or not isinstance(answer, Iterable) else list(answer)
    return tuple(str(each)[:SENTENCE_MAX] for each in told[:SENTENCES_MAX] if each)


def _ask(name: str, question: Callable[[], object], limit_ms: int) -> tuple[str, ...]:
    answers: list[tuple[str, ...]] = []

    def work() -> None:
        try:
            answers.append(sentences(question()))
        except ClusterError as error:
            answers.append((error.message,))
        except Exception as error:  # noqa: BLE001 -- whatever it raises is its answer
            answers.append((f"{type(error).__name__}: {error}"[:SENTENCE_MAX],))

    thread = threading.Thread(target=work, name=name, daemon=True)
    thread.start()
    thread.join(limit_ms / 1000)
    return answers[0] if answers else (f"{name} did not answer within {limit_ms / 1000:g} s",)
