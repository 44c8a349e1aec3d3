"""Dependencies that paths imply, and what a group's owner does with them."""

from dataclasses import replace
from graphlib import TopologicalSorter

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.diagnostics.validate.mount_points import mount_findings
from clussvc.groups.owner.failure_queue import FailureQueue
from clussvc.groups.owner.owned_groups import OwnedGroups
from clussvc.groups.planning.start_timeout import StartTimeouts
from clussvc.model.monitor_messages import BringOnline, ResourceReported
from clussvc.model.objects.groups import Move
from clussvc.model.resources.resource_type import PropertyInfo, RegisteredType, TypeDeclaration
from clussvc.model.resources.stops import DeletedResource
from clussvc.model.states import MoveCause, ResourceState
from clussvc.resources.catalogue import built_in_declarations
from clussvc.state.paths.implied import implied_reasons, members_with_implied
from clussvc.state.resources.dependency import graph_of
from tests.unit.groups.samples import N1, N2, cluster, group, resource

VOLUME = TypeDeclaration(
    name="Volume",
    description="",
    package="volumes",
    api_version=1,
    stands_for="Physical Disk",
    private=(PropertyInfo(name="MountPoint", kind="S"),),
)
TYPES = {info.name.casefold(): RegisteredType(declaration=info) for info in (*built_in_declarations(), VOLUME)}


def member(name, *needs, type="Generic Application", **private):
    return resource(name, "A", type=type, depends_on=needs, private=private)


def disk(name, point, *needs):
    return member(name, *needs, type="Physical Disk", MountPoint=point)


def config_of(*members, **fields):
    return replace(cluster(group("A", 1, **fields), group("B", 2), *members), types=TYPES)


def implied(*members):
    """Return the implied dependencies of the last member."""
    return list(implied_reasons(config_of(*members), members[-1]))


OUTER = disk("Outer", "/srv/a/")
INNER = disk("Inner", "/srv//a/data")
APP = member("App", "Outer")


@pytest.mark.parametrize(
    ("user", "expected"),
    [
        (APP, ["Inner"]),
        (disk("X", "/srv/ab"), []),
        (disk("X", "/srv/a/logs"), ["Outer"]),
        (disk("X", "/srv/a/logs", "Outer"), []),
        (disk("X", "/srv/a/data/deep"), ["Inner"]),
        (member("X", type="Physical Disk", Disk="/srv/a/image", MountPoint="/mnt"), ["Outer"]),
        (member("X", CommandLine="sh -c 'date >>/srv/a/data/log; true'"), ["Inner"]),
        (member("X", CommandLine="run --home=/srv/a/database"), ["Outer", "Inner"]),
        (member("X", CommandLine="curl http://srv/a host:/srv/a /opt/srv/a /srv/a/../b"), []),
        (member("X", CurrentDirectory="/srv/a/data/"), ["Inner"]),
        (member("X", SecretEnvironment=("KEY=/srv/a",)), []),
        (member("X", type="Container", Volumes=("/srv/a/data:/srv/a",)), ["Inner"]),
        (member("X", type="File Share", Path="/srv"), ["Outer", "Inner"]),
        (member("X", type="OCF Agent", Agent="mysql", datadir="/srv/a/data/db"), ["Inner"]),
    ],
)
def test_what_paths_imply(user, expected):
    assert expected == implied(OUTER, INNER, user)


@pytest.mark.parametrize(
    "inner",
    [
        member("Inner", type="Mirrored Disk", MountPoint="/srv/a/data"),
        member("Inner", type="Volume", MountPoint="/srv/a/data"),
        member("Inner", type="OCF Agent", Agent="ocf:heartbeat:Filesystem", Directory="/srv/a/data"),
        member("Inner", type="Generic Service", ServiceName=r"srv-a-my\x2ddata.mount"),
    ],
)
def test_every_kind_of_mount(inner):
    assert ["Outer"] == implied(OUTER, inner)
    assert ["Inner"] == implied(OUTER, inner, APP)


