"""A new disk that nothing protects needs fence devices or consent, on every route."""

import shlex

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.ids import FenceDeviceId, NodeId
from clussvc.state.updates import CreateFenceDevice, Overlap, ReportOverlaps
from tests.cli.fake_access import FakeAccess
from tests.operations.harness import run_command

DISK = "resource create Data --group G --type 'Physical Disk' Disk=/dev/sdb MountPoint=/srv/g"
ROUTES = {
    "disk": (DISK, " FencingRequired=0"),
    "cluster.exe": (
        "res Data /create /group:G '/type:Physical Disk' /priv Disk=/dev/sdb MountPoint=/srv/g",
        " /prop FencingRequired=0",
    ),
    "guest": ("resource create Data --group G --type 'Virtual Machine' Disks=/dev/sdb", " FencingRequired=no"),
    "agent": (
        "resource create Data --group G --type 'OCF Agent' Agent=Filesystem device=/dev/sdb directory=/g fstype=xfs",
        " FencingRequired=0",
    ),
    "template": ("group create T --template virtual-server address=192.0.2.9/24 disk=/dev/sdb", " fencing_required=0"),
    "guest template": ("group create T --template virtual-machine disks=/dev/sdb", " fencing_required=0"),
}


@pytest.fixture
def access():
    access = FakeAccess()
    access.protects_disks = False
    return access


@pytest.fixture
def cluster(access, tmp_path):
    def run(line, status=0):
        result = run_command(tmp_path, *shlex.split(line))
        assert bool(status) == bool(result.exit_code), result.output
        return result.output

    with AdminServer(access, tmp_path / "s"):
        run("group create G")
        yield run


def add_devices(access):
    for node in access.config().nodes:
        device = CreateFenceDevice(device=FenceDeviceId(f"d{node}"), name=f"PDU{node}", node=node, agent="fence_dummy")
        assert access.execute(device) is None


@pytest.mark.parametrize("route", ROUTES)
def test_an_unprotected_disk_needs_consent(cluster, route):
    line, consent = ROUTES[route]

    assert "FencingRequired=0" in cluster(line, status=1)
    assert "FencingRequired=0" in cluster(line + (" /yes" if route == "cluster.exe" else " --force"), status=1)
    cluster(line + consent)


def test_a_disk_is_judged_when_it_is_complete_or_replaced(access, cluster):
    cluster("resource create Data --group G --type 'Physical Disk' Disk=/dev/sdb")
    assert "FencingRequired=0" in cluster("resource set Data MountPoint=/srv/g", status=1)
    access.protects_disks = True
    cluster("resource set Data MountPoint=/srv/g")
    access.protects_disks = False

    cluster("resource set Data MountOptions=noatime Signature=5e1f")
    assert "FencingRequired=0" in cluster("resource set Data Disk=/dev/sdc", status=1)


def test_export_and_apply_keep_the_consent(access, cluster, tmp_path):
    cluster(DISK + " FencingRequired=0")
    with_consent, without = tmp_path / "with.yaml", tmp_path / "without.yaml"
    cluster(f"config export {with_consent}")
    without.write_text(with_consent.read_text().replace("FencingRequired: '0'", "FencingRequired: auto"))
    cluster("resource delete Data")

    assert "FencingRequired=0" in cluster(f"config apply {without} --force", status=1)
    cluster(f"config apply {with_consent} --force")
    assert "0" == access.config().resource_named("Data").fencing_required


def test_fence_devices_replace_the_consent_and_their_loss_is_noted(access, cluster):
    add_devices(access)
    cluster(DISK)
    cluster("resource start Data --no-wait")

    assert "do not fail over by themselves" in cluster("fence delete PDU2 --force")


def test_the_clusters_setting_is_no_consent(cluster):
    """Every export of 0.5.0 has this value, although nobody chose it."""
    cluster("config set FencingRequired=1")
    cluster("config set FencingRequired=0")

    assert "FencingRequired=0" in cluster(DISK, status=1)


def test_the_command_that_status_names_clears_an_overlap(access, cluster):
    group = access.config().group_named("G").id
    overlap = Overlap(group=group, cause="the node was paused", duration_ms=5)
    assert access.execute(ReportOverlaps(node=NodeId(2), overlaps=(overlap,))) is None

    assert "cluster group clear-failures G" in cluster("status")
    cluster("group clear-failures G")
    assert "two nodes" not in cluster("status")
