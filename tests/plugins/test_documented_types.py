"""The types and templates in the documentation load, and need only the public interface."""

import re
from pathlib import Path

import pytest

from clussvc.plugin.commands import templates
from clussvc.plugin.replication import RebuildableType
from clussvc.plugin.sdk.catalogue import _checked
from clussvc.resources.manifests import PACKAGES

DOCS = Path(__file__).parents[2] / "docs"
PAGES = sorted(DOCS.glob("plugins/*.md"))
BLOCKS = [code for page in PAGES for code in re.findall(r"^```python.*?\n(.*?)^```", page.read_text(), re.M | re.S)]
TYPES = {re.search(r"^class (\w+)\(.*\n.*info = ", code, re.M)[1]: code for code in BLOCKS if "    info = " in code}


@pytest.mark.parametrize("name", TYPES)
def test_a_type_loads(name):
    namespace = {}
    exec(TYPES[name], namespace)

    assert namespace[name] is _checked(namespace[name].info.name, namespace[name])


def test_the_examples_import_only_the_public_interface():
    assert len(TYPES) >= 6
    assert [] == re.findall(r"from clussvc\.(?!plugin)\S+", "".join(BLOCKS))


def test_the_example_of_the_template_format_works(tmp_path, monkeypatch):
    page = (DOCS / "plugins/templates.md").read_text()
    (tmp_path / "motd.toml").write_text(re.search(r"```toml\n(.*?)```", page, re.S)[1])
    monkeypatch.setattr(templates, "ADDED", tmp_path)

    changes = templates.Templates(PACKAGES).find("motd").resources_for("WWW", {"address": "192.0.2.50/24"})

    assert ["create", "create", "add_dependency"] == [change.method for change in changes]


def test_a_data_directory_may_be_a_string(tmp_path):
    class Store(RebuildableType):
        data_directory = classmethod(lambda cls, values: values["Directory"])

    values = {"Directory": str(tmp_path / "data")}
    (tmp_path / "data").mkdir()

    Store.set_data_aside(values, "old")

    assert ["old"] == [kept.label for kept in Store.kept_data(values)]
