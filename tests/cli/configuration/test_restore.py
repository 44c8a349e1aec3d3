"""Restoring backups and exports after nodes have left, at any size, and despite wrong clocks."""

from __future__ import annotations

import os
import shlex

import pytest

from clussvc.admin.client import CommandRefused, connect
from clussvc.admin.operations.in_service import ServiceDriver
from clussvc.admin.server import AdminServer
from clussvc.service.backups.backup import KEYS, Backup, pack_backup
from clussvc.state.updates import DeleteGroup
from cluster_cli.inputs import documents
from cluster_cli.inputs.history_time import locate
from cluster_cli.main import execute
from tests.cli.fake_access import FakeAccess

APPLICATION = '/type:"Generic Application" /priv CommandLine=/bin/true'


class Cluster:
    def __init__(self, directory, capsys):
        self.access, self.directory, self.capsys = FakeAccess(), directory, capsys
        self.socket = str(directory / "admin.sock")

    def __call__(self, *lines, status=0):
        for line in lines:
            code = execute(tuple(shlex.split(line)), json=False, socket_path=self.socket)
            output = "".join(self.capsys.readouterr())
            assert code == status, f"{line}: {output}"
        return output

    def backup(self):
        path = self.directory / "backup.zip"
        path.write_bytes(
            pack_backup(Backup(config=self.access.config(), index=1, at_ms=0, keys=dict.fromkeys(KEYS, b"")))
        )
        return path

    def file(self, text):
        (self.directory / "file.yaml").write_text(text)
        return self.directory / "file.yaml"

    def resource(self, name):
        return self.access.config().resource_named(name)

    def group(self, name):
        return self.access.config().group_named(name)


@pytest.fixture
def cluster(tmp_path, capsys):
    made = Cluster(tmp_path, capsys)
    with AdminServer(made.access, made.socket):
        made("group WEB /create /node:NODE1", f"res APP /create /group:WEB {APPLICATION}")
        yield made


def test_a_backup_is_restored_after_one_of_its_nodes_has_left(cluster):
    cluster("group WEB /setowners:NODE3,NODE2", "res APP /removeowner:NODE2", "node NODE3 /prop Description=third")
    cluster("group LAST /create /node:NODE3", f"res ONLY /create /group:LAST {APPLICATION}")
    cluster("res ONLY /removeowner:NODE1", "res ONLY /removeowner:NODE2", "group * /online")
    backup = cluster.backup()
    cluster("res APP /delete", "group WEB /delete", "res ONLY /delete", "group LAST /delete")
    cluster.access.kill("NODE3")
    cluster("node NODE3 /evict")
    assert cluster.access.config().node_named("NODE3") is None

    output = cluster(f"/restore:{backup} /yes")

    assert "Node NODE3 is no longer in the cluster" in output
    assert cluster.group("WEB").preferred_owners == (2,)
    assert tuple(cluster.resource("APP").possible_owners) == (1,)
    assert cluster.resource("APP").persistent_state
    assert "No possible owner of resource 'ONLY' is left" in output
    assert not cluster.resource("ONLY").persistent_state
    cluster(f"/restore:{backup} /yes", status=3)


def test_a_restore_names_what_it_keeps(cluster):
    backup = cluster.backup()
    assert "keeps" not in cluster(f"/restore:{backup} /yes", status=3)
    cluster("group NEW /create", f"res EXTRA /create /group:WEB {APPLICATION}")

    assert "not in the backup: group NEW, resource EXTRA." in cluster(f"/restore:{backup} /yes", status=3)
    assert "keeps" not in cluster(f"/restore:{backup} /yes /prune")


@pytest.mark.parametrize("prune", ["", "/prune"])
def test_a_restore_renames_objects_back_instead_of_replacing_them(cluster, prune):
    backup, before = cluster.backup(), (cluster.group("WEB").id, cluster.resource("APP").id)
    cluster("group WEB /rename:SHOP", "res APP /rename:TILL", 'network "Cluster Network 1" /rename:LAN')

    cluster(f"/restore:{backup} /yes {prune}")

    assert (cluster.group("WEB").id, cluster.resource("APP").id) == before
    assert cluster.access.config().network_named("Cluster Network 1")


