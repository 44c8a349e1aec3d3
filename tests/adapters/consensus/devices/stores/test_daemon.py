"""The witness daemon and its commands, with the client that nodes use."""

import errno
import os
import queue
import shutil
import socket
import time
from contextlib import closing
from dataclasses import replace

import pytest

from clussvc.consensus.devices.file_share_witness import WitnessWriter
from clussvc.consensus.devices.stores import preparation
from clussvc.consensus.devices.stores.credentials import parse_credential
from clussvc.consensus.devices.stores.objects import TRIAL_PREFIX
from clussvc.consensus.devices.stores.transport import HttpRequest, Transport
from clussvc.consensus.devices.stores.witness import StoreWitness
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.voting.witness import Witness
from clussvc.model.voting.witness_url import parse_store_url
from clussvc.service.main import main
from clussvc.service.witness_daemon import storage
from clussvc.service.witness_daemon.clients import Clients
from clussvc.service.witness_daemon.server import WitnessServer
from clussvc.service.workers.witness import WitnessManager
from tests.adapters.consensus.devices.stores.test_object_storage import DROP_1, DROP_2, TOKEN, _patient, refusal  # noqa: F401
from tests.ports import free_port


class Daemon:
    def __init__(self, data):
        self.data, self.clients, self.port = data, Clients(data), free_port()
        self.clients.initialise()
        self.credential = self.clients.add("first")
        self._opened = []
        self.start()
        self.witness = Witness(path=f"witness://127.0.0.1:{self.port}", token=TOKEN)

    def start(self):
        self.http = WitnessServer(self.data, socket.create_server(("127.0.0.1", self.port))).http
        self.http.start()

    def prepare(self, credential):
        preparation.prepare_store(self.witness, credential.text, cluster="c", nodes=(), force=True)

    def open(self, credential=None):
        self._opened.append(StoreWitness(self.witness, "c", (credential or self.credential).text))
        return self._opened[-1]

    def status(self, method, target, body=b"", **headers):
        request = self.credential.authorize(HttpRequest(method=method, target=target, headers=headers, body=body), None)
        with closing(Transport(parse_store_url(self.witness.path), self.credential.fingerprint)) as transport:
            return transport.send(request).status

    def close(self):
        for each in self._opened:
            each.close()
        self.http.stop()


@pytest.fixture
def daemon(tmp_path, monkeypatch):
    monkeypatch.setattr(preparation, "RACES", 2)
    monkeypatch.setattr(preparation, "RACES_MIN", 2)
    with closing(Daemon(tmp_path)) as made:
        made.prepare(made.credential)
        yield made


def test_the_first_decision_survives_a_restart(daemon):
    node = daemon.open()
    assert DROP_2 == node.decide(DROP_2)

    daemon.http.stop()
    assert "unreachable" in refusal(node.check)
    assert "start clussvc-witness there" in refusal(daemon.open().check)
    daemon.start()

    assert DROP_2 == node.decide(DROP_1)


def test_a_check_reports_how_long_the_daemon_takes_to_sync_a_decision(daemon, monkeypatch):
    monkeypatch.setattr(storage, "sync_directory", lambda _: time.sleep(0.04))
    config = Config(
        cluster="c", name="C", level=LEVEL_MAX, witness=daemon.witness, witness_credential=daemon.credential.text
    )
    inbox, before = queue.SimpleQueue(), set(daemon.data.rglob(f"{TRIAL_PREFIX}*"))
    manager = WitnessManager("c", WitnessWriter(node=1, boot=1), inbox.put, lambda: config)
    try:
        manager.watch(daemon.witness)
        checked = inbox.get(timeout=30)
    finally:
        manager.stop()

    assert checked.decision_ms >= 40
    assert set(daemon.data.rglob(f"{TRIAL_PREFIX}*")) == before


def test_nothing_is_reported_before_the_file_and_its_directory_are_synced(daemon, monkeypatch):
    synced, fsync, directory = [], os.fsync, daemon.data / "clusters/first" / TOKEN

    def record(file):
        fsync(file)
        synced.append((os.path.isdir(f"/proc/self/fd/{file}"), (directory / "decision-7").exists()))

    monkeypatch.setattr(os, "fsync", record)
    daemon.open().decide(DROP_2)
    assert [(False, False), (True, True)] == synced

    daemon.open().read(7)
    assert [(True, True)] == synced[2:]

    daemon.open().decide(DROP_1)
    assert {(True, True)} == set(synced[3:])


