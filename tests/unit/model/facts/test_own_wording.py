"""A secret that is an ordinary word is masked in what a fact quotes, and not in the fact's own wording."""

import json
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.facts.resources.causes import WithOutput
from clussvc.model.facts.resources.jobs import error_of, error_state
from clussvc.model.security.redaction import Redactor
from clussvc.resources.types.shares.domain.joining import Administrator, Connection
from clussvc.resources.types.shares.operations.jobs import failure
from clussvc.service.queries.jobs import answer_job


def test_only_the_quoted_text_is_masked():
    fact = WithOutput(error="it failed", output="bad key hunter22")

    masked = Redactor(["Output", "hunter22"]).redact(fact)

    assert masked == WithOutput(error="it failed", output="bad key ***")


def test_a_secret_that_reaches_into_a_field_is_masked():
    fact = WithOutput(error="it failed", output="bad key")

    assert "Output: bad" not in Redactor(["Output: bad"]).redact(fact)


def test_a_text_that_was_not_made_from_the_fields_is_masked_everywhere():
    fact = WithOutput(error="it failed", output="bad key").with_text("it failed with hunter22: bad key")

    assert "hunter22" not in Redactor(["hunter22"]).redact(fact)


def test_a_refused_domain_login_does_not_reveal_a_password_in_its_sentence(tmp_path):
    redactor = Redactor(["wrong"])
    tools = SimpleNamespace(net=lambda *words, **options: SimpleNamespace(status=1, output="LOGON_FAILURE"))
    connection = Connection(tools=tools, member=SimpleNamespace(computer="FS"), controller=SimpleNamespace(name="dc"))
    with pytest.raises(ClusterError) as refused:
        connection.find_account(Administrator(user="ann", password="wrong"))
    path = tmp_path / "database-jobs/1.json"
    path.parent.mkdir()
    path.write_text(json.dumps(error_state(refused.value.code, refused.value.message)))

    reply = answer_job(SimpleNamespace(redactor=lambda: redactor), tmp_path, {"id": "1"})
    state = json.loads(json.dumps(reply))["state"]
    message = failure({"name": "FILES"}, state["code"], error_of(state)).message

    assert redactor.redact(message) == f"FILES: {refused.value.message}."
    assert "wrong" in message