def test_a_restore_follows_objects_whose_names_were_swapped_or_reused(cluster):
    cluster(f"res TWO /create /group:WEB {APPLICATION}")
    backup, before = cluster.backup(), (cluster.group("WEB").id, cluster.resource("APP").id, cluster.resource("TWO").id)
    cluster(
        "res APP /ren:X", "res TWO /ren:APP", "res X /ren:TWO", "group WEB /ren:OLD", "group WEB /create /node:NODE2"
    )
    newer = cluster.group("WEB").id

    cluster(f"/restore:{backup} /yes")

    assert (cluster.group("WEB").id, cluster.resource("APP").id, cluster.resource("TWO").id) == before
    assert cluster.access.config().groups[newer].name.startswith("WEB (")


def test_the_export_of_a_type_with_a_secret_is_applied_with_prune(cluster):
    cluster('restype "Generic Script" /priv Password=hunter22', f"/export:{cluster.directory}/export.yaml")

    cluster(f"/apply:{cluster.directory}/export.yaml /prune /yes", status=3)


@pytest.mark.parametrize("parameters", ["Password:hunter22", "{Password:hunter22}", "{Password: !hunter22 }"])
def test_a_mistyped_password_is_refused_and_not_quoted(cluster, parameters):
    path = cluster.file(f"groups:\n  WEB:\n    Parameters: {parameters}\n")

    assert "hunter22" not in cluster(f"/apply:{path} /yes", status=13 if "!" in parameters else 87)


def test_a_group_is_pruned_after_its_resources_have_moved_out(cluster):
    path = cluster.file("groups: {NEW: {Resources: {APP: {Parameters: {CommandLine: /bin/true}}}}}")

    cluster(f"/apply:{path} /prune /yes")

    assert cluster.group("WEB") is None
    assert cluster.resource("APP").group == cluster.group("NEW").id


@pytest.mark.suite("exhaustive")
def test_a_configuration_larger_than_a_message_is_exported_and_restored(cluster):
    values = {f"P{number}": f"{number} ä".ljust(60_000, "x") for number in range(72)}
    words = [f"{name}={value}" for name, value in values.items()]
    for start in range(0, len(words), 8):
        assert not execute(("group", "WEB", "/priv", *words[start : start + 8]), json=False, socket_path=cluster.socket)
    backup, export = cluster.backup(), cluster.directory / "export.yaml"
    cluster(f"/export:{export}")
    assert export.stat().st_size > 4 << 20

    cluster("res APP /delete", "group WEB /delete", f"/restore:{backup} /yes")

    assert cluster.group("WEB").private == values
    cluster(f"/apply:{export}", status=3)
    with connect(socket_path=cluster.socket) as library:
        document = library.call("Configuration", "export")
        assert not library.call("Configuration", "compare", document)["changed"]
        for keywords in ({"download": 0}, {"upload": [5, "AAAA"]}, {"upload": "x"}, {"uploaded": True}):
            with pytest.raises(CommandRefused):
                library.call("Configuration", "export", **keywords)


def test_steps_are_split_by_size(cluster):
    groups = {f"G{number}": {"Parameters": {"Text": "x" * 50_000}} for number in range(12)}

    cluster(f"/apply:{cluster.file(documents.to_yaml({'groups': groups}))} /yes")

    assert all(map(cluster.group, groups))


def test_the_client_applies_a_document_that_is_too_large_for_an_operation(cluster):
    groups = {f"G{number}": {"Parameters": {"Text": f"x{os.urandom(25_000).hex()}"}} for number in range(12)}

    assert "makes the steps itself" in cluster(f"/apply:{cluster.file(documents.to_yaml({'groups': groups}))} /yes")

    assert all(map(cluster.group, groups))
    assert not cluster.access.config().operations