def test_the_user_of_an_inner_disk_does_not_wait_for_its_neighbour():
    assert [] == implied(OUTER, INNER, disk("Logs", "/srv/a/logs", "Outer"), member("X", "Logs"))


def test_an_offline_disk_holds_back_only_those_with_a_path_on_it():
    offline = replace(INNER, persistent_state=False)
    assert [] == implied(OUTER, offline, APP)
    assert ["Inner"] == implied(OUTER, offline, member("X", "Outer", type="PostgreSQL", DataFolder="data/pg"))


@given(st.lists(st.tuples(st.booleans(), st.text("ab", max_size=3), st.sets(st.integers(0, 6))), max_size=8))
def test_no_cycle_arises(layout):
    members = []
    for number, (is_disk, letters, providers) in enumerate(layout):
        path = "/srv/" + "/".join(letters)
        needs = [f"R{provider}" for provider in providers if provider < number]
        name = f"R{number}"
        members.append(disk(name, path, *needs) if is_disk else member(name, *needs, CurrentDirectory=path))
    TopologicalSorter(graph_of(members_with_implied(config_of(*members), "A"))).prepare()


@pytest.mark.parametrize(
    ("config", "codes"),
    [
        (config_of(OUTER, INNER), {"path-order"}),
        (config_of(disk("Outer", "/srv/a", "Inner"), INNER), {"path-order-reversed"}),
        (config_of(OUTER, replace(INNER, group="B")), {"path-in-other-group"}),
        (config_of(replace(OUTER, group="B"), INNER), {"path-in-other-group"}),
        (config_of(replace(OUTER, group="B"), member("X", Home="/srv/a"), firm_local_dependencies=("B",)), set()),
        (config_of(OUTER, replace(INNER, persistent_state=False), APP), {"path-order", "path-disk-offline"}),
    ],
)
def test_validation(config, codes):
    assert codes == {finding.code for finding in mount_findings(config, ["A"])}


ADDRESS = member("IP", type="IP Address", Address="192.0.2.1")
DISKS = (disk("R", "/r"), disk("S", "/s"), disk("T", "/t"))
DOCS = member("Docs", "IP", "R", type="File Share", Path="docs")


def share(*needs, **private):
    return member("Apps", *needs, type="File Share", **{"Path": "/s/apps", **private})


@pytest.mark.parametrize(
    ("apps", "of_docs", "of_apps"),
    [
        (share("IP", "S"), ["S"], ["R"]),
        (share("IP"), ["S"], ["S", "R"]),
        (share("IP", "S", StateFolder="/r/.samba"), [], ["R"]),
        (share("S"), [], []),
    ],
)
def test_shares_wait_for_the_disks_that_may_have_their_state(apps, of_docs, of_apps):
    assert of_docs == implied(ADDRESS, *DISKS, apps, DOCS)
    assert of_apps == implied(ADDRESS, *DISKS, DOCS, apps)


def specs_of(*members):
    owned = OwnedGroups(N1, FailureQueue())
    owned.update_config(config_of(*members))
    return owned.spec


def test_the_shares_of_a_server_examine_the_same_directories_but_not_those_of_another():
    other = (member("IP2", type="IP Address"), member("Other", "IP2", "T", type="File Server"))
    spec = specs_of(ADDRESS, *DISKS, disk("U", "/u"), DOCS, share("IP", "S"), *other)

    folders = [(folder.path, folder.is_named) for folder in spec("Apps").state_folders]
    assert [("/r/.samba", True), ("/s/.samba", True), ("/u/.samba", False)] == folders
    assert spec("Apps").state_folders == spec("Docs").state_folders


def test_a_share_on_another_disk_learns_where_its_file_server_keeps_the_state():
    spec = specs_of(ADDRESS, *DISKS, member("Server", "IP", "R", type="File Server"), share("S", "Server"))("Apps")

    assert () == spec.state_folders
    assert ["/r/.samba"] == [
        provider.private["StateFolder"] for provider in spec.providers if provider.name == "Server"
    ]


