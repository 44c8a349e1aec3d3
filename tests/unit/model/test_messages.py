"""Messages keep their fields and suggestions, on the way to a client too."""

from __future__ import annotations

import ast
import copy
import json
import re
import shlex
from pathlib import Path

import msgspec
import pytest

from clussvc.admin.redaction import redact_report
from clussvc.model import reports
from clussvc.model.messages import Flag, Message, Suggestion, Syntax, encodable, render, without_outcome
from clussvc.model.reports import Report
from clussvc.model.security.redaction import Redactor
from clussvc.model.security.secrets import MASK
from clussvc.state.refusals import property_changed
from clussvc.system import codec


def received(report):
    return Report.from_plain(json.loads(json.dumps(report.to_plain())))


def test_a_client_renders_suggestions_in_its_syntax_and_leaves_names_alone():
    name = "cluster /force {x} is not a text"
    advice = Message("run {command}, or use {option}", command=Suggestion("group stop", "My Web"), option=Flag("force"))
    report = received(Report.of("busy", 1, "Group {group!r}: {advice}.", group=name, advice=advice))

    assert report.message == f"Group {name!r}: run cluster group stop 'My Web', or use --force."
    assert render(report, Syntax.CLUSTER_EXE) == f"Group {name!r}: run cluster group 'My Web' /offline, or use /force."
    assert report.fields["group"] == name
    assert report.fields["command"]["arguments"] == ["My Web"]


@pytest.mark.parametrize("name", ["it's", "a b", "$HOME", "{0}", "WEB#1"])
def test_suggestions_survive_a_shell(name):
    suggestion = Suggestion("group move", name, "N1")

    assert shlex.split(str(suggestion)) == ["cluster", "group", "move", name, "N1"]
    assert shlex.split(suggestion.spelled(Syntax.CLUSTER_EXE)) == ["cluster", "group", name, "/moveto:N1"]


def test_a_name_that_looks_like_an_option_follows_two_dashes():
    assert str(Suggestion("node confirm-down", "-n")) == "cluster node confirm-down --force -- -n"


def test_a_command_of_a_later_release_is_shown_as_sent():
    part = {"command": "group dance", "arguments": ["A"], "text": "cluster group dance A"}
    report = Report.from_plain(
        {"code": "x", "status": 1, "message": "Run cluster group dance A", "parts": ["Run ", part]}
    )

    assert render(report, Syntax.CLUSTER_EXE) == report.message == "Run cluster group dance A"


def test_plain_text_is_a_message_without_fields():
    report = received(Report(code="x", status=1, message="Braces {stay}."))

    assert (report.message, report.fields) == ("Braces {stay}.", {})
    assert reports.bad_argument("Braces {stay}.").message == "Braces {stay}."


def test_a_message_is_encoded_as_text_and_can_be_copied():
    message = reports.limit_reached("groups", 5).message

    assert type(codec.to_plain([message])[0]) is str
    assert copy.deepcopy(message).fields == {"limit": 5, "what": "groups"}


def test_the_outcome_can_be_left_out():
    assert without_outcome(reports.bad_property("x", "P", "wrong").message) == "Property P of x: wrong."


def test_the_outcome_is_still_known_after_a_transfer():
    received = reports.Report.from_plain(reports.bad_property("x", "P", "wrong").to_plain())

    assert without_outcome(received.message) == "Property P of x: wrong."


@pytest.mark.parametrize(
    ("report", "secret"),
    [
        (reports.bad_property("resource 'R'", "Pin", Message("it is {value}", value=47114711)), "47114711"),
        (reports.bad_argument("Bad {url!r}; use {option}", url="s3://u:pa\\ss1@h", option=Flag("force")), "ss1"),
        (reports.group_not_found("known-secret"), "known-secret"),
    ],
)
def test_fields_hide_what_the_message_hides(report, secret):
    redacted = redact_report(report.to_plain(), Redactor(["known-secret", "47114711"]).redact)

    assert secret in json.dumps(report.fields)
    assert secret not in json.dumps(redacted)
    assert MASK in json.dumps(redacted["fields"])


def test_fields_that_are_no_secret_stay():
    report = property_changed("group 'SQL'", "Password", "'hunter1'", "'hunter2'")

    assert redact_report(report.to_plain(), Redactor().redact)["fields"]["name"] == "Password"


def test_every_encoder_accepts_messages():
    """A message may be wherever a text is, and one that reached the pipe to a monitor ended the service."""
    sources = (path.read_text() for path in Path(__file__).parents[3].glob("clus*/**/*.py"))
    trees = (ast.parse(source) for source in sources if "msgspec" in source)
    calls = [node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call)]
    encoders = [
        ast.unparse(call)
        for call in calls
        if re.fullmatch(r"msgspec\.(\w+\.(encode|Encoder)|to_builtins)", ast.unparse(call.func))
    ]

    assert len(encoders) > 10
    assert [] == [call for call in encoders if "enc_hook=encodable" not in call]
    assert msgspec.json.encode([Message("{a}!", a="b")], enc_hook=encodable) == b'["b!"]'
