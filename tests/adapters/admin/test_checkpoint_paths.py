"""Paths of checkpoints and mount points, as an administrator types them."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.admin.checks.checkpoint_paths import path_refusal
from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.admin.server import AdminServer
from clussvc.model.objects.resources import Checkpoint
from clussvc.model.resources.resource_type import RegisteredType
from clussvc.model.states import ResourceState
from clussvc.plugin.types.type_info import declaration_of
from clussvc.resources.types.disk.physical_disk import PhysicalDisk
from clussvc.state.hooks.views import Change, ClusterView
from clussvc.state.resources.checkpoints import checkpoint_id
from tests.adapters.admin.test_configuration import apply, cluster
from tests.cli.fake_access import FakeAccess
from tests.unit.groups import samples
from tests.unit.groups.test_probing import Nodes

__all__ = ["cluster"]


def listed(cluster: ClusterClient) -> list[list[str]]:
    return [[each["path"] for each in cluster.call("Resource", "checkpoints", "A", key)] for key in (False, True)]


def test_a_trailing_slash_is_ignored_and_a_pattern_is_refused(cluster: ClusterClient) -> None:
    cluster.change("Resource", "add_checkpoints", "A", ["/etc//shop.d/"], False)
    cluster.change("Resource", "remove_checkpoints", "A", ["/etc/a/"], False)
    with pytest.raises(CommandRefused, match="is a pattern"):
        cluster.change("Resource", "add_checkpoints", "A", ["/etc/redis/*.conf"], False)
    assert listed(cluster) == [["/etc/shop.d"], []]


def test_a_document_switches_a_path_in_both_directions(cluster: ClusterClient) -> None:
    for files, keys in (([], ["/etc/a"]), (["/etc/a"], [])):
        document = cluster.call("Configuration", "export")
        document["groups"]["WEB"]["Resources"]["A"] |= {"Checkpoints": files, "CryptoCheckpoints": keys}
        apply(cluster, document)
        assert listed(cluster) == [files, keys]


def test_an_offline_resource_keeps_its_saved_checkpoint_when_encryption_changes() -> None:
    resource = samples.resource("R", "G", state=ResourceState.OFFLINE)
    saved = Checkpoint(id=checkpoint_id("R", "/etc/k"), resource="R", path="/etc/k", content="x")
    config, remarks = replace(samples.cluster(samples.group("G", 1), resource), checkpoints={saved.id: saved}), []

    assert path_refusal(Nodes(config), resource, ["/etc/k"], remarks, secret=True) is None
    assert "stays unencrypted" in remarks[0]


@pytest.mark.parametrize(
    ("owner", "online", "refused", "warned"), [(1, True, True, False), (1, False, False, True), (2, True, False, False)]
)
def test_the_mount_point_of_another_disk_is_refused_or_warned_of(
    owner: int, online: bool, refused: bool, warned: bool
) -> None:
    mine = replace(samples.resource("A", "G", 1), type="Physical Disk", private={"MountPoint": "/srv/b/"})
    other = replace(samples.resource("B", "G", owner), type="Physical Disk", private={"MountPoint": "/srv/b"})
    config = samples.cluster(samples.group("G", 1), mine, replace(other, persistent_state=online))
    types = {"physical disk": RegisteredType(declaration=declaration_of(PhysicalDisk.info))}
    disk = ClusterView(replace(config, types=types)).resource(mine.name)

    kinds = {verdict.kind for verdict in PhysicalDisk.check_change(Change(new=disk, old=disk, names=("MountPoint",)))}

    assert (refused, warned) == ("refusal" in kinds, "warning" in kinds)


def test_the_listed_size_is_the_one_that_counts_against_the_limits(tmp_path, monkeypatch) -> None:
    access = FakeAccess()
    with AdminServer(access, tmp_path / "s"), connect(socket_path=str(tmp_path / "s")) as client:
        client.change("Resource", "create", "A", "Generic Application", "Cluster Group", False, [], [])
        client.change("Resource", "add_checkpoints", "A", ["/etc/a"], False)
        config = access.config()
        saved = {key: replace(checkpoint, content="AAAAAAAA") for key, checkpoint in config.checkpoints.items()}
        monkeypatch.setattr(access, "config", lambda: replace(config, checkpoints=saved))

        assert 6 == client.call("Resource", "checkpoints", "A")[0]["bytes"]
