"""Choosing a witness with a URL, replacing its credential, and validating its response time."""

import pytest

from clussvc.state.secret_values import texts_to_hide, with_placeholder_secrets
from clussvc.state.updates import SetWitnessCredential
from tests.cli.fake_access import FakeAccess
from tests.cli.test_quorum_checks import handler, validated

URL = "witness://third"


@pytest.fixture
def access():
    made = FakeAccess()
    assert "ok" in handler(made).set_witness_store("request-0", URL, "first-secret")
    return made


def test_a_store_that_one_node_cannot_use_needs_force(access):
    access.replies["NODE2"] = {"trouble": "third:3346 is unreachable"}
    before = access.config()

    assert "NODE2 cannot use this" in handler(access).set_witness_store("request-1", URL, "other")["report"]["message"]
    assert "new credential" in handler(access).set_witness_store("request-2", "", "other")["report"]["message"]
    assert before == access.config()
    assert "NODE2 cannot use" in handler(access).set_witness_store("request-3", URL, "other", True)["notes"][0]


def test_a_new_credential_changes_nothing_else(access):
    before = access.config()

    handler(access).set_witness_store("request-1", "", "second-secret")

    after = access.config()
    assert (before.witness, before.voters_version) == (after.witness, after.voters_version)
    assert "second-secret" == after.witness_credential
    assert access.execute(SetWitnessCredential(token="0" * 16, credential="late")) is not None


def test_the_credential_is_reused_only_for_the_same_url_and_goes_with_the_witness(access):
    assert "needs a credential" in handler(access).set_witness("request-1", "witness://other")["report"]["message"]
    assert "takes no credential" in handler(access).set_witness_store("request-2", "/mnt/w", "x")["report"]["message"]
    assert "ok" in handler(access).set_witness("request-3", URL)
    assert "first-secret" == access.config().witness_credential

    handler(access).set_witness("request-4", "")
    assert "" == access.config().witness_credential


def test_the_credential_is_a_secret(access):
    config = access.config()

    assert "first-secret" in texts_to_hide(config, config)
    assert "x" == with_placeholder_secrets(config, "x").witness_credential
    assert "first-secret" not in repr((config, access.executed, handler(access).quorum()))


@pytest.mark.parametrize(("response_ms", "level"), [(180, "pass"), (181, "warning")])
def test_validation_compares_the_slowest_node_with_the_lease(access, response_ms, level):
    access.replies |= {"NODE1": {"response_ms": 3}, "NODE2": {"response_ms": response_ms}}

    (found,) = (row for row in validated(access, "quorum") if row["code"] == "witness-time")

    assert level == found["level"]
    assert f"takes {response_ms} ms for a decision of NODE2, and the lease of 500 ms leaves 180 ms" in found["text"]
