"""Revoked certificates, lost answers, and several clusters, over real connections."""

import json
import re
import shutil
from datetime import UTC, datetime, timedelta

import pytest
from cryptography import x509

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.consensus.transport.authority import VALID_DAYS
from clussvc.model.errors import ClusterError
from clussvc.service.pki.issuer import Issuer
from clussvc.state.apply.credentials import certificates
from clussvc.state.updates import RotateKeys
from cluster_cli.lab.cluster import run_cli
from tests.adapters.admin.conftest import write_certificate_directory


def test_revocation_affects_open_and_new_connections(place, local, remote):
    place.access.make_admin_certificate = Issuer(place.access, place.authority, None).administrator

    def issue():
        made = local.call("Cluster", "make_admin_certificate", "ann", "operator")
        renewed = place.authority.renew(made["certificate"].encode())
        return made["id"], write_certificate_directory(
            place.directory / made["id"], renewed, made["key"].encode(), place.authority
        )

    def works(client):
        try:
            return bool(client.call("Cluster", "version"))
        except CommandRefused as refused:
            return "was revoked" not in str(refused)

    (key, stolen), (_, other) = issue(), issue()
    open_ones = [remote(each) for each in (stolen, other, place.administrator("operator"))]
    local.change("Upkeep", "revoke", "ann", key)
    assert [*map(works, open_ones), works(remote(stolen))] == [False, True, True, False]
    with connect(socket_path=place.socket) as console:
        console.always = {"behalf": ["ann", "operator", "", key]}
        assert not works(console)
    local.change("Upkeep", "revoke", "Ann")
    assert not any(map(works, open_ones))
    assert works(remote(issue()[1]))


def test_the_list_shows_an_expired_certificate_and_follows_a_renewal(place, local, remote, monkeypatch):
    place.access.make_admin_certificate = Issuer(place.access, place.authority, None).administrator
    place.access.renewed = lambda old: {
        "certificate": place.authority.renew(old.encode()).decode(),
        "ca": place.authority.pair.certificate.decode(),
    }
    now = datetime.now(UTC)
    for name, days in (("ann", -30), ("bob", 30)):
        with monkeypatch.context() as past:
            past.setattr("clussvc.consensus.transport.authority.EARLIEST", datetime(2001, 1, 1, tzinfo=UTC))
            past.setattr(Issuer, "_now", lambda _, days=days: now + timedelta(days=days - VALID_DAYS))
            made = local.call("Cluster", "make_admin_certificate", name, "operator")
    listed = run_cli(place.socket, ["admincert", "/list"]).stdout
    assert re.findall(r"(ann|bob) .* (\w+)", listed) == [("ann", "Expired"), ("bob", "Valid")]

    pair = made["certificate"].encode(), made["key"].encode()
    remote(write_certificate_directory(place.directory / "bob", *pair, place.authority))
    assert local.call("Upkeep", "certificates")[1]["expires_ms"] > (now + timedelta(days=3_000)).timestamp() * 1_000


@pytest.mark.parametrize(("name", "code"), [("NEW", 0), ("Cluster Group", 146)])
def test_the_outcome_of_a_lost_answer_can_be_looked_up(place, monkeypatch, name, code):
    def unanswered(self, object_, method, *args, request):
        self._invoke(object_, method, (request, *args), {})
        raise ClusterError("connection-lost", "It is unknown whether the change took effect.")

    monkeypatch.setattr(ClusterClient, "change", unanswered)
    option = re.search(r"/outcome:\w+", run_cli(place.socket, ["group", name, "/create"]).stderr)[0]
    assert run_cli(place.socket, [option]).returncode == code


def test_a_command_runs_on_several_clusters_despite_a_failure(place, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(place.directory))
    for name, role in (("A", "read-only"), ("B", "operator")):
        (shutil.copytree(place.administrator(role), place.directory / "clussvc" / name) / "addresses").write_text(
            place.target
        )
    done = run_cli(place.socket, ["/cluster:A,B", "node", "NODE2", "/pause"], as_data=True)
    answers = json.loads(done.stdout)
    assert (done.returncode, answers["A"]["error"]["code"], answers["B"][0]["state"]) == (5, "access-denied", "Paused")


def test_after_a_key_rotation_the_old_authority_cannot_issue_administrators(place, local, remote):
    place.access.make_admin_certificate = Issuer(place.access, place.authority, None).administrator
    made = local.call("Cluster", "make_admin_certificate", "ann", "operator")
    key = x509.load_pem_x509_certificate(made["certificate"].encode()).public_key()
    raised = place.authority._issue(key, f"clussvc://{place.authority.cluster_id}/admin/administrator/ann", "ann")
    noted, promoted = (
        write_certificate_directory(place.directory / name, certificate, made["key"].encode(), place.authority)
        for name, certificate in (("noted", made["certificate"].encode()), ("raised", raised))
    )
    unknown = remote(place.administrator("operator"))
    assert unknown.call("Cluster", "version")
    place.access.execute(RotateKeys(number=1))
    assert remote(noted).call("Cluster", "version")
    for each in (unknown, remote(promoted)):
        with pytest.raises(CommandRefused, match=r"was revoked|is not permitted to do this"):
            each.call("Cluster", "version")


def test_a_full_list_refuses_a_local_caller_until_a_certificate_is_revoked(place, local, monkeypatch):
    monkeypatch.setattr(certificates, "CERTIFICATES_MAX", 1)
    place.access.make_admin_certificate = Issuer(place.access, place.authority, None).administrator
    local.call("Cluster", "make_admin_certificate", "ann", "operator")
    with pytest.raises(CommandRefused, match="neither revoked nor expired"):
        local.call("Cluster", "make_admin_certificate", "bob", "operator")

    local.change("Upkeep", "revoke", "ann")
    local.call("Cluster", "make_admin_certificate", "bob", "operator")

    assert ["bob"] == [row["name"] for row in local.call("Upkeep", "certificates")]
