"""The example of docs/plugins/declarations.md does what the page says, as an installed package."""

from __future__ import annotations

import re
from dataclasses import fields, replace
from pathlib import Path

import pytest
import yaml

from clussvc.admin.server import AdminServer
from clussvc.model.monitor_messages import OpenResource
from clussvc.model.resources.resource_type import TypeDeclaration
from clussvc.model.states import ResourceState
from clussvc.plugin.types import Capability, PropertyInfo
from clussvc.plugin.types.type_info import declaration_of
from tests.adapters.monitor.test_resource_api import informed
from tests.adapters.resources.conftest import Driver, spec
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import Cluster

PAGE = (Path(__file__).parents[2] / "docs/plugins/declarations.md").read_text(encoding="utf-8")
SOURCE = re.search(r'^```python title="motd.py"\n(.*?)^```$', PAGE, re.M | re.S)[1]


@pytest.fixture
def cluster(tmp_path, capsys):
    module = {}
    exec(SOURCE, module)
    made = Cluster(tmp_path, capsys)
    made.access.package_types.append(declaration_of(module["Motd"].info, package="motd"))
    made.access.value_problems = lambda *_: ()
    with AdminServer(made.access, made.socket):
        linux_style(made, "type register Motd")
        linux_style(made, "group create NEWS")
        linux_style(made, "resource create M --group NEWS --type Motd File=/run/motd Starts=3")
        yield made


def test_the_page_has_every_field_and_capability():
    names = {field.name for cls in (TypeDeclaration, PropertyInfo) for field in fields(cls)} - {"package"}

    assert [name for name in (*names, *Capability.__members__) if f"`{name}`" not in PAGE] == []


def test_values_are_parsed_shown_and_exported_by_their_traits(cluster):
    linux_style(cluster, "resource set M MaxAge=2h Lines=a=x,y,b=z")

    private = cluster.resource("M").private
    assert (private["MaxAge"], private["Lines"]) == (7200, ("a=x,y", "b=z"))
    assert "MaxAge=2h" in linux_style(cluster, "resource show M")
    exported = yaml.safe_load(linux_style(cluster, "config export"))["groups"]["NEWS"]["Resources"]["M"]
    assert set(exported["Parameters"]) == {"File", "Lines", "MaxAge"}


def test_a_change_is_answered_with_whether_it_needs_a_restart(cluster):
    linux_style(cluster, "group start NEWS")

    assert "now, without a restart" in linux_style(cluster, "resource set M MaxAge=1min")
    assert "needs a restart" in linux_style(cluster, "resource set M File=/run/other")


def test_the_monitor_reloads_only_reloadable_properties(tmp_path, monkeypatch):
    metadata = tmp_path / "site" / "motd-1.0.dist-info"
    metadata.mkdir(parents=True)
    (metadata.parent / "motd.py").write_text(SOURCE)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: motd\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text("[clussvc.resource_types]\nMotd = motd:Motd\n")
    monkeypatch.setenv("PYTHONPATH", str(metadata.parent))
    first, second = tmp_path / "first", tmp_path / "second"
    motd = spec("m", "Motd", File=str(first), Lines=("a=1",), MaxAge=5)
    driver = Driver(tmp_path / "run").start()
    try:
        assert driver.online(motd).state is ResourceState.ONLINE

        driver.send(OpenResource(spec=replace(motd, private={**motd.private, "MaxAge": 6})))
        informed(driver, "reloaded without going offline: MaxAge")
        driver.send(OpenResource(spec=replace(motd, private={**motd.private, "MaxAge": 6, "File": str(second)})))
        informed(driver, "this takes effect when it is next brought online: File")

        assert (first.read_text(), second.exists()) == ("a=1\nmax-age=6", False)
    finally:
        driver.finish()
