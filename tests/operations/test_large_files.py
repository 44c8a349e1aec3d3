"""Configuration files at their size limit, with a content that compresses as badly as a CA bundle."""

import base64
import json
import random

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.settings import FILES_BYTES_MAX
from clussvc.model.user_input.config_files import changed_lines, files_in
from clussvc.state.updates import Proposal, SetResourceProperties
from clussvc.system import codec
from tests.operations.harness import run_command
from tests.operations.scenarios.deployment import Releases, web

pytestmark = pytest.mark.suite("exhaustive")


def text(seed, size=FILES_BYTES_MAX):
    return base64.encodebytes(random.Random(seed).randbytes(size)).decode()[:size]


class LimitedLog(Releases):
    """Refuses what does not fit into a log entry, and records the files with which each program starts."""

    def __init__(self):
        self.started_with = []
        super().__init__()

    def execute(self, update, **options):
        codec.encode_proposal(Proposal(request="a request", proposer=self.node_id(), at_ms=0, update=update))
        return super().execute(update, **options)

    def _report(self):
        count, changed = len(self.starts), super()._report()
        if len(self.starts) > count:
            programs = (one for one in self.config().resources.values() if one.name.startswith("App#"))
            self.started_with.append({contents(one.effective_private).get("/a") for one in programs})
        return changed


def contents(values):
    return {file.path: file.content for _, file in files_in(values)}


class Site:
    def __init__(self, directory):
        self.directory, self.access = directory, LimitedLog()

    def run(self, *words, status=0):
        result = run_command(self.directory, *words)
        assert result.exit_code == status, result.output[-2_000:]
        return result.output

    def file(self, content):
        (self.directory / "file").write_text(content)
        return str(self.directory / "file")

    def document(self, line="/v1", more=None, **parameters):
        document = web(line, more, MinHealthyTime=0)
        document["groups"]["WEB"]["Resources"]["App"]["Parameters"] |= parameters
        return self.file(json.dumps(document))

    @property
    def files(self):
        return contents(self.access.config().resource_named("App").private)

    @property
    def group(self):
        return self.access.config().group_named("WEB")


@pytest.fixture
def site(tmp_path):
    made = Site(tmp_path)
    with AdminServer(made.access, tmp_path / "s"):
        made.run("deploy", made.document(ConfigFiles={"/a": text(1)}))
        yield made


def test_files_are_replaced_exported_and_applied(site):
    export = site.run("config", "export")
    site.run("resource", "add-file", "App", "/a", site.file(text(2)))
    assert site.files == {"/a": text(2)}

    site.run("config", "apply", site.file(export), "--force")
    assert site.files == {"/a": text(1)}

    site.run("config", "apply", site.document(ConfigFiles={}, SecretConfigFiles={"/a": text(3)}), "--force")
    assert site.files == {"/a": text(3)}


def test_status_and_show_leave_the_content_out(site):
    shown = site.run("resource", "show", "App")
    assert "ConfigFiles=/a\n" in shown
    assert len(shown + site.run("status", "-o", "json")) < 20_000


def test_one_more_byte_is_refused_at_once(site):
    assert "256 KiB" in site.run("resource", "add-file", "App", "/a", site.file(text(1) + "x"), status=2)
    assert "262145 bytes" in site.run("resource", "add-file", "App", "/b", site.file("x"), "--secret", status=2)
    assert "256 KiB" in site.run("deploy", site.document(ConfigFiles={"/a": text(2), "/b": "x"}), status=2)


def test_a_deployment_pins_reverts_and_rolls_back(site):
    site.run("resource", "add-file", "App", "/a", site.file(text(2)))
    site.access.started_with.clear()
    site.run("deploy", site.document(ConfigFiles={"/a": text(3)}))
    assert site.access.started_with == [{text(2), text(3)}, {text(2), text(3)}, {text(3)}]

    failure = site.run("deploy", site.document("/bad", ConfigFiles={"/a": text(4)}), status=1)
    assert "back on its previous revision" in failure
    assert site.files == {"/a": text(3)} and site.access.started_with[-1] == {text(3)}

    site.run("rollback", "WEB")
    assert site.access.started_with[-1] == {text(2)}
    site.run("rollback", "WEB", "--to", "1")
    assert site.access.started_with[-1] == {text(1)}


def test_revisions_share_a_file_and_drop_it_with_the_last_of_them(site):
    site.run("deploy", site.document(ConfigFiles={"/a": text(2)}))
    for number in range(19):
        assert len(site.group.revision_files) == 2
        site.run("deploy", "App", f"Environment.N={number}")
    assert len(site.group.revisions) == 20
    assert len(codec.encode_value(site.group, max_bytes=1 << 30)) < 1.2 * FILES_BYTES_MAX


def test_the_difference_shows_the_changed_line(site):
    lines = text(1).split("\n")
    lines[3_000] = "memory_limit = 1G"
    document = site.document(ConfigFiles={"/a": "\n".join(lines)})
    for command in (("config", "apply", document, "--dry-run"), ("deploy", document)):
        assert "line 3001: memory_limit = 1G" in site.run(*command)
    assert "line 3001: memory_limit = 1G" in site.run("deploy", "history", "WEB", "--revision", "2")


@pytest.mark.parametrize(("other", "lines"), [("a\nc", "\nline 2: b"), ("b\na\nc", "\nline 1: a"), ("a\nb\nb\nc", "")])
def test_added_moved_and_removed_lines(other, lines):
    assert changed_lines(("/f\na\nb\nc", "/same\nx"), (f"/f\n{other}", "/same\nx")) == (f"/f{lines}",)


def test_a_deployment_that_could_not_be_reverted_is_refused(site):
    def other(content):
        parameters = {"CommandLine": "/other", "ConfigFiles": {"/b": content}}
        return {"Other": {"Type": "Generic Application", "Parameters": parameters}}

    site.run("deploy", site.document(more=other("c" * FILES_BYTES_MAX)))
    site.run("resource", "add-file", "App", "/a", site.file(text(1)))
    small = site.document(more=other("b"), ConfigFiles={"/a": "a"})
    assert "deploy fewer resources" in site.run("deploy", small, "--dry-run", status=2)
    large = site.document(more=other("b" * FILES_BYTES_MAX), ConfigFiles={"/a": "a" * FILES_BYTES_MAX})
    assert "deploy fewer resources" in site.run("deploy", large, status=2)


def test_a_precondition_on_files_still_detects_a_change(site):
    stale = {"ConfigFiles": ("0" * 64,)}
    update = SetResourceProperties(resource=site.access.config().resource_named("App").id, expected_private=stale)
    assert site.access.execute(update).code == "property-changed"
