"""The forms for nodes, quorum, access and settings: what they refuse, and the cluster's state after they are sent."""

from __future__ import annotations

from dataclasses import replace

import pytest
from playwright.sync_api import expect

from clussvc.admin.roles import SESSION_S
from clussvc.model.errors import ClusterError
from clussvc.model.levels import LEVEL_MAX
from clussvc.model.messages import Flag, Message
from clussvc.state.result import with_node
from clussvc.state.updates import AdmitNode
from clussvc.system.syscalls import boottime_s, wall_ms
from tests.cli.console.test_cluster_pages import open_node, states
from tests.lab.browser import choose, confirm, expect_done, expect_text, open_page, press, save

pytestmark = pytest.mark.suite("services")

ALERT = "dialog [role=alert]"


def test_a_witness_on_a_local_file_system_is_accepted_in_the_dialog(console, page):
    open_page(page, "Quorum and fencing")
    press(page, "Change witness")
    page.get_by_label("Witness location").fill("witness://third")
    press(page, "Review")
    expect_text(page, "needs a credential", ALERT)
    press(page, "Cancel")
    page.get_by_label("Witness location").fill("/srv/local")
    press(page, "Review")
    press(page, "Apply")
    expect_text(page, "is on a local file system", "dialog")
    assert not console.access.config().witness.path
    confirm(page)
    assert console.access.config().witness.path == "/srv/local"


def test_a_quorum_disk_with_data_is_erased_after_its_name_was_typed(console, page, monkeypatch):
    def check_quorum_disk(*, place, erase, claimed):
        if not erase:
            raise ClusterError("device-unsuitable", Message("it holds ext4; use {option}.", option=Flag("erase")))

    monkeypatch.setattr(console.access, "check_quorum_disk", check_quorum_disk)
    console.access.confirms_quorum = True
    open_page(page, "Quorum and fencing")
    press(page, "Change mode")
    page.get_by_label("Mode", exact=True).select_option("Quorum disk")
    page.get_by_label("Disk", exact=True).fill("/dev/sdc")
    press(page, "Review")
    press(page, "Apply")
    expect_text(page, "use the check box “Erase the disk”", ALERT)
    press(page, "Cancel")
    page.get_by_label("Erase the disk").check()
    press(page, "Review")
    page.get_by_label("Type /dev/sdc to confirm").fill("/dev/sdc")
    confirm(page)
    chosen = [update.quorum.device for update, _ in console.access.executed if getattr(update, "quorum", None)]
    assert chosen == ["/dev/sdc"]


def test_a_new_node_needs_its_own_address_and_is_evicted_while_it_joins(console, page):
    open_page(page, "Nodes")
    press(page, "Add node")
    page.get_by_label("Node name").fill("NODE4")
    for address, reason in (("10.77.0", "not an IP address"), ("10.0.0.2", "the address of node NODE2")):
        page.get_by_label("Addresses").fill(address)
        expect_text(page, f"--address {address}", "dialog")
        press(page, "Issue token")
        expect_text(page, reason, ALERT)
    assert not console.access.config().tokens
    page.get_by_label("Addresses").fill("10.0.0.4")
    press(page, "Issue token")
    press(page, "Close")
    (token,) = console.access.config().tokens.values()
    console.access.hold = True
    admission = AdmitNode(
        token=token.id,
        secret_sha256=token.secret_sha256,
        node_name="NODE4",
        addresses=("10.0.0.4",),
        port=7400,
        admin_port=0,
        at_ms=0,
    )
    assert console.access.execute(admission) is None
    console.access.hold = False
    assert states(console)["NODE4"] == "Joining"

    open_node(page, "NODE4")
    press(page, "Evict NODE4")
    page.get_by_label("Type NODE4 to confirm").fill("NODE4")
    confirm(page, "Evict")
    assert "NODE4" not in states(console)


def test_the_preview_of_an_eviction_names_the_owner_lists(console, page):
    console.command("group", "APP", "/setowners:NODE1,NODE3")
    console.access.kill("NODE3")
    open_node(page, "NODE3")
    press(page, "Evict NODE3")
    expect_text(page, "preferred owner of APP", "dialog")


def test_a_transient_attribute_is_deleted_only_as_such(console, page):
    console.command("node", "NODE1", "/setattribute:load=1", "/transient")
    open_node(page, "NODE1")
    press(page, "Edit attributes")
    page.get_by_label("Name", exact=True).fill("load")
    press(page, "Review")
    expect_text(page, "is transient", ALERT)
    for left_open in (1, 0):
        press(page, "Cancel")
        expect(page.locator("dialog")).to_have_count(left_open)
    press(page, "Delete transient attribute load")
    expect_text(page, "cluster node delete-attribute NODE1 load --transient", "dialog")
    confirm(page, "Delete")
    assert console.query("Node", "attributes", "NODE1") == []


