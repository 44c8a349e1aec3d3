"""Revoked certificates, lost answers, and several clusters, over real connections."""

import json
import re
import shutil

import pytest
from cryptography import x509

from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.global_update.update import ExchangeKeys
from clussvc.model.errors import ClusterError
from clussvc.service.issuing import Issuer
from laboratory.formation import typed
from tests.adapters.admin.conftest import write_folder


def test_revoking(place, local, remote):
    place.access.make_admin_certificate = Issuer(place.access, place.authority, None).administrator

    def issue():
        made = local.call("Cluster", "make_admin_certificate", "ann", "operator")
        renewed = place.authority.renew(made["certificate"].encode())
        return made["id"], write_folder(place.folder / made["id"], renewed, made["key"].encode(), place.authority)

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


@pytest.mark.parametrize(("name", "code"), [("NEW", 0), ("Cluster Group", 146)])
def test_a_lost_answer_is_asked_for_again(place, monkeypatch, name, code):
    def unanswered(self, object_, method, *args, request):
        self._invoke(object_, method, (request, *args), {})
        raise ClusterError("connection-lost", "It is unknown whether the change took effect.")

    monkeypatch.setattr(ClusterClient, "change", unanswered)
    asking = re.search(r"/outcome:\w+", typed(place.socket, ["group", name, "/create"]).stderr)[0]
    assert typed(place.socket, [asking]).returncode == code


def test_several_clusters_are_all_asked(place, monkeypatch):
    monkeypatch.setenv("XDG_CONFIG_HOME", str(place.folder))
    for name, role in (("A", "read-only"), ("B", "operator")):
        (shutil.copytree(place.administrator(role), place.folder / "clussvc" / name) / "addresses").write_text(
            place.target
        )
    done = typed(place.socket, ["/cluster:A,B", "node", "NODE2", "/pause"], as_data=True)
    said = json.loads(done.stdout)
    assert (done.returncode, said["A"]["error"]["code"], said["B"][0]["state"]) == (5, "access-denied", "Paused")


def test_after_an_exchange_of_keys_an_old_authority_makes_no_administrators(place, local, remote):
    place.access.make_admin_certificate = Issuer(place.access, place.authority, None).administrator
    made = local.call("Cluster", "make_admin_certificate", "ann", "operator")
    key = x509.load_pem_x509_certificate(made["certificate"].encode()).public_key()
    raised = place.authority._issue(key, f"clussvc://{place.authority.cluster_id}/admin/administrator/ann", "ann")
    noted, promoted = (
        write_folder(place.folder / name, certificate, made["key"].encode(), place.authority)
        for name, certificate in (("noted", made["certificate"].encode()), ("raised", raised))
    )
    unknown = remote(place.administrator("operator"))
    assert unknown.call("Cluster", "version")
    place.access.execute(ExchangeKeys(number=1))
    assert remote(noted).call("Cluster", "version")
    for each in (unknown, remote(promoted)):
        with pytest.raises(CommandRefused, match=r"was revoked|may not do this"):
            each.call("Cluster", "version")
