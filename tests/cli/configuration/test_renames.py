"""Renames from the command line: references follow, or the rename is refused."""

from __future__ import annotations

from dataclasses import replace

import pytest

from clussvc.model.objects.networks import Interface
from clussvc.state.result import with_node
from tests.cli.configuration.test_restore import cluster
from tests.cli.configuration.test_undo import made

__all__ = ["cluster"]

INVALID = 87
IN_USE = 5001 & 0xFF
FIRST = '"Cluster Network 1"'


@pytest.fixture
def served(cluster):
    cluster('res IP /create /group:WEB /type:"IP Address"')
    cluster(f"res IP /priv Address=10.0.0.50 SubnetMask=255.255.255.0 Network={FIRST}")
    return cluster


def network(cluster):
    return cluster.resource("IP").private["Network"]


@pytest.mark.parametrize("name", ["Public LAN", "10.0.0.0/24 (clients)", "7"])
def test_an_address_follows_and_accepts_any_name_of_a_network(served, name):
    served(f'network {FIRST} /rename:"{name}"')
    assert name == network(served)

    served(f'res V6 /create /group:WEB /type:"IPv6 Address" /priv Address=2001:db8::50 Network="{name}"')
    assert "neither a cluster network nor" in served(f"res IP /priv Network={FIRST}", status=INVALID)


def test_a_rename_is_undone_with_its_references(served):
    rename = made(served, f"network {FIRST} /rename:Public")

    served(f"/undo:{rename}")

    assert "Cluster Network 1" == network(served)


@pytest.mark.parametrize("change", ["res IP /priv Network=eth0", "res IP /delete"])
def test_an_undo_follows_a_later_rename(served, change):
    event = made(served, change)
    served(f"network {FIRST} /rename:Public")

    served(f"/undo:{event}")

    assert "Public" == network(served)


def test_a_restore_returns_to_the_former_name(served):
    backup = served.backup()
    served(f"network {FIRST} /rename:Public")

    served(f"/restore:{backup} /yes")

    assert "Cluster Network 1" == network(served)


def test_the_previous_level_refuses_only_a_rename_that_would_break_a_reference(served):
    served.access._config = replace(served.access.config(), level=4)

    assert "Network of resource 'IP'" in served(f"network {FIRST} /rename:Public", status=IN_USE)
    served("group WEB /rename:SHOP", "res APP /rename:TILL", f'network {FIRST} /rename:"CLUSTER NETWORK 1"')
    served("res IP /priv Network=eth0", f"network {FIRST} /rename:Public")


def test_a_network_does_not_take_over_the_name_of_an_interface_on_another(served):
    served("res IP /priv Network=eth1")
    config = served.access.config()
    interfaces = (Interface(position=1, address="10.0.1.1", adapter="eth1"),)
    served.access._config = with_node(config, replace(config.nodes[1], interfaces=interfaces))

    assert "resource 'IP'" in served(f"network {FIRST} /rename:eth1", status=INVALID)


def test_the_clusters_own_address_and_name_keep_the_names_that_identify_them(cluster):
    cluster("address 10.0.0.60/24 /set")

    cluster('res "Cluster IP Address" /rename:Admin', 'res "Cluster Name" /rename:Admin', status=INVALID)
    cluster('res "Cluster IP Address" /rename:"Cluster IP Address (Berlin)"')
