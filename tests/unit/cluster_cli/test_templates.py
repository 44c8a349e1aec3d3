"""Templates as files: those of the product hold together, an administrator adds others, and mistakes are named."""

from __future__ import annotations

import pytest

from clussvc.resources.types.catalogue import built_in_declarations
from cluster_cli import templates
from cluster_cli.session import Failed

GOOD = """
description = "A program at an address."
[values]
address = { kind = "address", help = "an address" }
note = { default = "", help = "a note" }
[[resources]]
name = "{group} IP"
type = "IP Address"
private = { Address = "{address.host}", SubnetMask = "{address.prefix}" }
when = "address.ipv4"
[[resources]]
name = "{group} Note"
type = "Marker File"
private = { Path = "/run/{note}" }
when = "note"
needs = ["{group} IP", "{group} Other"]
"""


@pytest.fixture
def added(tmp_path, monkeypatch):
    """The folder of the administrator, with one template."""
    monkeypatch.setattr(templates, "ADDED", tmp_path)
    (tmp_path / "Mine.toml").write_text(GOOD)
    return tmp_path


@pytest.mark.parametrize("name", [each.name for each in templates.every()])
def test_what_is_shipped_fits_the_types(name):
    """Every type and every property is one of the product."""
    types = {each.name: each for each in built_in_declarations()}
    for part in templates.find(name).resources:
        assert all(types[part.type].property_named(each) for each in part.private), part
        assert {known.name for known in types[part.type].private if known.required} <= part.private.keys()


def made(said):
    """The names of the resources, and who needs whom."""
    changes = templates.find("mine").resources_for("G", said)
    return [args[0] for object_, method, *args in changes if method == "create"], [
        tuple(args) for object_, method, *args in changes if method == "add_dependency"
    ]


def test_only_what_is_wanted_is_made(added):
    assert (["G IP"], []) == made({"address": "192.0.2.5/24"})
    assert (["G IP", "G Note"], [("G Note", "G IP")]) == made({"address": "192.0.2.5/24", "note": "n"})
    assert (["G Note"], []) == made({"address": "2001:db8::5/64", "note": "n"})


BAD = [
    ("[values", "mine.toml cannot be used"),
    (GOOD.replace("description", "text"), "says nothing of 'description'"),
    (GOOD.replace("help =", "hlp ="), "'hlp' is none of: help, default, kind"),
    (GOOD.replace("{note}", "{nota}"), "uses 'nota'"),
    (GOOD.replace('when = "note"', 'when = "nota"'), "uses 'nota'"),
    (GOOD.replace('type = "IP Address"', ""), "'type'"),
]


@pytest.mark.parametrize(("content", "words"), BAD, ids=[words for _, words in BAD])
def test_a_file_that_cannot_be_used_is_named(added, content, words):
    (added / "Mine.toml").unlink()
    (added / "mine.toml").write_text(content)

    with pytest.raises(Failed, match=r"mine\.toml") as refused:
        templates.find("Mine")
    assert words in str(refused.value)


def test_an_administrator_replaces_a_shipped_one(added):
    (added / "postgresql.toml").write_text(GOOD)

    assert "A program at an address." == templates.find("PostgreSQL").description
