"""``/passphrasefile`` with ``/backup``, ``/restore`` and ``/recover``."""

from __future__ import annotations

import base64
import gzip
import io
import socket
import sys
import zipfile
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.admin.console_sessions import LINK
from clussvc.admin.roles import Caller, Role
from clussvc.consensus.transport.authority import Authority
from clussvc.model.ids import ClusterId
from clussvc.service.backups.backup import KEYS, Backup, encrypt_backup, pack_backup
from clussvc.service.backups.encryption import age
from clussvc.service.main import main
from cluster_cli.console.api import answer, call_service
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.unit.groups import samples

__all__ = ["cluster"]


@pytest.fixture(autouse=True)
def encrypted(cluster, tmp_path, monkeypatch):
    """Leave the backup b.age and the passphrase file pass in the current directory."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("CLUSSVC_CONFIG", str(tmp_path / "node.toml"))
    monkeypatch.setattr(age, "WORK_FACTOR", 4)

    def backup(passphrase):
        content = cluster.backup().read_bytes()
        return encrypt_backup(content, passphrase) if passphrase else content

    cluster.access.backup = backup
    Path("pass").write_text("öpen sesame\n")
    assert "encrypted backup" in cluster("/backup:b.age /passphrasefile:pass")


@pytest.mark.parametrize(
    "content",
    ["öpen sesame".encode(), "öpen sesame\r\n".encode("utf-8-sig"), "öpen sesame\r\n\r\n".encode()],
    ids=["no line break", "BOM and CRLF", "empty line"],
)
def test_an_encrypted_backup_is_restored(cluster, content):
    assert not zipfile.is_zipfile("b.age") and Path("b.age").stat().st_mode & 0o777 == 0o600
    cluster("res APP /delete")
    Path("pass").write_bytes(content)
    cluster("/restore:b.age /passphrasefile:pass /yes")
    assert cluster.resource("APP")


def test_the_linux_style_and_standard_input(cluster, monkeypatch):
    linux_style(cluster, "config backup c.age --passphrase-file pass")
    cluster("res APP /delete")
    assert "--passphrase-file FILE" in linux_style(cluster, "config restore c.age", status=2)
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(Path("pass").read_bytes())))
    linux_style(cluster, "config restore c.age --passphrase-file -")
    assert cluster.resource("APP")


def test_the_console_downloads_and_uploads_an_encrypted_backup(cluster):
    link = cluster.access.console_sessions().begin(Caller(who="ann", role=Role.ADMINISTRATOR), LINK)
    session = call_service(cluster.socket, "sign_in", "127.0.0.1", link=link.id)["session"]

    def run(command, file):
        values = {"file": {"name": "b.age", **file}, "passphrase-file": {"name": "pass", "text": "ö 1"}}
        return answer(cluster.socket, session, "127.0.0.1", {"commands": [{"command": command, "values": values}]})

    content = base64.b64decode(run("config backup", {})["content"])
    assert age.is_encrypted(content)
    cluster("res APP /delete")
    run("config restore", {"content": base64.b64encode(gzip.compress(content)).decode()})
    assert cluster.resource("APP")


def test_each_failure_to_read_a_backup_has_its_own_message(cluster):
    Path("wrong").write_text("open sesame")
    Path("cut.age").write_bytes(Path("b.age").read_bytes()[:-1])
    for action, status in (("restore", None), ("recover", 1)):
        assert "give its passphrase with" in cluster(f"/{action}:b.age", status=status or 87)
        assert "passphrase is wrong" in cluster(f"/{action}:b.age /passphrasefile:wrong", status=status or 86)
        assert "truncated" in cluster(f"/{action}:cut.age /passphrasefile:pass", status=status or 13)
    assert "needs a backup file" in cluster("/restore:12 /passphrasefile:pass", status=87)


@pytest.mark.parametrize(
    ("content", "message"),
    [(b"\r\n", "empty"), (b"a\nb\n", "several lines"), (b"\xff\x01", "not UTF-8 text"), (b"x" * 5_000, "longer than")],
    ids=["empty", "two lines", "binary", "long"],
)
def test_no_backup_is_written_with_an_unusable_passphrase(cluster, content, message):
    Path("pass").write_bytes(content)
    assert message in cluster("/backup:new.age /passphrasefile:pass", status=87)
    assert not Path("new.age").exists()


def test_mistakes_neither_show_nor_destroy_the_passphrase(cluster):
    assert "sesame" not in cluster("/backup:new.age /passphrasefile:sesame", status=87)
    cluster("/backup:pass /passphrasefile:pass", "/backup:new.age /passphrasefile:", status=87)
    assert Path("pass").read_text() == "öpen sesame\n"
    linux_style(cluster, "config backup new.age --passphrase-file ''", status=2)
    assert not Path("new.age").exists()


def test_a_backup_needs_exactly_one_choice(cluster):
    assert "/unencrypted" in cluster("/backup:new.zip", status=87)
    assert "--unencrypted" in linux_style(cluster, "config backup new.zip", status=2)
    linux_style(cluster, "config backup new.zip --unencrypted --passphrase-file pass", status=2)
    assert not Path("new.zip").exists()


def test_an_unencrypted_backup_is_a_zip_file(cluster):
    assert "not encrypted" in cluster("/backup:plain.age /unencrypted")
    assert zipfile.is_zipfile("plain.age")
    assert "was not used" in cluster("/restore:plain.age /passphrasefile:pass", status=3)


def test_a_cluster_is_recovered_from_an_encrypted_backup(tmp_path, capsys):
    pair = Authority.create(cluster_id="c" * 32, cluster_name="C").pair
    keys = dict.fromkeys(KEYS, b"") | {"ca.pem": pair.certificate, "ca.key": pair.key, "heartbeat.key": bytes(16)}
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        node = replace(samples.node(1), addresses=("127.0.0.1",), port=unused.getsockname()[1])
        config = replace(samples.cluster(node), cluster=ClusterId("c" * 32))
        content = pack_backup(Backup(config=config, index=40, at_ms=0, keys=keys))
        Path("c.age").write_bytes(encrypt_backup(content, "öpen sesame"))
        paths = ["--config", str(tmp_path / "node.toml"), "--data", "data", "--socket", "node.sock"]
        assert main(["recover", "c.age", "--passphrase-file", "pass", *paths]) == 0
    assert "cluster config restore c.age --passphrase-file pass" in capsys.readouterr().out
    assert Path("data/keys/ca.key").read_bytes() == pair.key