def test_a_failed_sync_decides_nothing(daemon, monkeypatch):
    def fail(file):
        raise OSError(errno.ENOSPC, "No space left on device")

    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", fail)
        assert "cannot store more" in refusal(daemon.open().decide, DROP_2)
        assert "cannot store more" in refusal(daemon.open().check)

    assert daemon.open().read(7) is None


def test_a_credential_reaches_only_its_own_cluster(daemon):
    second = daemon.clients.add("second")
    daemon.open().decide(DROP_2)

    assert "was emptied or is another store" in refusal(daemon.open(second).read, 7)
    assert "rejects the credential" in refusal(daemon.open(replace(second, name="first")).read, 7)
    daemon.prepare(second)
    assert (DROP_1, DROP_2) == (daemon.open(second).decide(DROP_1), daemon.open().read(7))


def test_a_decision_cannot_be_changed_and_requests_are_bounded(daemon):
    daemon.open().decide(DROP_2)
    prefix, condition = f"/clussvc-witness/{TOKEN}", {"if-none-match": "*"}

    assert 403 == daemon.status("PUT", f"{prefix}/decision-7", b"x")
    assert 403 == daemon.status("DELETE", f"{prefix}/decision-7") == daemon.status("DELETE", f"{prefix}/cluster")
    assert 400 == daemon.status("GET", f"{prefix}/../../../server.pem")
    assert 413 == daemon.status("PUT", f"{prefix}/large", **condition, **{"content-length": "5000"})
    assert DROP_2 == daemon.open().read(7)


def test_one_cluster_cannot_use_up_the_disk(daemon, monkeypatch):
    monkeypatch.setattr(storage, "FILES_MAX", 3)
    daemon.open().decide(DROP_2)

    assert "cannot store more" in refusal(daemon.open().decide, replace(DROP_2, version=8))
    assert DROP_2 == daemon.open().decide(DROP_1)


def test_an_emptied_daemon_refuses_the_put_itself(daemon):
    shutil.rmtree(daemon.data / "clusters/first")

    assert "was emptied" in refusal(daemon.open().decide, DROP_1)
    assert [] == list((daemon.data / "clusters").iterdir())


def test_another_daemon_at_the_same_address_is_not_trusted(daemon):
    daemon.http.stop()
    daemon.clients.key_file.unlink()
    daemon.clients.initialise()
    daemon.start()

    assert "does not match the credential" in refusal(daemon.open().decide, DROP_1)


def test_credentials_are_renewed_and_revoked_without_a_restart(daemon, capsys):
    def run(*words):
        code = main(["witness", *words, "--data", str(daemon.data)])
        return code, "".join(capsys.readouterr())

    daemon.open().decide(DROP_2)
    newer = parse_credential(parse_store_url(daemon.witness.path), run("renew", "FIRST")[1].splitlines()[0])
    daemon.open().check()
    assert ["first", "2", "1"] == run("list")[1].splitlines()[1].split()
    assert not [each for each in daemon.data.rglob("*") if each.is_file() and newer.secret in each.read_text()]

    assert "has never been used" in run("retire", "first")[1]
    daemon.open().check()
    daemon.open(newer).check()
    assert run("retire", "first")[0] == 0
    assert "rejects the credential" in refusal(daemon.open().check)
    assert DROP_2 == daemon.open(newer).read(7)

    for words, cause in {
        ("add", "first"): "already has",
        ("add", "../x"): "not a valid",
        ("renew", "x"): "no cred",
    }.items():
        code, output = run(*words)
        assert code == 1 and cause in output

    run("remove", "first")
    assert "rejects the credential" in refusal(daemon.open(newer).check)
    assert DROP_2 == daemon.open(daemon.clients.add("first")).read(7)


def test_only_the_use_of_the_newest_credential_allows_retiring_without_force(daemon, caplog):
    second = daemon.clients.renew("first")
    daemon.open(second).check()
    daemon.clients.renew("first")
    retire = ["witness", "retire", "first", "--data", str(daemon.data)]

    assert (1, 0) == (main(retire), main([*retire, "--force"]))
    assert "rejects the credential" in refusal(daemon.open(second).check)
    assert "its credential is not valid" in caplog.text
    assert ["first"] == daemon.clients.names()