def test_the_properties_of_a_node_are_edited_and_its_service_is_stopped(console, page):
    open_node(page, "NODE2")
    choose(page, "NODE2", "Properties")
    page.get_by_label("Description").fill("Rack 4")
    save(page)
    assert console.access.config().node_named("NODE2").description == "Rack 4"
    press(page, "Stop NODE2")
    confirm(page, "Stop")
    assert console.access.config().node_named("NODE2").stopping


def test_the_policies_of_a_fence_device_are_edited(console, page):
    console.command("fence", "BMC2", "/create", "/node:NODE2", "/agent:fence_ipmilan", "/priv", "ip=192.0.2.2")
    open_page(page, "Quorum and fencing")
    choose(page, "BMC2", "Action, order and timeout")
    page.get_by_label("Description").fill("Left rack")
    save(page)
    (device,) = console.access.config().fence_devices.values()
    assert device.description == "Left rack"


def test_a_mistyped_name_is_not_revoked_without_a_question(console, page):
    console.query("Cluster", "make_admin_certificate", "alice", "operator")
    open_page(page, "Access")
    for name in ("alcie", "alice"):
        press(page, "Revoke by name")
        page.get_by_label("Name", exact=True).fill(name)
        expect_text(page, f"certificate revoke {name}", "dialog")
        press(page, "Revoke")
        if name == "alcie":
            expect_text(page, "you may mean alice", "dialog")
            press(page, "Cancel")
    expect(page.locator("dialog")).to_have_count(0)
    assert {(row["name"], row["revoked"]) for row in console.query("Upkeep", "certificates")} == {("alice", True)}


def test_the_cluster_is_renamed_and_the_remaining_sections_are_saved(console, page):
    open_page(page, "Settings")
    press(page, "Rename the cluster")
    page.get_by_label("New name").fill(" ")
    expect_text(page, "New name: it is empty", ALERT)
    page.get_by_label("New name").fill("MAIN")
    confirm(page, "Rename")
    assert console.access.config().name == "MAIN"
    values = (("logging", "ClusterLogTrace", "quorum, log"), ("changes", "MoveLimit", "2"))
    for section, name, value in (*values, ("console and metrics", "MetricsPort", "9345")):
        press(page, f"Edit {section}")
        page.locator("dialog summary").evaluate_all("(all) => all.forEach((one) => one.click())")
        page.locator(f"[name={name}]").fill(value)
        save(page)
        assert console.access.config().setting(name) == value


def test_an_expired_session_changes_nothing_until_the_user_signs_in_again(console, page, monkeypatch):
    open_page(page, "Settings")
    press(page, "Rename the cluster")
    page.get_by_label("New name").fill("LATER")
    expect_text(page, "cluster rename LATER", "dialog")

    for module in ("clussvc.admin.console_sessions", "cluster_cli.console.tokens"):
        monkeypatch.setattr(f"{module}.boottime_s", lambda: boottime_s() + SESSION_S)

    expect_text(page, "Your session has ended", "dialog.sign-in")
    assert console.query("Upkeep", "sessions")["sessions"] == []
    assert console.access.config().name == "DEMO"
    page.get_by_label("Sign-in link").fill(console.link())
    press(page, "Use link")
    expect(page.locator("dialog.sign-in")).to_have_count(0)
    confirm(page, "Rename")
    assert console.access.config().name == "LATER"


def test_the_service_of_a_node_is_restarted(console, page):
    open_node(page, "NODE2")

    choose(page, "NODE2", "Restart service")
    confirm(page)

    expect_done(page, "Restart NODE2")
    assert {"NODE1": 0, "NODE2": 1, "NODE3": 0} == console.access.restarts


def test_a_quarantine_is_ended(console, page):
    console.access.kill("NODE3")
    node = console.access.config().node_named("NODE3")
    quarantined = replace(node, quarantined_until_ms=wall_ms() + 3_600_000)
    console.access._config = with_node(console.access.config(), quarantined)
    page.reload()
    open_node(page, "NODE3")

    choose(page, "NODE3", "End quarantine")
    confirm(page)

    assert not console.access.config().node_named("NODE3").quarantined_until_ms


def test_the_functional_level_is_raised(console, page):
    console.access._config = replace(console.access.config(), level=LEVEL_MAX - 1)
    open_page(page, "Settings")

    press(page, "Raise the functional level")
    confirm(page)

    assert LEVEL_MAX == console.access.config().level
    expect_text(page, f"{LEVEL_MAX} of {LEVEL_MAX}")


def test_a_property_of_ones_own_is_added_and_changed(console, page):
    open_page(page, "Settings")
    press(page, "Edit other properties")
    press(page, "Add parameter")
    page.get_by_label("Parameter name").fill("Owner")
    page.get_by_label("Value", exact=True).fill("the <b>web</b> team")
    save(page)
    expect_text(page, "the <b>web</b> team")

    press(page, "Edit other properties")
    page.locator("[name=Owner]").fill("operations")
    save(page)

    assert "operations" == console.access.config().private["Owner"]
