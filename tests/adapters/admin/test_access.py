"""Expired certificates, nodes without quorum, console sessions, the audit trail, and idle connections."""

from __future__ import annotations

import contextlib
import http.client
import json
import shutil
import socket
import ssl
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace

import pytest

from clussvc.admin.client import CommandRefused, certificate_end
from clussvc.model.records import Author
from clussvc.service.pki.issuer import Issuer
from clussvc.service.queries.clocks import NodeClocks
from clussvc.service.runtime import SystemClock
from clussvc.service.workers.audit import BURST_MAX, AuditTrail
from clussvc.state.updates import RotateKeys
from clussvc.system.connection_table import ConnectionTable
from cluster_cli.cluster_exe.execution import execute
from cluster_cli.console.main import Console
from cluster_cli.console.tokens import Grant
from tests.adapters.admin.conftest import write_certificate_directory
from tests.waiting import wait_until

YEAR_MS = 365 * 86_400_000


def set_clocks(place, *years):
    place.access.replies = {f"NODE{at}": {"ahead_ms": each * YEAR_MS} for at, each in enumerate(years, 1)}


def test_a_certificate_expires_by_the_clocks_of_a_majority(place, remote):
    client = remote(place.administrator("administrator"))
    set_clocks(place, 20, 0, 0)
    assert client.call("Upkeep", "backup", unencrypted=True)
    set_clocks(place, -30, 20, 20)
    for object_, method in (("Cluster", "version"), ("Cluster", "renew_certificate")):
        with pytest.raises(CommandRefused, match="expired on"):
            client.call(object_, method)


def test_an_expired_certificate_does_not_renew_itself(place, remote, monkeypatch):
    with monkeypatch.context() as past:
        past.setattr("clussvc.consensus.transport.authority.today", lambda: datetime(2001, 1, 1, tzinfo=UTC))
        directory = place.administrator("operator")
    place.access.renewed = lambda old: {"certificate": place.authority.renew(old.encode()).decode(), "ca": ""}
    with pytest.raises(CommandRefused, match="expired on 2011-01-01"):
        remote(directory).call("Cluster", "status")
    assert certificate_end(directory) == "2011-01-01"


def test_a_node_with_a_slow_clock_issues_a_certificate_that_the_others_accept(place):
    set_clocks(place, 0, 20, 20)
    made = Issuer(place.access, place.authority, None).administrator(name="ann", role="operator")
    directory = write_certificate_directory(place.directory / "new", made["certificate"].encode(), b"", place.authority)
    assert certificate_end(directory) > f"{datetime.now(UTC) + timedelta(days=29 * 365):%Y-%m-%d}"


def test_the_clock_of_an_unreachable_node_is_carried_forward():
    now = SimpleNamespace(boot=0, wall=1_000)
    answers = {"A": {"ahead_ms": 0}, "B": {"ahead_ms": 50}, "C": {"silent": "it is unreachable"}}
    clocks = NodeClocks(lambda: answers, SimpleNamespace(now_ms=lambda: now.boot, wall_ms=lambda: now.wall))
    assert clocks.read("A", "ABC", 5) == [1_000, 1_050]
    answers["B"], now.boot, now.wall = answers["C"], 10, 9_000
    assert clocks.read("A", "ABC", 5) == [9_000, 1_060]


@pytest.mark.parametrize(
    "call",
    [
        ("Upkeep", "backup"),
        ("Cluster", "make_admin_certificate", "newname", "administrator"),
        ("Cluster", "make_join_token", "NODE4", 60),
        ("Cluster", "renew_certificate"),
    ],
)
def test_without_quorum_no_keys_leave_the_machine(place, remote, call):
    client = remote(place.administrator("administrator"))
    place.access.quorum = False
    with pytest.raises(CommandRefused, match="only issued to a remote client by a node that has quorum"):
        client.call(*call)


def test_without_quorum_the_local_socket_gives_keys_and_records_that(place, local):
    place.access.quorum = False
    assert local.call("Upkeep", "backup", unencrypted=True)
    assert local.call("Cluster", "make_admin_certificate", "bob", "operator")
    assert [action for action, *_ in place.access.audited] == ["backup", "certificate"]


def test_the_audit_trail_catches_up_after_a_loss_of_quorum_and_cannot_be_flooded(place):
    access, logged = place.access, []
    trail = AuditTrail(access, SystemClock(), logged.append)

    def recorded(name):
        return [each.record for each in access.history(after=0, limit=1_000) if each.record.name == name]

    access.quorum = False
    trail.record("backup", "A backup was made.", Author(who="ann", place="192.0.2.7"))
    assert ([each.message for each in logged], recorded("audit.backup")) == (["A backup was made (ann)."], [])
    access.quorum = True
    trail.update_config(access.config())
    wait_until(lambda: recorded("audit.backup"))
    assert recorded("audit.backup")[0].author.place == "192.0.2.7"
    for _ in range(BURST_MAX + 5):
        trail.record("sign_in_refused", "It was refused.", Author(), warning=True)
    assert (len(recorded("audit.sign_in_refused")), len(logged)) == (BURST_MAX, 6)


