"""The forms that follow from a package's actions."""

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.actions import Action
from clussvc.resources.manifests import BUILT_IN, PACKAGES
from cluster_cli.console.forms import action_forms
from cluster_cli.console.forms.action_forms import forms_of


def offered_commands():
    forms = [form for manifest in BUILT_IN for kind in ("group", "resource") for form in forms_of(manifest, kind, "X")]
    return {form["command"] for form in forms}


def test_every_command_for_an_existing_object_has_an_action(monkeypatch):
    named = offered_commands()
    monkeypatch.setattr(action_forms, "DECLARED", {})

    need_a_terminal = {"postgresql client", "mariadb client"}
    assert offered_commands() - named == {"postgresql follow", "mirror wait", "task show", *need_a_terminal}


@pytest.mark.parametrize("word", ["postgresql", "mariadb"])
def test_only_a_destructive_action_can_restore_in_place(word):
    forms = {form["label"]: form for form in forms_of(PACKAGES.manifest_of(word), "group", "SQL")}

    required = {field["name"]: field["required"] for field in forms["Restore into a new group"]["fields"]}
    assert required["into"]
    assert "undo" not in required
    undo = forms["Undo a restore"]
    assert (undo["values"], undo["destructive"]) == ({"undo": True, "group": "SQL"}, True)
    assert [field["name"] for field in undo["fields"]] == ["node", "label"]


@pytest.mark.parametrize("action", [Action("A", "mirror typo"), Action("A", "mirror verify", without=["typo"])])
def test_a_mistake_in_an_action_is_named(monkeypatch, action):
    monkeypatch.setitem(action_forms.DECLARED, (action.command, action.label), ("Mirror", action))

    with pytest.raises(ClusterError, match=r"unknown .*typo"):
        forms_of(PACKAGES.manifest_of("mirror"), "group", "DATA")
