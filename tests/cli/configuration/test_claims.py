"""A second claim to a unit, directory, port, disk or address is refused, for every type and by every command."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from clussvc.admin.handlers.support.probes import probe_groups
from clussvc.admin.server import AdminServer
from clussvc.diagnostics.validate.claims import claim_findings
from clussvc.model.errors import ClusterError
from clussvc.model.resources.claims import parse_claim
from clussvc.resources.catalogue import built_in_declarations, installed_types
from clussvc.resources.types.ocf.claims import CLAIMED
from clussvc.service.resource_types.inspector import TypeInspector
from cluster_cli.main import execute
from tests.cli.fake_access import FakeAccess

SCRIPTS = Path(__file__).parents[3] / "resource_scripts"

CLAIM_NOTHING = {
    "they hold nothing of their own": "Application Backup, BGP Route, Health Check, Leadership, MariaDB Primary, "
    "Message Trigger, MariaDB Reader, Node Address, Notify Command, PgBouncer Control, PostgreSQL Leader, "
    "PostgreSQL Reader, Scheduled Task",
    "their properties do not say what they use": "BGP Speaker, Generic Application",
    "find_violations refuses a second resource for the same database": "MariaDB Database, PostgreSQL Database",
    "several may share a server": "File Server, File Share, Kernel NFS Share, NFS Share",
}


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path, capsys):
    def command(line, *more, status=0):
        result = execute((*line.split(), *more), json=False, socket_path=socket)
        output = " ".join("".join(capsys.readouterr()).split())
        assert bool(status) == bool(result), output
        return output

    socket = str(tmp_path / "admin.sock")
    with AdminServer(access, socket):
        command("group A /create")
        command("group B /create")
        yield command


def create(run, name, group, type_name, values, status=0):
    return run(f"res {name} /create /group:{group}", f"/type:{type_name}", "/priv", *values.split(), status=status)


def test_every_type_declares_claims_or_has_a_reason():
    exempt = {name for names in CLAIM_NOTHING.values() for name in names.split(", ")}
    for info in built_in_declarations():
        of_type = installed_types().find(info.name)
        assert bool(info.claims or of_type.claimed or "claims" in vars(of_type)) != (info.name in exempt), info.name
        assert vars(of_type).get("claimed", {}).keys() <= {each.name for each in info.private}


@pytest.mark.parametrize(
    ("first", "second", "what"),
    [
        (("Generic Service", "ServiceName=twice"), ("Generic Service", "ServiceName=twice.service"), "unit"),
        (("PostgreSQL", "DataFolder=/srv/a"), ("PostgreSQL", "DataFolder=/srv//a/"), "directory /srv/a"),
        (("PostgreSQL", "DataFolder=/srv/a"), ("Print Spooler", "DefaultSpoolDirectory=/srv/a"), "directory"),
        (
            ("Physical Disk", "Disk=/dev/a MountPoint=/srv/a"),
            ("Physical Disk", "Disk=/dev/b MountPoint=/srv/a"),
            "mount",
        ),
        (
            ("Physical Disk", "Disk=/dev/a MountPoint=/srv/a"),
            ("Physical Disk", "Disk=/dev/a MountPoint=/srv/b"),
            "disk",
        ),
    ],
)
def test_a_second_claim_is_refused_and_names_the_first(run, access, first, second, what):
    create(run, "one", "A", *first)
    before = access.config().resources

    output = create(run, "two", "B", *second, status=1)

    assert "Resource 'two' cannot" in output and f"the {what}" in output
    assert "resource 'one'" in output
    assert before == access.config().resources


@pytest.mark.parametrize(("values", "what"), [("port=5433 folder=/var/lib/postgresql/SQL", "directory"), ("", "port")])
def test_a_template_is_judged_as_a_whole(run, values, what):
    run("group SQL /create /template:postgresql-ha address=192.0.2.50/24")
    second = "group TWO /create /template:postgresql-ha address=192.0.2.60/24"

    assert f"Choose another {what}" in run(f"{second} {values}", status=1)
    run(f"{second} port=5433")


def test_groups_on_separate_nodes_may_name_one_unit_until_they_could_meet(run):
    create(run, "one", "A", "Generic Service", "ServiceName=web")
    create(run, "two", "B", "Generic Service", "ServiceName=other")
    assert "no possible owner in common" in run("res two /priv ServiceName=web", status=1)
    for line in ("one /removeowner:NODE2", "one /removeowner:NODE3", "two /removeowner:NODE1"):
        run(f"res {line}")
    run("res two /priv ServiceName=web")

    assert "cannot use the unit" in run("res two /addowner:NODE1", status=1)


@pytest.mark.parametrize("script", ["mariadb", "redis", "mosquitto", "session_directory"])
def test_a_conflicting_default_is_a_note_and_fails_validation_until_it_is_changed(run, access, script):
    create(run, "disk", "A", "Physical Disk", "Disk=/dev/a MountPoint=/srv/a")
    access.check_config = lambda *_: ()
    create(run, "ip", "A", "IP Address", "Address=192.0.2.7 SubnetMask=24")
    for name in ("one", "two"):
        create(run, name, "A", "Generic Script", f"ScriptFilepath={SCRIPTS / script}.py")
        notes = run(f"res {name} /adddep:disk") + run(f"res {name} /adddep:ip")

    assert "cannot use the directory /srv/a/" in notes
    assert len(list(claim_findings(access.config(), probe_groups(access, access.config(), [])))) == 2
    run("res two /priv Folder=second")
    run("res two /priv Port=9")
    assert list(claim_findings(access.config(), probe_groups(access, access.config(), []))) == []
    assert "cannot use the port 9" in run("res one /priv Port=9", status=1)


def test_a_mistake_in_one_script_leaves_the_claims_of_the_others(tmp_path):
    broken = tmp_path / "broken.py"
    broken.write_text(
        "def claims(values):\n    raise KeyError('Port')\nlooks_alive = is_alive = lambda resource: True\n"
    )
    inspector = TypeInspector()
    try:
        wrong, right = inspector.claims(
            [("Generic Script", {"ScriptFilepath": str(path)}) for path in (broken, SCRIPTS / "redis.py")]
        )
    finally:
        inspector.close()

    assert ([None], ["directory:redis", "port:6379"]) == (list(map(parse_claim, wrong)), right)


@pytest.mark.parametrize(("agent", "name"), [(agent, name) for agent, names in CLAIMED.items() for name in names])
def test_an_ocf_agent_cannot_claim_what_another_resource_has(run, access, agent, name):
    access.value_problems = lambda *_: ()
    disk, kind = ("Physical Disk", "Disk=/dev/a MountPoint=/srv/a"), CLAIMED[agent][name]
    value, first = {
        "address": ("192.0.2.7", ("IP Address", "Address=192.0.2.7 SubnetMask=24")),
        "mount point": ("/srv/a/", disk),
        "disk": ("/dev/a fstype=ext4", disk),
        "directory": ("/srv/a", ("PostgreSQL", "DataFolder=/srv/a")),
        "node port": ("6379", ("OCF Agent", "Agent=redis")),
        "file": ("/etc/a", ("OCF Agent", f"Agent={agent} {name}=/etc/a")),
    }[kind]
    create(run, "one", "A", *first)

    output = create(run, "two", "B", "OCF Agent", f"Agent=ocf:heartbeat:{agent} {name}={value}", status=1)

    assert f"cannot use the {kind.removeprefix('node ')}" in output and "resource 'one'" in output


@pytest.mark.parametrize(
    "values",
    [
        "Agent=IPaddr2 ip=192.0.2.7 nic=lo",
        "Agent=Filesystem device=nas:/a fstype=nfs directory=/srv/{0}",
        "Agent=Filesystem device=/dev/a fstype=btrfs options=subvol={0} directory=/srv/{0}",
    ],
)
def test_ocf_agents_may_share_what_is_not_exclusive(run, access, values):
    access.value_problems = lambda *_: ()
    for group in "AB":
        assert "cannot use" not in create(run, f"in{group}", group, "OCF Agent", values.format(group))


def test_a_refusal_uses_the_documented_name_of_the_type(run):
    assert "type PostgreSQL Replica" in create(run, "one", "A", "PostgreSQL Replica", "Foldr=/a", status=1)


def test_a_failed_query_is_neither_taken_for_no_claim_nor_cached(monkeypatch):
    answers = [ClusterError("cannot-ask", "systemd is busy", retryable=True), ["unit:a.service"]]
    monkeypatch.setattr(installed_types().find("Generic Service"), "claims", Mock(side_effect=answers))
    inspector, questions = TypeInspector(), [("Generic Service", {"ServiceName": "a"})]

    with pytest.raises(ClusterError, match="systemd is busy"):
        inspector.claims(questions)
    assert inspector.claims(questions) == [["unit:a.service"]]
