"""The tables of the Linux-style commands: writable properties, and the spelling of suggested commands."""

import pytest

from clussvc.model.properties import PROPERTIES
from cluster_cli.verbs import properties, spelling


def test_the_writable_properties_match_their_definitions():
    for kind, names in properties.WRITABLE.items():
        assert {each.name for each in PROPERTIES[kind] if not each.read_only} == set(names.split())


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ("If not, add /yes.", "If not, add --force."),
        ("Continue with /after:7.", "Continue with --after=7."),
        ('Then run: cluster group "My Web" /online', 'Then run: cluster group start "My Web"'),
        ("Run cluster node N1 /resume. Or add /wait.", "Run cluster node resume N1. Or add --wait."),
        ("Run cluster group G /moveto:n-1.lan.", "Run cluster group move G n-1.lan."),
        ("Run cluster group G /moveto:n-1.lan /wait", None),
        ("See cluster res 'A B' /priv", "See cluster resource get 'A B'"),
        ("Set 'cluster res \"A\" /priv NAME=VALUE'.", "Set 'cluster resource set \"A\" NAME=VALUE'."),
        ("Run cluster res A /priv Key=x /secret:Key", None),
        ("See cluster events '/object:A B'", "See cluster events list --object 'A B'"),
        ('Add one with cluster res "A" /adddep:NAME', 'Add one with cluster resource add-dependency "A" NAME'),
        ("Undo: cluster /undo:7001", "Undo: cluster config undo 7001"),
        ("Run cluster node N1 /pause /drain /wait", "Run cluster node drain N1 --wait"),
        ("Run cluster /quorum /renewlog", None),
        ("Run cluster group G /online /node:N1", None),
        ("Run cluster /restore:7 /yes", None),
        ("/node/data and /srv/force are missing.", None),
    ],
)
def test_messages_recommend_the_linux_style(old, new):
    assert (new or old) == spelling.with_commands_and_options(old)
