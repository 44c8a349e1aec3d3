"""The hooks of an installed package on real nodes, and its removal and return while they run."""

from __future__ import annotations

import shutil

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.adapters.consensus.devices.type_site import install
from tests.cluster.timing import LONG_LEASE
from tests.lab.cluster import Cluster
from tests.plugins.test_faulty_packages import CACHE

ENTRY = "Cache = cache_type:Cache"


@pytest.fixture
def cluster(directory, monkeypatch):
    install(directory / "site", "cache_type", CACHE, ENTRY)
    monkeypatch.setenv("PYTHONPATH", str(directory / "site"))
    with Lab(directory=directory, nodes=2) as lab:
        cluster = Cluster(lab)
        cluster.form(LONG_LEASE)
        cluster.create_web_group(failback=False)
        yield cluster


def test_a_package_checks_its_resources_and_may_be_reinstalled(cluster, directory):
    def run(line):
        done = cluster.lab.nodes[0].cluster(*line.split())
        return " ".join((done.stdout + done.stderr).split())

    def reinstall(code):
        shutil.rmtree(directory / "site/cache_type-1.0.dist-info")
        install(directory / "site", "cache_type", code, ENTRY)

    run("type register Cache")
    run("group create G")
    run("resource create Hot --group G --type Cache Shards=2")
    assert "hot" in run("resource show Hot")
    assert "fewer shards would lose entries" in run("resource set Hot Shards=1")
    assert "After this change, Hot has no upstream cache" in run("resource set Hot Upstream=Cold")
    eventually(lambda: "there is no resource Cold" in run("status"), "status has the problem of the type")
    report = run("validate")
    assert "there is no resource Cold" in report and "Install the package cached" in report

    reinstall("import nothing_like_this")
    eventually(lambda: "different on NODE1 and NODE2" in run("status"), "status names the broken type")
    assert "nothing_like_this" in run("status")
    assert "was not checked by its type" in run("resource set Hot Shards=1")

    reinstall(CACHE)
    eventually(lambda: "nothing_like_this" not in run("status"), "the type is usable again")
    assert "fewer shards" in run("resource set Hot Shards=0")
