"""Two nodes whose witness is in SeaweedFS (S3) or Azurite (Azure Blob Storage)."""

from contextlib import closing

import pytest

from cluster_cli.lab.cluster import WORKER
from cluster_cli.lab.lab import eventually
from tests.cluster.quorum.test_witness import wait_open
from tests.lab.cluster import Cluster
from tests.sites.witness.servers import Azurite, SeaweedFs
from tests.sites.witness.test_daemon import bring_back, lab, owner_and_standby, wait_trouble  # noqa: F401


@pytest.fixture(scope="module")
def formed(lab):  # noqa: F811
    cluster = Cluster(lab)
    cluster.form("loopback")
    cluster.create_web_group(failback=False)
    return cluster


@pytest.fixture(scope="module", params=[SeaweedFs, Azurite])
def server(request, formed):
    with closing(request.param(formed.lab)) as made:
        made.wait_ready()
        yield made


def quorum(cluster, credential, *words):
    """Run ``cluster quorum`` with FILE replaced by a file that holds the credential. Return its error, if any."""
    file = cluster.lab.directory / "credential"
    file.write_text(f"{credential}\n")
    done = cluster.lab[1].cluster("quorum", *(str(file) if word == "FILE" else word for word in words))
    assert credential not in done.stdout + done.stderr
    return " ".join((done.stdout + done.stderr).split()) if done.returncode else ""


def choose(cluster, url, credential):
    return quorum(cluster, credential, "set-witness", url, "--credential-file", "FILE")


@pytest.fixture
def pair(formed, server):
    assert "" == choose(formed, server.url, server.credential)
    wait_open(formed)
    return formed


def test_bad_input_is_refused_with_its_cause(formed, server):
    assert "rejects the credential" in choose(formed, server.url, server.wrong_credential)
    assert "has no such" in choose(formed, server.url.replace("ties/lab", "missing/lab"), server.credential)
    assert "untrusted certificate" in choose(formed, server.url.partition("&ca=")[0], server.credential)


def test_the_survivor_of_a_crash_takes_over(pair):
    owner, standby = owner_and_standby(pair)
    assert "The witness takes" in owner.cluster("validate").stdout

    owner.crash()

    pair.wait_group(standby.name, on=standby)
    bring_back(pair, owner)


def test_an_emptied_store_is_reported_stops_nothing_and_breaks_no_tie(pair, server):
    owner, standby = owner_and_standby(pair)
    worker = pair.process(owner, WORKER)

    server.empty()

    wait_trouble(pair, "was emptied")
    assert worker is not None and worker == pair.process(owner, WORKER)
    standby.crash()
    eventually(lambda: not pair.group_footprint(owner), "the survivor stops the group")
    assert not pair.is_active_member(owner)
    standby.boot()
    standby.start_service()
    pair.wait_all_up()


def test_a_sas_token_replaces_the_account_key_unless_it_has_expired(pair, server):
    if not isinstance(server, Azurite):
        pytest.skip("only Azure has SAS tokens")

    def replace_by(token):
        return quorum(pair, token, "set-witness-credential", "FILE")

    assert "has expired" in replace_by(server.sas(expiry="2020-01-01T00:00:00Z"))
    assert "lacks the right to write" in replace_by(server.sas(permissions="r"))
    assert "" == replace_by(server.sas(permissions="rw"))

    owner, standby = owner_and_standby(pair)
    standby.crash()
    eventually(lambda: pair.query("/quorum", on=owner)["voters"] == [owner.name], "the standby loses its vote")
    bring_back(pair, standby)
