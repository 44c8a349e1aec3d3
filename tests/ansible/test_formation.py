"""The decision of the Ansible role to create a cluster. It needs no Ansible."""

from __future__ import annotations

import runpy
from pathlib import Path

import pytest

formation = runpy.run_path(str(Path(__file__).parents[2] / "packaging/ansible/plugins/filter/formation.py"))[
    "formation"
]

EMPTY = {"member": False, "leftovers": False, "quorum": False}
MEMBER = {"member": True, "leftovers": False, "quorum": True, "cluster": "PAYROLL", "cluster_id": "1"}
STOPPED = MEMBER | {"quorum": False}
UNREACHABLE = {"unreachable": True, "msg": "No route to host"}
DAMAGED = {"member": True, "leftovers": False, "quorum": False, "msg": "node.toml has no valid 'cluster'"}


def decide(*answers, batch="abc"):
    return formation([{"item": host, **each} for host, each in zip("abc", answers, strict=True)], "Payroll", [*batch])


def test_first_host_creates_the_cluster_if_all_are_empty():
    assert {"problem": "", "members": ["a"], "founder": "a", "sponsor": "a"} == decide(EMPTY, EMPTY, EMPTY)


@pytest.mark.parametrize(
    ("answers", "batch", "sponsor"),
    [
        ((EMPTY, STOPPED, MEMBER), "abc", "c"),
        ((EMPTY, UNREACHABLE, MEMBER), "a", "c"),
        ((STOPPED, STOPPED, EMPTY), "bc", "b"),
    ],
)
def test_new_nodes_join_through_the_best_member(answers, batch, sponsor):
    plan = decide(*answers, batch=batch)

    assert ("", "", sponsor) == (plan["problem"], plan["founder"], plan["sponsor"])


@pytest.mark.parametrize(
    ("answers", "batch", "problem"),
    [
        ((EMPTY, EMPTY, UNREACHABLE), "ab", "c could not be checked"),
        ((EMPTY, DAMAGED, EMPTY), "abc", "b could not be checked"),
        ((EMPTY, EMPTY | {"leftovers": True}, EMPTY), "abc", "b has the data of a node"),
        ((EMPTY, EMPTY, EMPTY), "bc", "must be created on a"),
        ((MEMBER, MEMBER | {"cluster_id": "2"}, EMPTY), "abc", "different clusters"),
        ((EMPTY, MEMBER | {"cluster": "SHOP"}, EMPTY), "abc", "cluster SHOP, not Payroll"),
    ],
)
def test_nothing_is_done_in_doubt(answers, batch, problem):
    plan = decide(*answers, batch=batch)

    assert problem in plan["problem"]
    assert ("", []) == (plan["founder"], plan["members"])