@pytest.fixture
def console(place):
    """The console in this process, on a free port."""
    keys = place.directory / "node-1"
    shutil.copy(keys / "certificate.pem", keys / "node.pem")
    shutil.copy(keys / "key.pem", keys / "node.key")
    settings = {"ConsoleCertificate": "", "ConsolePasswords": "", "host": "127.0.0.1", "port": "0"}
    made = Console({**settings, "keys": str(keys), "socket": place.socket, "cluster": place.authority.cluster_id})

    def console_link(link_id, who):
        return {"link": made.links.issue(Grant(link_id, who))}

    place.access.console_link = console_link
    with contextlib.closing(made):
        yield made


def post(console, path, body, session="", certificate=None):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if certificate:
        context.load_cert_chain(certificate / "certificate.pem", certificate / "key.pem")
    headers = {"Origin": f"https://127.0.0.1:{console.port}", "Authorization": f"Bearer {session}"}
    with contextlib.closing(http.client.HTTPSConnection("127.0.0.1", console.port, timeout=4, context=context)) as to:
        to.request("POST", path, json.dumps(body), headers)
        return json.load(to.getresponse())


def sign_in(console, client):
    return post(console, "/enter", {"ticket": client.call("Insight", "console_link")["link"]})["ok"]


def works(console, session):
    return "ok" in post(console, "/ask", {"ask": ["Node", "status"]}, session["pass"])


@pytest.mark.parametrize("ending", ["revoke", "rotate", "endsession"])
def test_revocation_rotation_and_endsession_end_sessions_and_links(place, local, console, ending):
    local.change("Group", "create", "G")
    for _ in range(2):  # The second revocation of a name changes nothing in the configuration.
        session, unused = sign_in(console, local), local.call("Insight", "console_link")["link"]
        assert works(console, session)
        if ending == "revoke":
            local.change("Upkeep", "revoke", session["who"], accept=["certificate-not-listed"])
        elif ending == "rotate":
            place.access.execute(RotateKeys(number=place.access.config().key_exchanges + 1))
        else:
            assert execute((f"/endsession:{session['who']}",), json=False, socket_path=place.socket) == 0
        assert not works(console, session)
        assert "ok" not in post(console, "/enter", {"ticket": unused})


def test_sessions_are_listed_and_recorded(place, local, console, capsys):
    session = sign_in(console, local)
    assert execute(("/sessions",), json=False, socket_path=place.socket) == 0
    (listed,) = local.call("Upkeep", "sessions")["sessions"]
    assert (listed["address"], listed["method"], listed["id"] in capsys.readouterr().out) == ("127.0.0.1", "link", True)
    post(console, "/ask", {"leave": True}, session["pass"])
    post(console, "/enter", {"ticket": "guess"})
    assert local.call("Upkeep", "sessions")["sessions"] == []
    assert [each[0] for each in place.access.audited] == ["console_link", "sign_in", "sign_out", "sign_in_refused"]


def test_the_console_refuses_an_expired_certificate(place, console, remote):
    directory = place.administrator("administrator")
    visits = [post(console, "/enter", {}, certificate=directory)["ok"], sign_in(console, remote(directory))]
    assert all(works(console, each) for each in visits)
    with pytest.raises(CommandRefused, match="Only the console"):
        remote(directory).call("Upkeep", "sign_in", "192.0.2.1", who="root", role="administrator")
    set_clocks(place, 0, 20, 20)
    assert not any(works(console, each) for each in visits)
    assert "expired" in post(console, "/enter", {}, certificate=directory)["error"]


@contextlib.contextmanager
def silent_connections(port, count=200):
    with contextlib.ExitStack() as stack:
        for number in range(count):
            each = stack.enter_context(socket.create_connection(("127.0.0.1", port), timeout=4))
            each.sendall(b"\x16" * (number % 2))  # Half of them begin a handshake.
        yield


def test_idle_connections_block_neither_administration_nor_the_console(place, remote, console):
    directory = place.administrator("operator")
    with silent_connections(place.server.tcp_port):
        assert remote(directory).call("Cluster", "version")
    with silent_connections(console.port):
        assert "ok" in post(console, "/enter", {}, certificate=directory)


def test_one_certificate_cannot_occupy_every_connection_slot(place, remote):
    pair = place.authority.issue_administrator(name="boss", role="administrator")
    boss = write_certificate_directory(place.directory / "boss", pair.certificate, pair.key, place.authority)
    early, greedy = remote(boss), place.administrator("read-only")
    for _ in range(66):
        remote(greedy).call("Cluster", "version")
    assert early.call_once("Cluster", "version") and remote(boss).call("Cluster", "version")


def test_busy_connections_are_displaced_only_for_a_client_that_holds_fewer():
    table, closed = ConnectionTable(3), []
    with contextlib.ExitStack() as stack:
        for number in range(3):
            stack.enter_context(table.busy(table.admit("greedy", lambda number=number: closed.append(number))))
        assert table.admit("greedy", list) is None
        assert table.admit("other", lambda: closed.append("other")) is not None
        assert table.admit("greedy", list) is None
    assert closed == [0]
