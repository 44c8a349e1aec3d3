"""Templates with several addresses, or with none."""

import pytest

from clussvc.plugin.commands import templates
from clussvc.plugin.commands.session import CommandFailed
from clussvc.resources.manifests import PACKAGES


def changes_of(template, **values):
    changes = templates.Templates(PACKAGES).find(template).resources_for("G", values)
    created = {
        each.argument("name"): {one.name: one.text for one in each.argument("private")}
        for each in changes
        if each[:2] == ("Resource", "create")
    }
    return created, dict(each.args for each in changes if each.method == "set_alternatives")


@pytest.mark.parametrize(("template", "count"), [("file-server", 1), ("virtual-server", 0)])
def test_connections_are_reset_where_the_template_wants_it(template, count):
    changes = (
        templates.Templates(PACKAGES).find(template).resources_for("G", {"address": "fd00::5/64", "disk": "/dev/sdb"})
    )

    assert count == str(changes).count("ResetConnections")


def test_several_addresses_are_alternatives():
    created, alternatives = changes_of("postgresql-ha", address="10.0.1.5/24, 10.0.2.5/25,fd00::5/64", name="DB")

    assert created["G IP 2"] == {"Address": "10.0.2.5", "SubnetMask": "25", "ResetConnections": "1"}
    assert created["G Replica"]["LeaderAddress"] == ""
    assert created["G Replica"]["Readable"] == "0"
    assert alternatives == dict.fromkeys(("G Name", "G Primary"), "[G IP 1] or [G IP 2] or [G IPv6 3]")


def test_database_without_an_address_uses_that_of_its_node():
    created, alternatives = changes_of("postgresql-ha")

    assert (list(created), alternatives) == (["G Replica", "G Node Address", "G Primary"], {})
    assert created["G Replica"]["Readable"] == "1"


@pytest.mark.parametrize(
    ("template", "values", "problem"),
    [
        ("application", {"program": "x", "address": "10.0.1.5/24,10.0.2.5"}, "add the prefix length"),
        ("application", {"program": "x", "address": "10.0.1.5/24,"}, "not an IP address"),
        ("application", {"program": "x", "address": "10.0.1.5/24,10.0.1.5/25"}, "given twice"),
        ("virtual-server", {"disk": "/dev/x", "address": "10.0.1.5/24,10.0.2.5/24"}, "Add name="),
        ("postgresql-ha", {"read": "10.0.1.5/24,10.0.2.5/24"}, "read= has several addresses"),
    ],
)
def test_unusable_addresses_are_refused(template, values, problem):
    with pytest.raises(CommandFailed, match=problem):
        changes_of(template, **values)
