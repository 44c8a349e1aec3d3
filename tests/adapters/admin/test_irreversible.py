"""Requests whose mistakes are irreversible or go unnoticed: fencing, reused request ids and OCF agent identities."""

from __future__ import annotations

import pytest

from clussvc.admin.client import CommandRefused
from tests.adapters.admin.test_configuration import apply, assigned


def refusal(call, *args, **kwargs):
    with pytest.raises(CommandRefused) as caught:
        call(*args, **kwargs)
    return caught.value.report


def add_device(local, name, **common):
    private = assigned(ip="192.0.2.9")
    return local.change("Fence", "create", name, "NODE2", "fence_apc", assigned(**common), private)


def test_no_node_is_fenced_without_quorum_or_within_a_batch(place, local):
    add_device(local, "PDU")
    refusal(local.change_many, [("Node", "fence", "NODE2"), ("Group", "delete", "no such group")])
    place.access.quorum = False
    assert "no-quorum" == refusal(local.change, "Node", "fence", "NODE2", accept=["all"]).code
    assert [] == place.access.switched


def test_fencing_that_costs_quorum_is_reported_as_done(place, local, monkeypatch):
    add_device(local, "PDU")
    switch = place.access.fence_level

    def switch_and_lose_quorum(devices, why):
        switch(devices, why)
        place.access.quorum = False

    monkeypatch.setattr(place.access, "fence_level", switch_and_lose_quorum)
    report = refusal(local.change, "Node", "fence", "NODE2", accept=["all"])

    assert "PDU powered off node NODE2" in report.message and "Nothing was changed" not in report.message
    assert "fence.requested" in [entry.record.name for entry in place.access.history(after=0, limit=1000)]


def test_manual_fencing_uses_all_devices_of_the_first_level(place, local):
    for name, order in (("LEFT", 100), ("RIGHT", 100), ("SPARE", 200)):
        add_device(local, name, Order=order)
    local.change("Node", "fence", "NODE2", accept=["all"])
    assert [("LEFT", "off"), ("RIGHT", "off")] == place.access.switched


def test_a_request_id_belongs_to_one_change(place, local):
    local.change("Group", "create", "A", request="the-same-id")
    local.change("Group", "create", name="A", on=None, request="the-same-id", reason="a retry")

    for other in (("Group", "create", "B"), ("Group", "delete", "A"), ("Node", "pause", "A")):
        assert "request-id-reused" == refusal(local.change, *other, request="the-same-id").code
    assert "request-id-reused" == refusal(local.change_many, [("Group", "create", "A")], request="the-same-id").code
    assert place.access.config().group_named("A") and not place.access.config().group_named("B")
    local.change("Group", "create", "B", request="the-same")


def test_the_stored_request_id_does_not_depend_on_class_names(place, local):
    """A retry may reach a node of another release, which must compute the same digest."""
    local.change("Group", "create", "A", request="the-same-id")

    assert "the-same-id§78d573e9204d" in place.access.config().recent


def test_an_agent_keeps_its_name_at_creation_as_its_identity(place, local):
    def create(name, **more):
        local.change("Resource", "create", name, "OCF Agent", "G", False, [], assigned(Agent="test/absent", **more))

    def identity(name):
        return place.access.config().resource_named(name).private["ResourceInstance"]

    local.change("Group", "create", "G")
    create("web site")
    local.change("Resource", "rename", "web site", "old")
    create("web site")
    assert "web_site" == identity("old") and identity("web site").startswith("web_site-")
    assert "'old' uses 'web_site' already" in refusal(create, "third", resourceinstance="web_site").message

    document = local.call("Configuration", "export")
    del document["groups"]["G"]["Resources"]["old"]["Parameters"]["ResourceInstance"]
    apply(local, document, prune=True)
    assert "web_site" == identity("old")
