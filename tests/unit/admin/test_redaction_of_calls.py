"""The answer to a call with very many secrets is masked without an index of them all, which would stall the service."""

from urllib.parse import quote

import pytest

from clussvc.admin.redaction import INDEXED_MAX, redact_answer, redactor_of_call
from clussvc.model.security.redaction import Redactor
from clussvc.model.security.value_search import ValueSearch

FILLERS = [f"filler-{number}" for number in range(2 * INDEXED_MAX)]
LONG = "Head0123456789abcdefghijklmnopqrstuvwxyzTail"


def document(secret):
    values = [*FILLERS, secret]
    return {f"Password{number}": value for number, value in enumerate(values)}


def test_secrets_that_the_answer_does_not_quote_are_not_all_indexed():
    redactor = redactor_of_call(Redactor(), document(LONG), ["Group 'last' is no mapping."])

    assert len(redactor.values) <= INDEXED_MAX


@pytest.mark.parametrize(
    ("secret", "quoted"),
    [("Zq81", "Zq81"), ("Zq-Horse9", "Zq-Horse9"), ("é/ &x91", quote("é/ &x91")), (LONG, LONG[:20]), (LONG, LONG[20:])],
)
def test_the_last_of_many_secrets_is_masked(secret, quoted):
    def redacted(answer):
        return redact_answer(answer, Redactor(), document(secret), by_value=True)

    assert redacted({"report": {"message": f"wrong: {quoted}"}})["report"]["message"] == "wrong: ***"
    assert redacted({"report": {"message": "", "fields": {"a": [quoted]}}})["report"]["fields"] == {"a": ["***"]}
    assert redacted({"notes": [f"unused: {quoted}"]})["notes"] == ["unused: ***"]


def test_an_index_that_was_sorted_in_steps_finds_the_beginning_of_each_secret():
    search = ValueSearch(f"{filler}-end" for filler in FILLERS)

    assert {search.unfinished_from(f"a {filler}-") for filler in FILLERS} == {2}
