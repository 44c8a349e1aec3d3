"""YAML files as the body of a request."""

import json

import pytest

from clussvc.model.user_input.text import NotUtf8
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.inputs import documents
from tests.cli.http_api.support import served_api

FILE = """\
x-user: &user nobody
groups:
  SHOP:
    Resources:
      App:
        Type: Generic Application
        Parameters:
          CommandLine: /srv/${RELEASE}/run
          User: *user
"""
WITH_SOURCE = FILE + "          ConfigFiles: {/etc/a: {source: %s}}\n"
YAML = {"Content-Type": "application/yaml"}
FORM = {"Content-Type": "multipart/form-data; boundary=cut"}


@pytest.fixture(scope="module")
def server():
    with served_api() as running:
        yield running


def form(files, **fields):
    parts = [(f'name="{name}"; filename="shop.yaml"', text) for name, text in files.items()]
    parts += [(f'name="{name}"', text) for name, text in fields.items()]
    body = "".join(f"--cut\r\nContent-Disposition: form-data; {head}\r\n\r\n{text}\r\n" for head, text in parts)
    return f"{body}--cut--\r\n".encode(errors="surrogateescape")


def test_a_read_only_token_previews_a_file_but_cannot_deploy_it(server):
    client = server.with_token("read-only")

    assert "/srv/1,2/run" in str(client.post("deployment/apply?var=RELEASE=1,2&dry_run=1", FILE.encode(), YAML).body)
    assert client.post("deployment/apply?var=RELEASE=1", FILE.encode(), YAML).error == (403, "access-denied")


def test_a_form_brings_variables_and_sources(server):
    body = form({"document": WITH_SOURCE % "./conf/a", "conf/a": "port 80"}, var="RELEASE=7", dry_run="true")

    values = json.dumps(server.with_token().post("deployment/apply", body, FORM).body["result"]["details"]["values"])

    assert "port 80" in values
    assert "/srv/7/run" in values
    assert server.with_certificate().post("deployment/apply", body, FORM).error == (403, "cross-site-request")


@pytest.mark.parametrize(
    ("body", "problem"),
    [
        (form({"document": WITH_SOURCE % __file__}), "was not sent"),
        (form({"document": FILE}, var="PATH"), "var=NAME=VALUE"),
        (form({"document": FILE}, dry_run=""), "true or false"),
        (form({"document": FILE}, dryrun="true"), "dryrun"),
        (form({"document": FILE.replace("User", "Usr")}, var="RELEASE=1"), "shop.yaml, line 9"),
        (form({"document": "groups: {__class__: a}"}), "__class__"),
        (form({"document": "\udcff"}), "not UTF-8"),
        (form({"file": FILE}), "document=@FILE"),
        (form({"document": FILE})[:-12], "not a valid form"),
    ],
    ids=lambda value: value if isinstance(value, str) else "",
)
def test_a_wrong_form_starts_nothing(server, body, problem):
    reply = server.with_token().post("deployment/apply", body, FORM)

    assert reply.status == 400
    assert problem in reply.body["message"]
    assert not server.access.config().operations


@pytest.mark.parametrize("encoding", ["utf-8-sig", "utf-16", "utf-16-le", "cp1252"])
def test_an_upload_is_decoded_like_the_file_of_a_command(server, tmp_path, encoding):
    data = FILE.replace("${RELEASE}", "büro").replace("\n", "\r\n").encode(encoding)
    (tmp_path / "shop.yaml").write_bytes(data)
    body = form({"document": data.decode(errors="surrogateescape")}, dry_run="true")

    reply = server.with_token().post("deployment/apply", body, FORM)

    if encoding in ("utf-8-sig", "utf-16"):
        assert "/srv/büro/run" in str(reply.body)
        assert "/srv/büro/run" in str(documents.from_file(str(tmp_path / "shop.yaml")).content)
    else:
        with pytest.raises(CommandFailed) as failed:
            documents.from_file(str(tmp_path / "shop.yaml"))
        assert (400, failed.value.report.message) == (reply.status, f"{tmp_path}/{reply.body['message']}")


def test_a_source_in_utf_16_without_a_mark_is_refused(server):
    body = form({"document": WITH_SOURCE % "a", "a": "p\0o\0r\0t\0"}, var="RELEASE=7")

    assert str(NotUtf8("a", 1)) in server.with_token().post("deployment/apply", body, FORM).body["message"]
    assert not server.access.config().operations


def test_json_may_have_ignored_sections_and_variables_that_differ_in_case(server):
    def preview(**parameters):
        app = {"Type": "Generic Application", "Parameters": {"CommandLine": "/run", **parameters}}
        document = {"x-anchors": {}, "groups": {"SHOP": {"Resources": {"App": app}}}}
        start = {"request": "deployment/apply", "arguments": {"document": document}}
        return server.with_token().post("operation/preview", {"start": start})

    assert "['http_proxy=a', 'HTTP_PROXY=b']" in str(preview(Environment={"http_proxy": "a", "HTTP_PROXY": "b"}).body)
    assert "appears twice" in preview(commandline="/other").body["message"]
