"""Node queries whose question and answer are dataclasses. Their field names are the keys on the wire."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from clussvc.admin.access import ClusterAccess
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.api.requests import Plain
from clussvc.model.facts.texts import facts_of, with_facts, with_texts


@dataclass(frozen=True, slots=True)
class NoAnswer:
    """A node did not answer."""

    reason: str


@dataclass(frozen=True)
class NodeTopic[Q, A]:
    """One kind of node query, for both the asking and the answering node."""

    name: str
    question: type[Q]
    answer: type[A]

    def ask(self, access: ClusterAccess, question: Q, nodes: Sequence[str]) -> dict[str, A | NoAnswer]:
        """Query the nodes at once, and return a result for each."""
        if not nodes:
            return {}
        replies = access.inquire({"topic": self.name, **to_json(question)}, nodes)
        return {node: self._parse(replies.get(node)) for node in nodes}

    def reply(self, question: Mapping[str, Any], answer: Callable[[Q], A]) -> Plain:
        """Answer a question that has arrived."""
        result = answer(from_json(self.question, question))
        return with_facts(to_json(result), facts_of(result))

    def _parse(self, reply: Mapping[str, Any] | None) -> A | NoAnswer:
        if reply is None:
            return NoAnswer("it is unknown")
        if "silent" in reply:
            return NoAnswer(reply["silent"])
        plain = with_texts(reply, lambda text, _: str(text))
        return with_facts(from_json(self.answer, plain), facts_of(reply))
