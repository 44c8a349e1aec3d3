"""Files that follow resources, as the log has them."""

from __future__ import annotations

import base64
from dataclasses import replace

import pytest

from clussvc.global_update import apply_checkpoint
from clussvc.global_update.apply_checkpoint import save_checkpoint, set_checkpoints
from clussvc.global_update.apply_resource import delete_resource
from clussvc.global_update.outcome import Done
from clussvc.global_update.update import DeleteResource, SaveCheckpoint, SetCheckpoints
from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.reports import Report
from clussvc.resources.checkpoints import checkpoint_id, room_for, told_to
from tests.unit.groups.samples import N1, N2, cluster, group, node, resource

R = ResourceId("r")
CONF, KEY = "/etc/shop.conf", "/etc/shop.key"


@pytest.fixture
def config() -> Config:
    """NODE1 owns the group of R, which two paths follow."""
    made = cluster(node(1), node(2), group("WEB", 1), resource("r", "WEB"), resource("s", "WEB"))
    return done(set_checkpoints(replace(made, level=1), SetCheckpoints(resource=R, add=(CONF, KEY))))


def done(result: Done | Report) -> Config:
    assert isinstance(result, Done), result
    return result.config


def saved(config: Config, path: str, content: str, by: NodeId = N1) -> Done | Report:
    return save_checkpoint(config, SaveCheckpoint(checkpoint=checkpoint_id(R, path), node=by, content=content))


def test_another_node_is_told_what_was_saved(config: Config) -> None:
    """Who saved it has it, or something newer."""
    config = done(saved(config, CONF, "new"))

    assert [("new", 1), ("", 0)] == [(each.content, each.version) for each in told_to(config, R, N2)]
    assert ["", ""] == [each.content for each in told_to(config, R, N1)]
    assert () == told_to(config, ResourceId("s"), N1)


def test_only_the_owner_knows(config: Config) -> None:
    """What others say is late, and so is a word on what follows no more."""
    assert config is done(saved(config, CONF, "late", by=N2))
    without = done(set_checkpoints(config, SetCheckpoints(resource=R, remove=(CONF,))))
    assert without is done(saved(without, CONF, "late"))


def test_adding_again_keeps_what_was_saved(config: Config) -> None:
    """A key that was stored readable is not kept so."""
    config = done(saved(config, KEY, "readable"))
    assert config is done(set_checkpoints(config, SetCheckpoints(resource=R, add=(KEY,))))
    hidden = done(set_checkpoints(config, SetCheckpoints(resource=R, add=(KEY,), secret=True)))
    assert "" == hidden.checkpoints[checkpoint_id(R, KEY)].content


def test_they_go_with_their_resource(config: Config) -> None:
    assert {} == done(delete_resource(config, DeleteResource(resource=R))).checkpoints


@pytest.mark.parametrize(
    ("limit", "words"),
    [
        ("CHECKPOINT_BYTES_MAX", "this path may have 10"),
        ("RESOURCE_CHECKPOINT_BYTES_MAX", "this resource may have 10"),
        ("CHECKPOINT_BYTES_SUM_MAX", "all resources together may have 10"),
    ],
)
def test_there_are_limits(config: Config, monkeypatch: pytest.MonkeyPatch, limit: str, words: str) -> None:
    config = done(saved(config, KEY, "12345"))
    monkeypatch.setattr(apply_checkpoint, limit, 10)
    done(saved(config, CONF, "12345"))
    refused = saved(config, CONF, "12345678901")
    assert isinstance(refused, Report) and words in refused.message


@pytest.mark.parametrize(
    ("path", "words"),
    [
        ("HKLM\\Software\\Shop", "is of Windows"),
        ("Software\\Shop", "is of Windows"),
        ("C:\\shop.ini", "is of Windows"),
        ("shop.conf", "no absolute path"),
        ("/etc", "below"),
        ("/etc/", "below"),
        ("/etc/../shadow", "below"),
    ],
)
def test_paths_that_follow_nothing(config: Config, path: str, words: str) -> None:
    refused = set_checkpoints(config, SetCheckpoints(resource=R, add=(path,)))
    assert isinstance(refused, Report) and words in refused.message


def test_older_nodes_could_not_read_them(config: Config) -> None:
    refused = set_checkpoints(replace(config, level=0), SetCheckpoints(resource=R, add=("/etc/other",)))
    assert isinstance(refused, Report) and "cluster /upgrade" in refused.message


@pytest.mark.parametrize(("level", "kib"), [(1, 192), (2, 256)])
def test_the_monitor_is_told_the_limit_that_the_log_enforces(config: Config, level: int, kib: int) -> None:
    """From level 2 on the compressed bytes count, and not their base64 text."""
    config = replace(config, level=level)
    assert set(room_for(config).values()) == {kib << 10}

    done(saved(config, CONF, base64.b64encode(bytes(kib << 10)).decode()))
    assert isinstance(saved(config, CONF, base64.b64encode(bytes((kib << 10) + 1)).decode()), Report)


def test_from_level_2_a_switch_to_encryption_keeps_the_saved_version(config: Config) -> None:
    config = done(saved(replace(config, level=2), KEY, "readable"))
    switched = done(set_checkpoints(config, SetCheckpoints(resource=R, add=(KEY,), secret=True)))
    assert (True, "readable", 1) in [(each.secret, each.content, each.version) for each in told_to(switched, R, N2)]
