"""Removal of secret files with their resource."""

from types import SimpleNamespace

import pytest

from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.states import ResourceState
from clussvc.model.user_input.config_files import ConfigFile
from clussvc.plugin.paths import recorded_files, remember_secret_files
from clussvc.resources.types.application.file_writer import write_files
from clussvc.service.workers.sweeper import Sweeper
from tests.unit.groups.samples import BUILT_IN_TYPES


class Node:
    """Node 1, whose service is started anew for each sweep."""

    def __init__(self, directory):
        self.run, self.key, self.settings = directory / "run", directory / "tls.key", directory / "app.conf"
        self.run.mkdir()
        self.values = {
            "CurrentDirectory": str(directory),
            "SecretConfigFiles": (ConfigFile(path="tls.key", content="secret").item,),
            "ConfigFiles": (ConfigFile(path="app.conf", content="public").item,),
        }

    def handle(self, key):
        return SimpleNamespace(id=key, base_name="app", run_folder=self.run / "default")

    def sweep(self, *, owner=2, is_member=True, **resources):
        online = {
            key: Resource(id=key, name=key, type="t", group="g", private=values, state=ResourceState.ONLINE)
            for key, values in resources.items()
        }
        config = Config(
            cluster="c",
            name="C",
            level=LEVEL_MAX,
            types=BUILT_IN_TYPES,
            groups={"g": Group(id="g", name="G", owner=owner)},
            resources=online,
        )
        Sweeper(self.run, 1, lambda: config, lambda: is_member).sweep_secrets()


@pytest.fixture
def node(tmp_path):
    node = Node(tmp_path)
    write_files(node.handle("app#1"), node.values)
    return node


def test_a_secret_file_goes_with_its_resource(node):
    node.sweep(app=node.values)
    node.sweep(is_member=False)
    assert node.key.exists()

    node.sweep()

    assert not node.key.exists()
    assert node.settings.exists()
    assert not list(recorded_files(node.run))


def test_a_removed_item_stays_only_while_the_program_runs_here(node):
    node.sweep(app={}, owner=1)
    assert node.key.exists()

    node.sweep(app={}, owner=2)
    assert not node.key.exists()


def test_a_file_that_another_resource_declares_goes_with_that_one(node):
    node.sweep(other=node.values)
    assert node.key.exists()

    node.sweep()
    assert not node.key.exists()


def test_releases_in_new_directories_leave_one_record(node, tmp_path):
    write_files(node.handle("app"), {**node.values, "CurrentDirectory": str(tmp_path / "2")})

    assert [file.path for file in recorded_files(node.run)] == [str(tmp_path / "2/tls.key")]


def test_what_somebody_else_has_put_there_stays(node):
    node.key.write_text("the administrator's own key")

    node.sweep()

    assert node.key.exists()


def test_a_type_s_file_stays_for_the_resource_that_took_its_directory(node, tmp_path):
    password = tmp_path / "password"
    password.write_text("secret")
    for key in ("first#1", "second#1"):
        remember_secret_files(node.handle(key), password, tmp_path / "never written")

    node.sweep(second={})
    assert password.exists()

    node.sweep()
    assert not password.exists()
    assert not list(recorded_files(node.run))
