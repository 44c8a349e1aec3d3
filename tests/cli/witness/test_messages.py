"""What the commands report about a witness with a URL: its state, and the remedy for each mistake."""

from dataclasses import replace

import pytest

from clussvc.model.facts.nodes.devices import CredentialRejected
from clussvc.state.apply.quorum.access import report_quorum_access
from clussvc.state.updates import ReportQuorumAccess
from cluster_cli.commands.nodes.quorum import _witness_state
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]

REJECTED = CredentialRejected(server="third:3346", response="HTTP 401", action="read")
SET = "quorum set-witness witness://third --credential-file payroll"


@pytest.fixture(autouse=True)
def _credentials(tmp_path):
    for file, name, digit in (("payroll", "payroll", "1"), ("renewed", "payroll", "2"), ("other", "other", "3")):
        (tmp_path / file).write_text(f"witness1:{name}:{digit * 64}:{'f' * 64}\n")


@pytest.mark.parametrize(
    ("line", "remedy"),
    [
        ("quorum set-witness witness://third", "Add --credential-file FILE."),
        ("/quorum /witness:witness://third", "Add /secretfile:credential=FILE."),
        ("quorum set-witness-credential payroll", "cluster quorum set-witness URL --credential-file FILE"),
        ("quorum set-witness third --credential-file payroll", "write witness://HOST"),
        ("quorum set-witness witness://third --credential-file hunter2", "Check its path"),
    ],
)
def test_a_refusal_names_a_remedy_in_the_same_syntax(run, line, remedy):
    done = run(line)

    assert done.exit_code and remedy in done.output and "hunter2" not in done.output, done.output


def test_the_credential_of_another_cluster_is_refused_even_with_force(run, access):
    run(SET)

    refused = run("quorum set-witness-credential other --force")

    assert "for the cluster 'other'" in refused.stderr and "witness renew payroll" in refused.stderr
    assert ":payroll:" in access.config().witness_credential


def test_a_rejected_credential_is_reported_until_it_is_replaced(run, access, monkeypatch):
    assert "passed on the running nodes" in run(SET).stdout
    stored = access.config

    def config():
        nodes = {key: replace(each, quorum_trouble=REJECTED) for key, each in stored().nodes.items()}
        return replace(stored(), nodes=nodes)

    monkeypatch.setattr(access, "config", config)
    assert REJECTED in run("quorum show").stdout
    assert "cluster quorum set-witness-credential FILE" in run("status --full").stdout

    replaced = run("quorum set-witness-credential renewed")
    assert "passed on the running nodes" in replaced.stdout and "rejects" not in replaced.output
    assert "passed" not in run("quorum set-witness-credential payroll --force").stdout


@pytest.mark.parametrize(
    ("problems", "is_open", "state"),
    [
        (["", "", REJECTED], True, "breaks a tie"),
        (["", None, ""], False, "waits for all voters"),
        (["", REJECTED, ""], True, "at risk: B cannot use it"),
        ([REJECTED, REJECTED, ""], True, "cannot break a tie"),
        ([REJECTED, None, ""], True, "cannot break a tie"),
    ],
)
def test_the_state_depends_on_the_access_of_the_voters(problems, is_open, state):
    data = {"voters": ["A", "B"], "witness_open": is_open, "seen_by": dict(zip("ABC", problems, strict=True))}

    assert _witness_state(data).startswith(state)


def test_the_loss_and_the_return_of_the_witness_have_event_ids(run, access):
    run(SET)

    lost = report_quorum_access(access.config(), ReportQuorumAccess(node=2, trouble=REJECTED))
    back = report_quorum_access(lost.config, ReportQuorumAccess(node=2, trouble=""))

    assert [1562, 1561] == [each.event_id for each in (*lost.records, *back.records)]


def test_removing_the_witness_of_an_even_number_of_voters_needs_force(run, access, monkeypatch):
    run(SET)
    stored = access.config

    def config():
        return replace(stored(), nodes={key: replace(each, voter=key != 3) for key, each in stored().nodes.items()})

    monkeypatch.setattr(access, "config", config)

    assert 7 == run("quorum unset-witness").exit_code
    assert stored().witness.configured
    assert 0 == run("quorum unset-witness --force").exit_code
    assert not stored().witness.configured
