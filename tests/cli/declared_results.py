"""Validation of answers against the declared result types."""

import json

import msgspec

from clussvc import api
from clussvc.admin.client import ClusterClient
from clussvc.api.support.signatures import type_hints


def validate(declaration, answer):
    """Fail if the answer has a missing key, an unknown key or a value of another type."""
    try:
        typed = msgspec.convert(answer, type_hints(declaration)["return"], strict=True)
    except msgspec.ValidationError as problem:
        raise AssertionError(f"{declaration.name}: {problem}") from None
    # The conversion drops unknown keys.
    assert json.loads(msgspec.json.encode(typed)) == answer, declaration.name


def record_answers(monkeypatch):
    """Return a list to which every query of a client adds its declaration and a copy of its answer."""
    answers, call = [], ClusterClient.call

    def recording(self, object_, method, *args, **kwargs):
        answer = call(self, object_, method, *args, **kwargs)
        answers.append((api.find(object_, method), json.loads(json.dumps(answer))))
        return answer

    monkeypatch.setattr(ClusterClient, "call", recording)
    return answers
