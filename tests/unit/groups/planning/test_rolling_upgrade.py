"""Following the steps that ``cluster /update`` prints completes a rolling upgrade, one node at a time."""

from dataclasses import replace

from clussvc.diagnostics.explain.rolling_upgrade import _version_key, next_steps
from clussvc.groups.planning.drain import drain, resume
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from tests.unit.groups.planning.test_drain import CLUSTER, made
from tests.unit.groups.samples import NOW_MS


def test_following_the_steps_upgrades_every_node():
    config, restarted = CLUSTER, []
    versions_by_node = {each.name: {"runs": "0.9", "installed": "0.9"} for each in config.nodes.values()}
    versions_by_node["NODE2"]["installed"] = "0.10"
    for _ in range(3 * len(versions_by_node)):
        match next_steps(config, versions_by_node, NOW_MS)[-1].replace(":", "").split():
            case [_, _, "drain", name, *_]:
                config = made(config, drain(config, config.node_named(name)).update)
            case [_, _, "resume", name]:
                config = made(config, resume(config, config.node_named(name)))
            case ["On", name, *_]:
                assert [each.name for each in config.nodes.values() if each.paused] == [name]
                versions_by_node[name] = {"runs": "0.10", "installed": "0.10"}
                restarted.append(name)
    assert restarted[:3] == ["NODE2", "NODE1", "NODE3"]
    assert next_steps(replace(config, level=LEVEL_MIN), versions_by_node, NOW_MS)[0].startswith(
        "cluster upgrade finish"
    )
    assert not next_steps(replace(config, level=LEVEL_MAX), versions_by_node, NOW_MS)


def test_a_development_version_comes_before_its_release():
    versions = ["0.1.0", "0.3.0.dev0", "0.3.0", "0.10.0"]
    assert sorted(["0.10.0", "0.3.0", "0.3.0.dev0", "0.1.0"], key=_version_key) == versions


def test_package_versions_sort_as_the_package_manager_sorts_them():
    versions = ["0.1.0-717", "0.3.0~dev999-1", "0.3.0~dev1210-1", "0.3.0-1", "0.3.0-2", "0.3.1~dev1300-1"]

    assert sorted([*versions[3:], *versions[:3]], key=_version_key) == versions
