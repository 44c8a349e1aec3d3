"""``cluster mirror`` and the templates' ``mirror=``, against the real handlers. The nodes' disks are canned replies."""

import json
import shlex
from types import SimpleNamespace

import click.testing
import pytest

from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.groups.mirrors import mirror_view
from clussvc.groups.providers import mount_point_of
from clussvc.model.facts.replicas.mirrors import Mounted, Resynchronising
from clussvc.model.resources.replicas import ReplicaStatus
from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import Session
from clussvc.resources.manifests import PACKAGES
from clussvc.resources.types.mirror.exporter import metrics as mirror_families
from clussvc.state.apply.replicas.outdated_history import await_positions
from clussvc.state.updates import ReportReplicaStatus
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess

DISKS = "NODE1=/dev/sdb,NODE2=/dev/sdc"
REQUIRED = {
    "address": "10.0.0.60/24",
    "scopes": "10.0.0.0/24 10.0.0.100-10.0.0.199",
    "databases": "a=postgresql://h/d",
    "token": "long-enough",
}


@pytest.fixture
def access():
    access = FakeAccess()
    for number in (1, 2, 3):
        access.replies[f"NODE{number}"] = {"size_bytes": 1 << 30, "address": f"10.0.1.{number}", "has_data": False}
    return access


@pytest.fixture
def run(access, tmp_path):
    runner = click.testing.CliRunner(
        env={"CLUSSVC_SOCKET": str(tmp_path / "s"), "CLUSSVC_CONFIG": str(tmp_path / "node.toml")}
    )

    def run(line, *, fails=False):
        result = runner.invoke(main, shlex.split(line), catch_exceptions=False)
        assert fails == bool(result.exit_code), result.output
        return result.output if fails else result.stdout

    with AdminServer(access, tmp_path / "s"):
        yield run


@pytest.fixture
def files(run, access):
    run(f"mirror create FILES {DISKS}")
    run("group start FILES --on NODE1")
    access.report_in_sync("FILES Disk", "NODE1", "NODE2")


@pytest.mark.parametrize(
    "name", [each.name for each in templates.Templates(PACKAGES).current() if "disk" in each.values]
)
def test_a_template_takes_a_mirror_in_place_of_its_disk(run, access, name):
    declared = templates.Templates(PACKAGES).find(name).values
    values = {key: REQUIRED.get(key, "/x") for key, each in declared.items() if each.default is None and key != "disk"}
    values |= {key: value for key, value in (("unit", "x"), ("disks", "x.img")) if key in declared}

    run(f"group create G --template {name} mirror={DISKS} " + shlex.join(map("=".join, values.items())))

    config = access.config()
    disk = config.resource_named("G Disk")
    assert ("Mirrored Disk", (1, 2)) == (disk.type, tuple(disk.possible_owners))
    users = [each for each in config.resources.values() if disk.id in each.depends_on]
    assert all(mount_point_of(config, each, 1) == "/srv/G" for each in users)


def test_the_replicas_learn_that_the_peer_timeout_was_set_even_to_its_default(run, access, files):
    def have_default_timeout():
        config = access.config()
        views = [mirror_view(config, resource) for resource in config.resources.values()]
        return [view.has_default_timeout for view in views if view is not None]

    assert have_default_timeout() == [True, True]
    run(f"resource set '{access.config().resource_named('FILES Disk').private['Of']}' PeerTimeout=3")
    assert have_default_timeout() == [False, False]


def test_each_mirror_has_its_own_port_and_id(run):
    run(f"mirror create G {DISKS}")
    run("mirror create G NODE2=/dev/sdd,NODE3=/dev/sdd --mount /srv/second")

    first, second = json.loads(run("mirror list -o json"))
    assert {7788, 7789} == {first["port"], second["port"]}
    assert first["mirror_id"] != second["mirror_id"]
    assert "several mirrored disks" in run("mirror verify G", fails=True)


