"""A Container that is deployed from a registry on the lab's client, with the real podman on each node."""

import json
import shutil
import subprocess
import sys
import tarfile
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster_cli.lab.cluster import GROUP
from cluster_cli.lab.lab import CLIENT_ADDRESS, Lab, eventually
from tests.adapters.resources.types.conftest import needs
from tests.adapters.resources.types.container import image_registry
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE

pytestmark = needs(podman="podman", crun="crun", busybox="busybox-static")

REGISTRY = f"{CLIENT_ADDRESS}:5000"
SERVE = "trap exit TERM; /busybox cat /release >>/data/started; /busybox httpd -f -p 8000 -h / & wait"
MIGRATE = "/busybox cat /release >>/data/migrated; while test -e /data/hold; do /busybox usleep 100000; done"


def output(done, exit_code=0):
    assert done.returncode == exit_code, done.stdout + done.stderr
    return done.stdout + done.stderr


def publish(lab, tag):
    (lab.directory / "release").write_text(tag)
    packed = lab.directory / "image.tar"
    with tarfile.open(packed, "w", dereference=True) as archive:
        archive.add(shutil.which("busybox"), "busybox")
        archive.add(lab.directory / "release", "release")
    output(lab.client.run("podman", "import", str(packed), "app"))
    output(lab.client.run("podman", "push", "--format=oci", "localhost/app", f"dir:{lab.directory}/tags/{tag}"))


@pytest.fixture
def lab(directory):
    with Lab(directory=directory, own_files=True) as lab:
        (directory / "tags").mkdir()
        publish(lab, "1")
        publish(lab, "2")
        settings = directory / "registries.conf"
        settings.write_text(f'[[registry]]\nlocation = "{REGISTRY}"\ninsecure = true\n')
        for node in lab.nodes:
            output(node.run("cp", str(settings), "/etc/containers/"))
        argv = lab.client.enter(sys.executable, "-I", image_registry.__file__, CLIENT_ADDRESS, f"{directory}/tags")
        with subprocess.Popen(argv, stdout=subprocess.PIPE) as registry:
            try:
                assert registry.stdout.readline()
                yield lab
            finally:
                lab.client.crash()


def deploy(lab, tag):
    values = {
        "Image": f"{REGISTRY}/app:{tag}",
        "CommandLine": ["/busybox", "sh", "-c", SERVE],
        "ReleaseCommand": ["/busybox", "sh", "-c", MIGRATE],
        "Volumes": ["/srv/shared:/data"],
        "ReadinessCheck": "http://127.0.0.1:8000/release",
    }
    group = {"MinHealthyTime": 0, "Resources": {"app": {"Type": "Container", "Parameters": values}}}
    path = lab.directory / "app.yaml"
    path.write_text(json.dumps({"groups": {GROUP: group}}))
    return lab[1].cluster("deploy", str(path))


def has_image(node, tag):
    return node.run("podman", "image", "exists", f"{REGISTRY}/app:{tag}").returncode == 0


def served(lab, node):
    return output(lab.client.run("busybox", "wget", "-Y", "off", "-qO-", f"http://{node.address}:8000/release"))


def test_a_container_is_deployed_updated_and_failed_over(lab):
    first, second, late = lab.nodes
    started = lab.directory / "shared/started"
    migrated = lab.directory / "shared/migrated"
    hold = lab.directory / "shared/hold"
    cluster = ConsistentCluster(lab)
    cluster.create(LONG_LEASE)
    tokens = cluster.tokens()
    cluster.join(second, tokens[0])
    cluster.wait_nodes({"NODE1": "Up", "NODE2": "Up"}, on=first)
    output(deploy(lab, "1"))
    owner = cluster.owner(on=first)

    # The old release still serves when all nodes have the new image and the release step runs.
    hold.touch()
    with ThreadPoolExecutor() as pool:
        deployment = pool.submit(deploy, lab, "2")
        try:
            eventually(lambda: migrated.read_text() == "12" or deployment.done(), "the release step runs")
            assert [has_image(node, "2") for node in lab.nodes] == [True, True, False]
            assert (served(lab, owner), started.read_text()) == ("1", "1")
        finally:
            hold.unlink()
            output(deployment.result())

    assert "manifest unknown" in output(deploy(lab, "missing"), 1)
    done = first.cluster("resource", "run", "app", "--", "/busybox", "sh", "-c", "/busybox cat /release; exit 42")
    assert (done.returncode, done.stdout) == (42, "2"), done.stderr
    assert (served(lab, owner), started.read_text()) == ("2", "12")

    cluster.join(late, tokens[1])
    cluster.wait_all_up()
    eventually(lambda: has_image(late, "2"), "the new node has pulled the image", timeout_s=20)
    eventually(lambda: len(cluster.query("/quorum", on=late)["voters"]) == 3, "the new node has a vote")

    for standby in {*lab.nodes} - {owner}:
        output(standby.run("podman", "image", "prune", "--all", "--force"))
        assert not has_image(standby, "2")
    owner.crash()
    eventually(lambda: started.read_text() == "122", "a standby has started the container", timeout_s=60)
    assert served(lab, cluster.owner(on=late)) == "2"

    # podman on the crashed node still has a record of the container.
    owner.boot()
    owner.start_service()
    cluster.wait_all_up()
    output(late.cluster("group", "move", GROUP, owner.name))
    assert (served(lab, owner), migrated.read_text()) == ("2", "12")
