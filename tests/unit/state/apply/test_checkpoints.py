"""Checkpoints in the replicated configuration."""

from __future__ import annotations

import base64

import pytest

from clussvc.model.config import Config
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.reports import Report
from clussvc.state.apply import checkpoints
from clussvc.state.apply.checkpoints import save_checkpoint, set_checkpoints
from clussvc.state.apply.resources import delete_resource
from clussvc.state.resources.checkpoints import checkpoint_id, checkpoint_specs, size_limits
from clussvc.state.result import Accepted
from clussvc.state.updates import DeleteResource, SaveCheckpoint, SetCheckpoints
from tests.unit.groups.samples import N1, N2, cluster, group, node, resource

R = ResourceId("r")
CONF, KEY = "/etc/shop.conf", "/etc/shop.key"


@pytest.fixture
def config() -> Config:
    """NODE1 owns the group of R, which has two checkpoints."""
    made = cluster(node(1), node(2), group("WEB", 1), resource("r", "WEB"), resource("s", "WEB"))
    return done(set_checkpoints(made, SetCheckpoints(resource=R, add=(CONF, KEY))))


def done(result: Accepted | Report) -> Config:
    assert isinstance(result, Accepted), result
    return result.config


def saved(config: Config, path: str, content: str, by: NodeId = N1) -> Accepted | Report:
    return save_checkpoint(config, SaveCheckpoint(checkpoint=checkpoint_id(R, path), node=by, content=content))


def test_saved_content_is_sent_only_to_other_nodes(config: Config) -> None:
    """The node that saved the content already has it or a newer version."""
    config = done(saved(config, CONF, "new"))

    assert [("new", 1), ("", 0)] == [(each.content, each.version) for each in checkpoint_specs(config, R, N2)]
    assert ["", ""] == [each.content for each in checkpoint_specs(config, R, N1)]
    assert () == checkpoint_specs(config, ResourceId("s"), N1)


def test_only_the_owner_can_save(config: Config) -> None:
    """Saves from other nodes and saves of removed checkpoints are late and ignored."""
    assert config is done(saved(config, CONF, "late", by=N2))
    without = done(set_checkpoints(config, SetCheckpoints(resource=R, remove=(CONF,))))
    assert without is done(saved(without, CONF, "late"))


def test_adding_again_keeps_what_was_saved(config: Config) -> None:
    config = done(saved(config, KEY, "readable"))
    assert config is done(set_checkpoints(config, SetCheckpoints(resource=R, add=(KEY,))))


def test_checkpoints_are_deleted_with_their_resource(config: Config) -> None:
    assert {} == done(delete_resource(config, DeleteResource(resource=R))).checkpoints


@pytest.mark.parametrize(
    ("limit", "words"),
    [
        ("CHECKPOINT_BYTES_MAX", "this path is 10"),
        ("RESOURCE_CHECKPOINT_BYTES_MAX", "this resource is 10"),
        ("CHECKPOINT_BYTES_SUM_MAX", "all resources together is 10"),
    ],
)
def test_size_limits(config: Config, monkeypatch: pytest.MonkeyPatch, limit: str, words: str) -> None:
    config = done(saved(config, KEY, "MTIzNDU="))
    monkeypatch.setattr(checkpoints, limit, 10)
    done(saved(config, CONF, "MTIzNDU="))
    refused = saved(config, CONF, "MTIzNDU2Nzg5MDE=")
    assert isinstance(refused, Report) and words in refused.message


@pytest.mark.parametrize(
    ("path", "words"),
    [
        ("HKLM\\Software\\Shop", "is a Windows path"),
        ("Software\\Shop", "is a Windows path"),
        ("C:\\shop.ini", "is a Windows path"),
        ("shop.conf", "not the absolute path"),
        ("/etc", "below"),
        ("/etc/", "below"),
        ("/etc/../shadow", "below"),
    ],
)
def test_invalid_paths_are_refused(config: Config, path: str, words: str) -> None:
    refused = set_checkpoints(config, SetCheckpoints(resource=R, add=(path,)))
    assert isinstance(refused, Report) and words in refused.message


def test_monitor_gets_the_limit_that_apply_enforces(config: Config) -> None:
    """The compressed bytes count, and not their base64 text."""
    kib = 256
    assert set(size_limits(config).values()) == {kib << 10}

    done(saved(config, CONF, base64.b64encode(bytes(kib << 10)).decode()))
    assert isinstance(saved(config, CONF, base64.b64encode(bytes((kib << 10) + 1)).decode()), Report)


def test_a_switch_to_encryption_keeps_the_saved_version(config: Config) -> None:
    config = done(saved(config, KEY, "readable"))
    switched = done(set_checkpoints(config, SetCheckpoints(resource=R, add=(KEY,), secret=True)))
    assert (True, "readable", 1) in [
        (each.secret, each.content, each.version) for each in checkpoint_specs(switched, R, N2)
    ]