@pytest.mark.parametrize(
    ("line", "cause"),
    [
        ("mirror create G /dev/sdb", "this cluster has 3"),
        ("mirror create G NODE1=/dev/sdb,node1=/dev/sdc", "NODE1 is named twice"),
        ("mirror create G NODE1=/dev/sdb", "does not name the disks"),
        ("mirror create G NODE1=/dev/sdb,NODE9=/dev/sdc", "NODE9"),
        ("mirror create G 'NODE1=/dev/a;b,NODE2=/dev/sdc'", "without spaces or quotes"),
        ("mirror create G NODE1=/dev/sdb,NODE3=/dev/sdb", "On NODE3, /dev/sdb holds data"),
        (f"mirror create G {DISKS} --network 10.0.1", "is not a network"),
        (f"mirror create G {DISKS} --file-system btrfs", "ext4 or xfs"),
        (f"mirror create G {DISKS} --id 12", "8 hexadecimal digits"),
        (f"mirror create G {DISKS} --id 0123abcd", "Neither disk has the data"),
        (f"group create G --template virtual-server address=10.0.0.60/24 disk=/dev/a mirror={DISKS}", "not both"),
    ],
)
def test_a_refused_setup_changes_nothing(run, access, line, cause):
    access.replies["NODE3"]["problems"] = ["/dev/sdb holds data (ext4)"]
    before = access.config()

    assert cause in run(line, fails=True)
    assert (before.groups, before.resources) == (access.config().groups, access.config().resources)


@pytest.mark.usefixtures("files")
def test_the_secret_is_not_shown_and_an_export_applies(run, access, tmp_path):
    secret = access.config().resource_named("FILES Disk Replica").private["Secret"]
    run("mirror verify FILES")
    run(f"config export {tmp_path}/c.yaml")
    exported = (tmp_path / "c.yaml").read_text()

    assert secret not in exported + run("resource get 'FILES Disk Replica'") + run("events list")
    assert "MirrorId" in exported
    assert "verify-" not in exported
    run(f"config apply {tmp_path}/c.yaml")


@pytest.mark.usefixtures("files")
def test_wait_succeeds_only_when_both_disks_are_in_sync(run, access):
    access.report_in_sync("FILES Disk", "NODE1")
    assert "has not reached that state" in run("mirror wait FILES --timeout 1", fails=True)

    access.report_in_sync("FILES Disk", "NODE1", "NODE2")
    assert "FILES Disk in group FILES: Online" in run("mirror wait FILES")


@pytest.mark.usefixtures("files")
def test_replace_keeps_the_disk_that_has_the_data(run, access):
    assert "Move it first" in run("mirror replace FILES NODE1 /dev/sdx", fails=True)
    assert "out of sync" in run("mirror replace FILES NODE3 /dev/sdx", fails=True)
    access.report_in_sync("FILES Disk", "NODE1")
    assert "the only one with all data" in run("mirror replace FILES NODE1 /dev/sdx", fails=True)
    assert "until it is online and in sync" in run("mirror verify FILES", fails=True)

    run("mirror replace FILES NODE3 /dev/sdx")

    (mirror,) = json.loads(run("mirror show FILES -o json"))
    assert [("NODE1", "/dev/sdb"), ("NODE3", "/dev/sdx")] == [(each["node"], each["disk"]) for each in mirror["nodes"]]
    assert ["NODE1", "NODE3"] == json.loads(run("--output json res 'FILES Disk' /listowners"))


@pytest.mark.usefixtures("files")
def test_the_disks_of_a_stopped_mirror_are_not_replaced_by_blank_ones(run, access):
    run("group stop FILES")

    assert "Start the group first" in run("mirror replace FILES NODE2 /dev/sdx", fails=True)

    access.replies["NODE2"]["has_data"] = True
    run("mirror replace FILES NODE2 /dev/disk/by-id/renamed")


def test_a_mirror_is_created_from_one_disk_with_its_data(run, access):
    access.replies["NODE2"]["has_data"] = True

    assert "id 0123abcd" in run(f"mirror create G {DISKS} --id 0123abcd")


@pytest.mark.usefixtures("files")
def test_forced_quorum_empties_the_set(access):
    assert () == await_positions(access.config()).resource_named("FILES Disk").in_step


