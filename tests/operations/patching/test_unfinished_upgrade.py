"""A run does not upgrade clussvc before the previous upgrade is finished. The jobs are real, and apt is not."""

import json
from dataclasses import replace

import pytest

from clussvc import api
from clussvc.api.engine.typed_state import from_json
from clussvc.model.levels import LEVEL_MAX, LEVEL_MIN
from clussvc.model.patching.jobs import JobRequest
from clussvc.model.patching.runs import PATCH_TOPIC
from clussvc.rollouts.patching.node import host, job_main, jobs, packages
from clussvc.rollouts.patching.node.managers.apt import Apt
from tests.operations.harness import World
from tests.operations.test_patching import Patching, refusal

WAYS_FORWARD = ("cluster upgrade finish", "stop all nodes")


class FakeApt(Apt):
    """Offers the packages in the file ``offered``, and creates the file ``installed``."""

    def refresh(self):
        return ("true",)

    def download(self):
        return ("true",)

    def upgrade(self):
        return ("touch", str(self.root / "installed"))

    def pending(self, timeout_s=0):
        return dict.fromkeys((self.root / "offered").read_text().split(), "2")

    def offered(self):
        return {}

    def installed(self):
        return {}

    def versions(self):
        return {}


def launch(path, unit):
    job_main.Job(path, from_json(JobRequest, json.loads(path.with_suffix(".request").read_text()))).run()
    return ""


def set_level(world, level):
    world.access._config = replace(world.access.config(), level=level)


@pytest.fixture
def world(tmp_path, monkeypatch):
    """A cluster at the level of the previous release, in which this process answers for every machine."""
    monkeypatch.setattr(packages, "find_manager", lambda cluster: FakeApt(tmp_path))
    monkeypatch.setattr(packages, "reboot_reason", lambda *_: "")
    monkeypatch.setattr(host, "service_unit", lambda: "clussvc.service")
    monkeypatch.setattr(host, "starts_at_boot", lambda unit: True)
    monkeypatch.setattr(host, "running_units", set)
    monkeypatch.setattr(jobs, "_is_outdated", lambda: False)
    monkeypatch.setattr(jobs, "_launch", launch)
    world = World()
    inquire = world.access.inquire

    def answer(question, nodes=()):
        if question.get("topic") != PATCH_TOPIC:
            return inquire(question, nodes)
        return {node: jobs.answer_patch(world.access, tmp_path / node, {**question, "index": 0}) for node in nodes}

    world.access.inquire = answer
    set_level(world, LEVEL_MIN)
    (tmp_path / "offered").write_text("nginx clussvc")
    return world


def patch(world, nodes=None, **settings):
    world.finish(world.send(api.patch.run_with({"PatchReboot": "never", **settings}, nodes))["number"])
    return world.send(api.patch.report())


def test_the_preview_is_refused(world):
    refused = refusal(world, api.operation.preview(api.patch.run()))

    assert refused.code == "upgrade-incomplete"
    assert all(way in refused.message for way in WAYS_FORWARD)


@pytest.mark.parametrize("nodes", [None, ["NODE2"]])
def test_a_run_without_a_preview_stops_before_any_drain(world, tmp_path, nodes):
    report = patch(world, nodes)

    assert report["status"] == "failed"
    assert all(way in report["error"] for way in WAYS_FORWARD)
    assert {path.stem for path in tmp_path.glob("NODE*/*/*.json")} == {"check"}
    assert {node["state"] for node in world.send(api.node.status())} == {"Up"}


def test_a_package_that_the_hook_releases_is_not_installed(world, tmp_path):
    (tmp_path / "offered").write_text("nginx")

    report = patch(world, ["NODE2"], PatchBefore=f"echo nginx clussvc >{tmp_path}/offered")

    assert all(way in report["error"] for way in WAYS_FORWARD)
    assert not (tmp_path / "installed").exists()
    assert {node["state"] for node in world.send(api.node.status())} == {"Up"}


@pytest.mark.parametrize(("level", "offered"), [(LEVEL_MIN, "nginx"), (LEVEL_MAX, "nginx clussvc")])
def test_other_packages_and_the_next_upgrade_are_installed(world, tmp_path, level, offered):
    set_level(world, level)
    (tmp_path / "offered").write_text(offered)
    world.send(api.operation.preview(api.patch.run()))

    report = patch(world, ["NODE2"])

    assert report["status"] == "succeeded", report["error"]
    assert (tmp_path / "installed").exists()


def test_an_upgraded_coordinator_upgrades_the_nodes_of_the_previous_release():
    world = Patching()
    set_level(world, LEVEL_MIN)
    world.machines.facts["pending"] = ["clussvc"]

    world.send(api.operation.preview(api.patch.run()))

    assert world.patch()["status"] == "succeeded"