def test_a_parallel_group_is_removed(cluster):
    backup = cluster.backup()
    cluster("group PAR /create /prop GroupType=parallel", f"res P /create /group:PAR {APPLICATION}", "group PAR /on")

    assert "- group PAR" in cluster(f"/restore:{backup} /prune /whatif")
    cluster(f"/restore:{backup} /prune /yes")

    assert not [each for each in cluster.access.config().groups.values() if each.name.startswith("PAR")]


def test_a_failure_after_the_first_step_reports_the_completed_steps(cluster, monkeypatch):
    path = cluster.file(documents.to_yaml({"groups": {f"G{number}": {} for number in range(501)}}))
    commit = ServiceDriver.commit

    def with_a_rival(driver, progress, change=None):
        if change and cluster.group("G0"):
            cluster.access.execute(DeleteGroup(group=cluster.group("G0").id))
        commit(driver, progress, change)

    monkeypatch.setattr(ServiceDriver, "commit", with_a_rival)
    output = cluster(f"/apply:{path} /yes", status=5023 & 0xFF)

    assert "1 of 2 steps are done" in output
    assert "nothing was done" not in output.casefold()
    assert cluster.group("G499")


def test_prune_ignores_sections_that_the_file_lacks(cluster):
    cluster("/priv MetricsPort=9343")

    cluster(f"/apply:{cluster.file('groups: {}')} /prune /yes")

    assert "MetricsPort" in cluster.access.config().private
    assert cluster.group("WEB") is None


def test_hand_written_variants_are_accepted(cluster):
    cluster("res APP /removeowner:NODE2")
    text = """```yaml
Groups:
  WEB:
    AntiAffinityClassNames: a, b
    Description: one, two
    PreferredOwners: NODE2, NODE1
    resources:
      APP:
        Checkpoints: /etc/a, /etc/b
        PossibleOwners:
```
"""
    cluster(f"/apply:{cluster.file(text)} /yes")

    group = cluster.group("WEB")
    assert (group.anti_affinity, group.description, group.preferred_owners) == (("a", "b"), "one, two", (2, 1))
    assert sorted(each.path for each in cluster.access.config().checkpoints.values()) == ["/etc/a", "/etc/b"]
    assert "NODE2" in cluster("res APP /listowners")


@pytest.mark.parametrize(
    ("text", "cause"),
    [
        ("groups:\n  WEB:\n    Resources:\n      APP:\n        PossibleOwners: *\n", "line 5: .* write '\\*'"),
        ("groups: {}\n---\nnodes: {}\n", "line 2: a second YAML document"),
        ("groups:\n  WEB:\n    Description:\u00a0x\n", "line 3: it has a no-break space"),
        ("groups:\n  WEB:\n    A: 1\n    Description:\u00a0x\n    B: 1\n", "line 4: it has a no-break space"),
        ("groups:\n\u00a0\u00a0WEB: {}\n", "line 2: it has a no-break space"),
        ("groups: {}\n```\nSome text\n", "line 2: this is the fence"),
    ],
)
def test_a_syntax_error_names_its_cause(text, cause):
    with pytest.raises(ValueError, match=cause):
        documents.parse_yaml(text)


def test_a_no_break_space_in_a_value_survives_the_export():
    document = {"cluster": {"Description": "Note:\u00a0x"}}
    assert documents.parse_yaml(documents.to_yaml(document)) == document


@pytest.mark.parametrize(
    ("minutes", "last", "doubtful"),
    [
        ([1, 5, 10, 15], 1, []),
        ([1, 5, 10, 15, 3], 1, []),  # One slow clock, later.
        ([1, 999, 4, 5, 10, 11], 3, []),  # One fast clock, earlier.
        ([1, 2, 5, 6, 0], 3, [4]),
        ([1, 10, 7], 0, [1, 2]),
        ([1, 5.02, 5.01, 10], 2, []),  # Ordinary skew.
    ],
)
def test_a_time_is_located_by_the_order_of_events(minutes, last, doubtful):
    events = [{"cursor": cursor, "at_ms": round(each * 60_000)} for cursor, each in enumerate(minutes)]

    found = locate(events, 8 * 60_000)

    assert (found.event["cursor"], [each["cursor"] for each in found.doubtful]) == (last, doubtful)
