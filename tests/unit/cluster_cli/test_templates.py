"""Template files: the shipped ones are consistent, administrators can add their own, and mistakes are reported."""

from __future__ import annotations

import pytest

from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import CommandFailed
from clussvc.resources.catalogue import built_in_declarations
from clussvc.resources.manifests import PACKAGES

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
    """The administrator's template directory, with one template."""
    monkeypatch.setattr(templates, "ADDED", tmp_path)
    (tmp_path / "Mine.toml").write_text(GOOD)
    return tmp_path


@pytest.mark.parametrize("name", [each.name for each in templates.Templates(PACKAGES).all()])
def test_shipped_templates_use_existing_types_and_properties(name):
    types = {each.name: each for each in built_in_declarations()}
    for part in templates.Templates(PACKAGES).find(name).resources:
        assert all(types[part.type].property_named(each) for each in part.private), part
        assert {known.name for known in types[part.type].private if known.required} <= part.private.keys()


def made(values):
    """Return the names of the created resources, and their dependencies."""
    changes = templates.Templates(PACKAGES).find("mine").resources_for("G", values)
    return [args[0] for object_, method, args, _ in changes if method == "create"], [
        tuple(args) for object_, method, args, _ in changes if method == "add_dependency"
    ]


def test_conditional_resources_are_created_only_if_their_value_is_set(added):
    assert (["G IP"], []) == made({"address": "192.0.2.5/24"})
    assert (["G IP", "G Note"], [("G Note", "G IP")]) == made({"address": "192.0.2.5/24", "note": "n"})
    assert (["G Note"], []) == made({"address": "2001:db8::5/64", "note": "n"})


@pytest.mark.parametrize(("written", "meant"), [("{address.ipv6|note}", "n"), ("{note|sort}", "{note|sort}")])
def test_alternatives_in_braces_are_replaced_only_if_all_are_values(added, written, meant):
    (added / "Mine.toml").write_text(GOOD.replace("{note}", written))

    changes = templates.Templates(PACKAGES).find("mine").resources_for("G", {"address": "192.0.2.5/24", "note": "n"})

    assert f"'/run/{meant}'" in repr(changes)


BAD = [
    ("[values", "mine.toml cannot be used"),
    (GOOD.replace("description", "text"), "is missing the key 'description'"),
    (GOOD.replace("help =", "hlp ="), "unknown key 'hlp'; the keys are: help, default, kind"),
    (GOOD.replace("{note}", "{nota}"), "undeclared value 'nota'"),
    (GOOD.replace('when = "note"', 'when = "nota"'), "undeclared value 'nota'"),
    (GOOD.replace('type = "IP Address"', ""), "'type'"),
]


@pytest.mark.parametrize(("content", "words"), BAD, ids=[words for _, words in BAD])
def test_an_invalid_template_is_reported_with_its_file_name(added, content, words):
    (added / "Mine.toml").unlink()
    (added / "mine.toml").write_text(content)

    with pytest.raises(CommandFailed, match=r"mine\.toml") as refused:
        templates.Templates(PACKAGES).find("Mine")
    assert words in str(refused.value)


def test_an_added_template_overrides_a_shipped_one(added):
    (added / "postgresql.toml").write_text(GOOD)

    assert "A program at an address." == templates.Templates(PACKAGES).find("PostgreSQL").description


@pytest.mark.parametrize(
    ("name", "given"),
    [
        ("application", {"program": "serve"}),
        ("container", {"image": "app", "disk": "/dev/sdb"}),
        ("bgp", {"program": "serve"}),
        ("checked-address", {"check": "command", "target": "/bin/true"}),
    ],
)
def test_a_template_that_runs_a_program_needs_its_user(name, given):
    values = {"address": "192.0.2.5/32", **given}

    with pytest.raises(CommandFailed, match="user="):
        templates.Templates(PACKAGES).find(name).resources_for("G", values)
    assert "nobody" in repr(templates.Templates(PACKAGES).find(name).resources_for("G", {**values, "user": "nobody"}))
