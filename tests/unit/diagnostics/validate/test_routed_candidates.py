"""The choice of networks for machines that have no subnet in common."""

from clussvc.diagnostics.validate.candidates import common_networks

BRIDGE = {"172.17.0.0/16": "172.17.0.1"}
FACTS = {
    "A": {"homes": {"10.0.1.0/24": "10.0.1.5", **BRIDGE}},
    "B": {"homes": {"fd00::/64": "fd00::5", "10.0.2.0/24": "10.0.2.5", "10.9.0.0/24": "10.9.0.5", **BRIDGE}},
}


def test_machines_in_different_subnets_form_one_routed_network():
    assert common_networks(FACTS) == {"10.0.1.0/24 + 10.0.2.0/24": {"A": "10.0.1.5", "B": "10.0.2.5"}}


def test_new_machines_prefer_the_subnets_of_the_cluster():
    assert common_networks(FACTS, ["10.9.0.0/24"]) == {"10.9.0.0/24 + 10.0.1.0/24": {"A": "10.0.1.5", "B": "10.9.0.5"}}


def test_nothing_is_guessed_for_a_cluster_with_several_networks():
    wanted = ["10.0.1.0/24 + 10.0.2.0/24", "10.9.0.0/24"]

    assert list(common_networks(FACTS, wanted)) == wanted[:1]
