"""``cluster log show`` with the real handler and the node's real reader, on logs that the tests write."""

import json
import time
from unittest.mock import Mock, patch

import pytest

from clussvc import api
from clussvc.admin.client import connect
from clussvc.admin.handlers import dispatch
from clussvc.admin.handlers.base import BadArgument
from clussvc.admin.server import AdminServer
from clussvc.model.security.redaction import LogMasker, Redactor
from clussvc.model.service_log.lines import stamp
from clussvc.service.queries import service_log
from cluster_cli.commands.diagnosis import logs
from tests.cli.fake_access import FakeAccess
from tests.operations.harness import run_command


class Node(FakeAccess):
    """NODE1 has a log. If ``is_previous_release``, it answers like release 0.5.0."""

    def __init__(self, directory):
        super().__init__()
        self.directory, self.is_previous_release, self.secrets = directory, False, []

    def inquire(self, question, nodes=()):
        if question.get("topic") != "log" or nodes != ["NODE1"]:
            return super().inquire(question, nodes)
        asked = {
            **question,
            "ahead_ms": 0,
            **({"about": [], "text": "", "level": ""} if self.is_previous_release else {}),
        }
        page = {**service_log.answer_log(self.directory / "service.log", Redactor(self.secrets), asked), "ahead_ms": 0}
        if self.is_previous_release:
            del page["cursor"]
        return {"NODE1": page}

    def write(self, *rests):
        head = f"{stamp(time.time_ns() // 1_000_000)}000Z info     a.b"
        lines = [f"{head} {rest} number={number}\n" for number, rest in enumerate(rests)]
        (self.directory / "service.log").write_text("".join(lines))

    def numbers(self, *words):
        result = run_command(self.directory, "--output", "json", "log", "show", *words)
        return [int(line["number"]) for line in json.loads(result.stdout)]


@pytest.fixture
def node(tmp_path, monkeypatch):
    monkeypatch.setattr(service_log, "LOG_CHARS_MAX", 200)
    access = Node(tmp_path)
    with AdminServer(access, tmp_path / "s"):
        for group, resource in (("WEB", "app"), ("Büro 1", "Ø")):
            run_command(tmp_path, "group", "create", group)
            run_command(tmp_path, "resource", "create", resource, "--group", group, "--type", "Generic Application")
        yield access


def refuse_the_name(monkeypatch):
    """Make the answering node refuse the argument that release 0.5.0 lacks."""
    check = dispatch.checked_arguments

    def checked_arguments(declared, args, kwargs):
        if declared is api.insight.log and "name" in kwargs:
            raise BadArgument("unknown argument", unexpected_arguments=["name"])
        return check(declared, args, kwargs)

    monkeypatch.setattr(dispatch, "checked_arguments", checked_arguments)


@pytest.mark.parametrize("previous_release", ["nobody", "the logging node", "both nodes"])
def test_only_the_lines_about_the_object_are_shown_from_all_pages(node, monkeypatch, previous_release):
    node.is_previous_release = previous_release != "nobody"
    if previous_release == "both nodes":
        refuse_the_name(monkeypatch)
    app = node.config().resource_named("app").id
    others = ["group=WEB2", 'message="WEB is online"', 'message="not group=WEB here"', "a=1", "a=2", "a=3"]
    node.write(*(["group=WEB", *others, "resource=app", f"id={app}", 'group="Büro 1"', r'resource="\u00d8"'] * 3))

    assert [start + offset for start in (0, 11, 22) for offset in (0, 7, 8)] == node.numbers("web")
    assert [7, 8, 18, 19, 29, 30] == node.numbers("app")
    assert [9, 10, 20, 21, 31, 32] == node.numbers("Büro 1")
    assert [*range(33)] == node.numbers()
    if previous_release != "both nodes":
        assert [5, 16, 27] == node.numbers("--search", "A=2")
    assert "There is no group or resource 'shop'" in run_command(node.directory, "log", "show", "shop").stderr


def test_other_lines_are_not_masked(node):
    node.write("group=WEB", *["group=MAIL"] * 100)

    with patch.object(LogMasker, "line", autospec=True, side_effect=LogMasker.line) as mask:
        assert [0] == node.numbers("WEB")

    assert 1 == mask.call_count


def test_a_filter_does_not_reveal_whether_a_masked_value_is_the_name(node):
    def pages(secret):
        node.secrets = [secret]
        node.write(*[f"password={secret}", "group=WEB"] * 6)
        with connect(socket_path=str(node.directory / "s")) as client:
            replies = [client.send(api.insight.log("NODE1", 0, 2**53, skip, "WEB")) for skip in range(12)]
        # The times, and with them the id of the file, differ between the two logs.
        return [
            {**reply, "lines": [line[24:] for line in reply["lines"]], "cursor": reply["cursor"].partition(":")[2]}
            for reply in replies
        ]

    assert pages("something-else") == pages(node.config().group_named("WEB").id)


@pytest.mark.parametrize("text", ["is correct-horse-battery", "has correct-horse-battery-staple in it", "--token abc"])
def test_the_findings_of_a_bundle_are_redacted_singly_only_in_a_part_with_a_secret(text):
    redact = Mock(wraps=Redactor(["correct-horse-battery-staple"]).redact)
    texts = ["harmless"] * 10 * logs.PART_FINDINGS + [text]

    shown = [*logs._each_redacted(texts, redact)]

    assert 12 == redact.call_count
    assert [*map(redact, texts)] == shown != texts