def test_a_monitor_learns_the_disks_that_paths_imply():
    assert ("/s",) == specs_of(*DISKS, member("App", "R", CurrentDirectory="/s/app"))("App").implied_mounts


def test_an_owner_is_not_late_with_a_resource_whose_disk_is_set_to_offline():
    def overdue(*members):
        config = config_of(*(replace(one, state=ResourceState.OFFLINE) for one in members))
        timeouts = StartTimeouts()
        timeouts.overdue(config, 0)
        return timeouts.overdue(config, 3_600_000)

    offline = replace(disk("R", "/r"), persistent_state=False)
    assert ("A",) == overdue(offline, member("App"))
    assert () == overdue(offline, member("App", CurrentDirectory="/r"))


def rounds(owner, config):
    """Return the commands until nothing is left to do. Those that are sent together are joined."""
    owner.update_config(config)
    sent = []
    commands = owner.step(0, ready=lambda _: True).commands
    while commands:
        sent.append("")
        for command in commands:
            starts = isinstance(command, BringOnline)
            sent[-1] += f"{'+' if starts else '-'}{command.resource}"
            state = ResourceState.ONLINE if starts else ResourceState.OFFLINE
            owner.handle_report(ResourceReported(resource=command.resource, epoch=1, state=state), 0)
        commands = owner.step(0, ready=lambda _: True).commands
    return sent


@pytest.fixture
def owner():
    running = OwnedGroups(N1, FailureQueue())
    assert ["+Outer", "+Inner", "+App"] == rounds(running, config_of(APP, INNER, OUTER))
    return running


def test_a_move(owner):
    move = Move(to=N2, cause=MoveCause.ADMIN, because="a test")
    assert ["-App", "-Inner", "-Outer"] == rounds(owner, config_of(APP, INNER, OUTER, move=move))


def test_a_failure_of_the_inner_disk(owner):
    assert ["-App", "-Inner", "+Inner", "+App"] == rounds(owner, config_of(APP, replace(INNER, fail_ticket=1), OUTER))


def test_a_new_disk_stops_nothing(owner):
    assert ["+Logs"] == rounds(owner, config_of(APP, INNER, OUTER, disk("Logs", "/srv/a/logs")))


def test_a_deletion(owner):
    tombstone = DeletedResource(
        name="", type="", group="A", group_name="A", node=N1, incarnation=1, change=1, pending_timeout_ms=1_000
    )
    deleted = dict.fromkeys(("App", "Inner", "Outer"), tombstone)
    assert ["-App", "-Inner", "-Outer"] == rounds(owner, replace(config_of(), deleted=deleted))


def test_a_suspension_keeps_the_order(owner):
    (suspension,) = owner.suspensions("a test", 0)
    assert ("Outer", "Inner") == suspension.held["App"].definition.depends_on


def test_only_disks_get_implied_providers(owner):
    for name in ("App", "Inner"):
        assert ["Outer"] == [provider.name for provider in owner.spec(name).providers if provider.name]


@pytest.mark.parametrize(
    ("disks", "required"),
    [
        ([replace(disk("Other", "/srv/a"), group="B")], ("/srv/a",)),
        ([replace(disk("Other", "/srv/b"), group="B")], ()),
        ([replace(disk("Other", "/srv/a"), group="B"), disk("Own", "/srv/a")], ()),
        ([replace(disk("Other", "/srv"), group="B"), disk("Own", "/srv/a")], ()),
    ],
)
def test_a_path_on_the_disk_of_another_group_is_a_required_mount(disks, required):
    owned = OwnedGroups(N1, FailureQueue())
    owned.update_config(config_of(*disks, member("App", CommandLine="app --data /srv/a/data")))

    assert owned.spec("App").required_mounts == required
