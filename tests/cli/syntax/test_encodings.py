"""A file that is not UTF-8 gets the same message from every command, and changes nothing."""

import ast
from pathlib import Path

import pytest

from clussvc.model.user_input.text import NotUtf8
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]

OTHER_ENCODINGS = {
    "UTF-16": "A=b\r\n".encode("utf-16"),
    "UTF-16 without a mark": "A=b\r\n".encode("utf-16-le"),
    "UTF-32": "A=b\r\n".encode("utf-32"),
    "Windows-1252": "A=ü\r\n".encode("cp1252"),
}
LINES = (
    "resource set APP --secret-file CurrentDirectory=FILE",
    "resource APP /priv /secretfile:CurrentDirectory=FILE",
    "resource add-file APP /etc/app.conf FILE",
    "config apply empty.yaml --var-file FILE",
    "/apply:empty.yaml /varfile:FILE",
    "config backup backup --passphrase-file FILE",
    "config import-from FILE --force",
    "import FILE /yes",
)


@pytest.fixture(autouse=True)
def _application(run, tmp_path):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Application' CommandLine=/bin/app")
    (tmp_path / "empty.yaml").write_text("groups: {}")


def assert_refused(result, file, line=1):
    assert result.exit_code in (1, 2, 13, 87), result.output
    assert str(NotUtf8(file, line)) in result.stderr


@pytest.mark.parametrize("data", OTHER_ENCODINGS.values(), ids=OTHER_ENCODINGS)
def test_another_encoding_is_refused_from_a_file_and_from_standard_input(run, access, tmp_path, data):
    (tmp_path / "saved").write_bytes(data)
    before = access.config()

    for line in LINES:
        assert_refused(run(line.replace("FILE", "saved")), "saved")
        assert_refused(run(line.replace("FILE", "-"), input=data), "Standard input")
    assert before == access.config()


@pytest.mark.parametrize("encoding", ["utf-16-le", "utf-16-be", "utf-32", "cp1252"])
def test_a_document_that_pyyaml_cannot_decode_is_refused(run, tmp_path, encoding):
    data = "groups: {Büro: {}}\r\n".encode(encoding)
    (tmp_path / "saved").write_bytes(data)

    assert_refused(run("config apply saved"), "saved")
    assert_refused(run("/apply:-", input=data), "Standard input")


@pytest.mark.parametrize(
    ("name", "text"),
    [("smb.conf", "[global]\ninclude = /etc/samba/more\n"), ("keepalived.conf", "global_defs {\n}\ninclude more\n")],
)
def test_an_included_file_is_refused_too(run, tmp_path, name, text):
    (tmp_path / name).write_text(text)
    (tmp_path / "more").write_bytes("#\n# Büro\n".encode("cp1252"))

    assert_refused(run(f"import {name}"), "more", line=2)


def test_a_value_loses_its_byte_order_mark_and_line_end_but_a_file_keeps_them(run, access):
    data = "/srv/büro\r\n".encode("utf-8-sig")

    run("resource set APP --secret-file CurrentDirectory=-", input=data)
    run("resource add-file APP /etc/app.conf -", input=data)

    private = access.config().resource_named("APP").private
    assert "/srv/büro" == private["CurrentDirectory"]
    assert private["ConfigFiles"][0].endswith(data.decode())


def test_the_ansible_collection_has_the_same_message():
    module = ast.parse((Path(__file__).parents[3] / "packaging/ansible/plugins/module_utils/machine.py").read_text())
    (message,) = (node.value for node in module.body if ast.unparse(node).startswith("NOT_UTF8 ="))

    assert f"{NotUtf8('a', 2)}." == ast.literal_eval(message).format(file="a", line=2)
