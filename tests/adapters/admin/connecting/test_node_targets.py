"""A node's name as the target of a client."""

from __future__ import annotations

import shutil
from dataclasses import replace

import pytest

from clussvc.admin.client import connect
from clussvc.model.errors import ClusterError
from clussvc.state.result import with_node
from tests.operations.harness import run_command


@pytest.fixture
def install(place, tmp_path, monkeypatch):
    """A function that installs a certificate directory under a cluster's name. Only NODE2 has a TLS port."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("CLUSSVC_CERTS", raising=False)
    config = place.access.config()
    for node in config.nodes.values():
        port = place.server.tcp_port if node.name == "NODE2" else 0
        config = with_node(config, replace(node, addresses=("127.0.0.1",), admin_port=port))
    place.access._config = config

    def installed(name):
        directory = shutil.copytree(place.administrator("administrator"), tmp_path / "home/clussvc" / name)
        (directory / "addresses").write_text(place.target)
        return directory

    return installed


def refusal(target, socket_path):
    with pytest.raises(ClusterError) as raised:
        connect(target, socket_path=str(socket_path))
    return raised.value


@pytest.mark.parametrize("by_variable", [False, True])
def test_a_workstation_connects_to_the_named_node(install, tmp_path, monkeypatch, by_variable):
    directory, no_service = install("DEMO"), tmp_path / "none"
    if by_variable:
        monkeypatch.setenv("CLUSSVC_CERTS", str(directory))

    with connect("node2", socket_path=str(no_service)) as client:
        assert "DEMO" == client.call("Cluster", "version")["cluster"]
    assert "cannot-connect" == refusal("NODE3", no_service).code
    assert "unknown-cluster" == refusal("NODE9", no_service).code


def test_a_name_that_another_cluster_has_or_may_have_is_refused(install, tmp_path):
    install("DEMO")
    other = install("OTHER")
    assert "DEMO, OTHER" == refusal("NODE2", tmp_path / "none").message.fields["clusters"]

    (other / "key.pem").unlink()
    assert "OTHER" == refusal("NODE2", tmp_path / "none").message.fields["cluster"]


def test_a_node_connects_to_another_if_it_has_a_certificate(place, install):
    install("DEMO")

    with connect("NODE1", socket_path=place.socket) as own, connect("NODE2", socket_path=place.socket) as other:
        assert ("", "") == (own.meant_node, other.meant_node)
    assert "cannot-connect" == refusal("NODE3", place.socket).code


@pytest.mark.usefixtures("install")
@pytest.mark.parametrize(
    "words", ["/cluster:NODE2 node /pause", "NODE2 node /pause", "node pause NODE2 --cluster node2"]
)
def test_without_a_certificate_the_local_node_answers_for_the_named_one(place, tmp_path, words):
    (tmp_path / "s").symlink_to(place.socket)

    result = run_command(tmp_path, *words.split())

    assert "in place of NODE2" in result.stderr
    assert ["NODE2"] == [node.name for node in place.access.config().nodes.values() if node.paused]