@pytest.mark.usefixtures("files")
def test_a_forced_promotion_is_used_once(run, access):
    access.report_in_sync("FILES Disk", "NODE1")
    run("group stop FILES")
    run("resource promote 'FILES Disk' NODE2 --force")
    assert access.config().resource_named("FILES Disk").history.forced

    run("group start FILES")
    access.report_in_sync("FILES Disk", "NODE2")

    assert access.config().resource_named("FILES Disk").history is None


@pytest.mark.usefixtures("files")
def test_status_and_metrics_show_the_progress(run, access):
    access.report_in_sync("FILES Disk", "NODE1")
    disk, words = access.config().resource_named("FILES Disk"), Resynchronising(percent=25, left_bytes=3 << 20)
    standings = (
        ReplicaStatus(node="NODE1", fitness=4 << 20, until_ms=1, words=Mounted()),
        ReplicaStatus(node="NODE2", fitness=1 << 20, words=words),
    )
    access.execute(ReportReplicaStatus(resource=disk.id, node=1, standings=standings))

    families = mirror_families(SimpleNamespace(config=access.config()))
    samples = {(each.name, each.labels.get("node")): each.value for one in families for each in one.samples}
    assert 3 << 20 == samples["clussvc_mirror_out_of_sync_bytes", "NODE2"]
    assert "25% done" in run("mirror show FILES")
    assert words in run("group show FILES")
    instances = json.loads(run("group show 'FILES Mirror' -o json"))["instances"]
    assert [words] == [each["progress"] for each in instances if "progress" in each]


def test_each_problem_of_the_disks_is_one_sentence(run, access):
    access.replies["NODE1"]["problems"] = ["DRBD is missing", "/dev/sdb holds data"]
    access.replies["NODE2"]["problems"] = ["DRBD is missing"]

    refusal = run(f"mirror create G {DISKS}", fails=True)

    assert refusal.endswith("On NODE1 and NODE2, DRBD is missing. On NODE1, /dev/sdb holds data.\n")


@pytest.mark.usefixtures("files")
def test_list_lists_even_if_a_group_has_that_name(run):
    run("group create list")

    assert run("mirror list") == run("mirror list --all")
    assert ["FILES Disk"] == [each["name"] for each in json.loads(run("mirror list --output json"))]


@pytest.mark.usefixtures("files")
def test_the_last_report_of_a_node_that_is_down_is_not_shown_as_current(run, access, monkeypatch):
    notes = []
    monkeypatch.setattr(Session, "note", lambda _, text: notes.append(text))
    standings = tuple(ReplicaStatus(node=each, fitness=1, words="is in sync") for each in ("NODE1", "NODE2"))
    disk = access.config().resource_named("FILES Disk")
    access.execute(ReportReplicaStatus(resource=disk.id, node=1, standings=standings))
    access.kill("NODE2")

    run("res 'FILES Disk'")

    assert "The replica on NODE1 is in sync." in notes
    assert "The replica on NODE2 does not report, because that node is down." in notes


def test_creation_and_replacement_are_one_log_entry_each_and_need_no_client_afterwards(run, access):
    run(f"mirror create FILES {DISKS}")
    assert len(access.executed) == 1
    assert "Online" in run("group show 'FILES Mirror'")
    run("group start FILES --on NODE1")
    access.report_in_sync("FILES Disk", "NODE1")
    access.executed.clear()

    run("mirror replace FILES NODE3 /dev/sdx")

    assert len(access.executed) == 1
    (mirror,) = json.loads(run("mirror show FILES -o json"))
    assert all(end["instance"] for end in mirror["nodes"])


def test_a_program_creates_a_mirror_with_one_request(run, tmp_path):
    with connect(socket_path=str(tmp_path / "s")) as client:
        with pytest.raises(CommandRefused, match="each of two nodes"):
            client.change("Mirror", "create", "FILES", {"NODE1": "/dev/sdb", "node1": "/dev/sdc"})
        client.change("Mirror", "create", "FILES", {"node1": "/dev/sdb", "NODE2": "/dev/sdc"})

    (mirror,) = json.loads(run("mirror show FILES -o json"))
    assert [(end["node"], end["disk"]) for end in mirror["nodes"]] == [("NODE1", "/dev/sdb"), ("NODE2", "/dev/sdc")]
