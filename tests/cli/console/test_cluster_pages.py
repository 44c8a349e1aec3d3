"""The console's pages for nodes, networks, quorum and fencing, and their charts."""

from __future__ import annotations

import re
import shlex
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from clussvc.admin.roles import Role
from clussvc.model.ports.fence_agents import ParameterHelp
from clussvc.model.view import Channel, LinkFault
from clussvc.service.workers.sampler import Sampler
from cluster_cli.verbs import program
from tests.cli.fake_access import START_MS
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save
from tests.operations.fake_machines import FakeMachines

pytestmark = pytest.mark.suite("services")


def values(console, *words):
    return {each["name"]: each["value"] for each in console.query(*words)}


def states(console):
    return {each["name"]: each["state"] for each in console.query("Node", "status")}


def open_node(page, name):
    open_page(page, "Nodes")
    page.locator("main .table").get_by_role("link", name=name, exact=True).press("Enter")
    expect(page.get_by_role("heading", level=1)).to_have_text(name)


def card(page, title):
    return page.locator(".card", has=page.get_by_role("heading", name=re.compile(f"^{re.escape(title)}")))


def record_samples(console, node, rows):
    """Let a node answer with what the real sampler makes of these values, given by the second."""
    row = {}
    sampler = Sampler(
        {name: lambda name=name: row.get(name, {}) for name in ("usage_percent", "round_trip_ms", "lag_bytes")}
    )
    for second, row in rows.items():  # noqa: B007 -- the sources read it
        sampler.take(START_MS + 1_000 * second)
    console.access.replies[node] = sampler.answer({})


@pytest.fixture
def agents(console, monkeypatch):
    """Give the fake fence agents descriptions of their parameters."""
    plain = console.access.fence_agent

    def described(agent):
        names = sorted(plain(agent).parameters - {"action", *plain(agent).former})
        helps = (ParameterHelp(name=each, doc=f"The <b>{each}</b>", default="", choices=()) for each in names)
        return replace(plain(agent), help=tuple(helps))

    monkeypatch.setattr(console.access, "fence_agent", described)


def test_a_node_is_drained_resumed_paused_and_edited(console, page):
    open_node(page, "NODE1")
    expect(card(page, "Safe to shut down?")).to_contain_text("Yes. NODE1 can be shut down safely")
    expect(card(page, "Groups")).to_contain_text("10.0.0.50")
    press(page, "Drain NODE1")
    expect_text(page, "APP from NODE1 to NODE", "dialog")
    confirm(page, "Drain")
    expect(card(page, "Groups")).not_to_contain_text("APP")
    press(page, "Resume NODE1")
    confirm(page, "Resume")
    expect(card(page, "Groups")).to_contain_text("APP")
    press(page, "Pause NODE1")
    confirm(page, "Pause")
    assert states(console)["NODE1"] == "Paused"

    choose(page, "NODE1", "Site and private properties")
    page.locator("[name=Site]").fill("<i>East</i>")
    save(page)
    expect(card(page, "Properties")).to_contain_text("<i>East</i>")
    for value, shown in (("<b>7</b>, left", "<b>7</b>, left"), ("", "No attributes are set.")):
        press(page, "Edit attributes")
        page.get_by_label("Name", exact=True).fill("rack")
        page.get_by_label("Value", exact=True).fill(value)
        save(page)
        expect(card(page, "Attributes")).to_contain_text(shown)
    choose(page, "NODE1", "Maintenance mode")
    confirm(page)
    title = page.locator(".page-title")
    expect(title).to_contain_text("Maintenance mode")
    choose(page, "NODE1", "End maintenance mode")
    confirm(page)
    expect(title).not_to_contain_text("Maintenance mode")


def test_a_node_that_quorum_needs_is_not_safe_to_stop_and_a_down_node_is_evicted(console, page):
    open_node(page, "NODE2")
    expect(card(page, "Safe to shut down?")).to_contain_text("Yes.")
    console.access.kill("NODE3")
    expect(card(page, "Safe to shut down?")).to_contain_text("No. NODE2 cannot be shut down safely")
    press(page, "Stop NODE2")
    expect_text(page, re.compile("quorum", re.IGNORECASE), "dialog .notice.bad")
    press(page, "Cancel")

    open_node(page, "NODE3")
    expect(card(page, "Why it is down")).to_contain_text("its heartbeats stopped")
    expect(card(page, "Measurements")).to_contain_text("No samples from NODE3: it is unreachable.")
    browser.check_accessibility(page)
    press(page, "Evict NODE3")
    page.get_by_label("Type NODE3 to confirm").fill("NODE3")
    confirm(page, "Evict")
    expect(page.get_by_role("heading", level=1)).to_have_text("Nodes")
    assert [*states(console)] == ["NODE1", "NODE2"]
    page.evaluate("() => { location.hash = '#node=NODE3'; }")
    expect(page.locator("main [role=alert]").first).to_contain_text("NODE3")


def test_a_down_node_is_replaced(console, page):
    console.access.kill("NODE3")
    open_node(page, "NODE3")
    press(page, "Replace NODE3")
    page.get_by_label("Type NODE3 to confirm").fill("NODE3")
    page.get_by_role("dialog").get_by_role("button", name="Replace").click()
    expect_text(page, "cluster join clj1-NODE3 --node NODE3", "dialog")


def test_adding_a_node_shows_a_command_that_can_be_pasted(console, page):
    open_page(page, "Nodes")
    press(page, "Add node")
    page.get_by_label("Node name").fill("NODE4")
    page.get_by_label("Addresses").fill("10.0.0.4, fd00::4")
    expect_text(page, "cluster node add NODE4 --valid-for 1h", "dialog")
    assert not console.access.config().tokens
    press(page, "Issue token")
    expect_text(page, "Run this command there", "dialog")
    values = program.parameters(
        shlex.split(page.locator("dialog .steps pre", has_text="cluster join").inner_text())[1:]
    )
    assert (values["token"], values["node"], values["address"]) == ("clj1-NODE4", "NODE4", ("10.0.0.4,fd00::4",))
    assert len(console.access.config().tokens) == 1


def test_the_page_of_a_node_lists_its_groups_in_a_large_cluster(console, page):
    console.add_groups(f"G{number:03}" for number in range(120))
    console.command("group", "G119", "/moveto:NODE3")
    open_node(page, "NODE3")
    expect(card(page, "Groups").get_by_role("link")).to_have_text(["G119"])


def test_charts_show_the_samples_with_units_and_gaps(console, page):
    def row(cpu, trip_ms):
        return {"usage_percent": {"cpu": cpu}, "round_trip_ms": trip_ms, "lag_bytes": {"DB on NODE2": 2_048 * cpu}}

    both = {"NODE2": 1, "NODE3": 3}
    record_samples(console, "NODE1", {0: row(10, both), 10: row(60, both), 100: row(20, {"NODE2": 0})})
    open_node(page, "NODE1")
    load, trips, lag = (page.locator("figure", has_text=each) for each in ("Node load", "Heartbeat", "Replication lag"))
    expect(load.locator("tbody td")).to_have_text(["20%", "30%", "60%"])
    expect(load.locator(".plot text")).to_have_text(
        ["0", "50%", "100%", "00:00:00", "00:00:30", "00:01:00", "00:01:30"]
    )
    expect(load.locator(".plot path")).to_have_attribute("d", "M0.0 900.0h0L100.0 400.0M1000.0 800.0h0")
    expect(trips.locator("tr", has_text="NODE3").locator("td")).to_have_text(["No data", "3 ms", "3 ms"])
    expect(lag.locator("tbody td")).to_have_text(["40 KiB", "60 KiB", "120 KiB"])
    for title in ("Nodes", "Overview"):
        open_page(page, title)
        expect(trips.locator("tbody td")).to_have_text(["< 1 ms", "2 ms", "3 ms"])


def test_the_witness_and_the_quorum_mode_are_changed(console, page):
    open_page(page, "Quorum and fencing")
    expect(card(page, "Tolerated failures")).to_contain_text("Any one node can fail.")
    expect(card(page, "Tolerated failures")).to_contain_text("The failure of a network is not tolerated.")
    expect_text(page, "2 needed, 1 to spare", ".stats")
    press(page, "Change witness")
    page.get_by_label("Witness location").fill("/srv/local")
    press(page, "Review")
    press(page, "Apply")
    expect_text(page, "is on a local file system", "dialog")
    press(page, "Cancel")
    expect(page.get_by_label("Witness location")).to_have_value("/srv/local")
    page.get_by_label("Witness location").fill("/mnt/witness")
    save(page)
    expect(card(page, "Votes")).to_contain_text("/mnt/witness")
    press(page, "Change witness")
    page.get_by_label("Witness location").fill("witness://third")
    page.get_by_label("Credential", exact=True).fill("typed=secret")
    press(page, "Review")
    expect_text(page, "cluster quorum set-witness witness://third --credential-file CREDENTIAL-FILE", "dialog")
    confirm(page)
    assert console.access.config().witness_credential == "typed=secret"
    expect(card(page, "Votes")).to_contain_text("witness://third")
    press(page, "Change witness")
    page.get_by_label("Witness location").fill("")
    save(page)
    assert console.query("Cluster", "quorum")["witness"] == ""

    press(page, "Change mode")
    page.get_by_label("Mode", exact=True).select_option("Quorum disk")
    page.get_by_label("Disk", exact=True).fill("/dev/shared")
    press(page, "Review")
    expect_text(page, "cluster quorum set disk --path /dev/shared", "dialog")
    console.access.confirms_quorum = True
    confirm(page)
    assert any(getattr(each, "quorum", None) for each, _ in console.access.executed)


def test_self_fencing_is_turned_on_and_off(console, page):
    open_page(page, "Quorum and fencing")
    for word, setting in (("on", "auto"), ("off", "")):
        press(page, f"Turn {word} self-fencing")
        confirm(page, f"Turn {word} self-fencing")
        expect_text(page, f"Self-fencing is {word}")
        assert console.access.config().self_fencing == setting


@pytest.mark.usefixtures("agents")
def test_a_fence_device_is_created_edited_tested_used_and_deleted(console, page):
    open_page(page, "Quorum and fencing")
    press(page, "Add fence device")
    page.get_by_label("Device name").fill("BMC2")
    page.get_by_label("Node", exact=True).select_option("NODE2")
    for name, text in {"ip": "192.0.2.2", "username": "admin", "password": "s3cret-word"}.items():
        page.locator(f"[name={name}]").fill(text)
    expect_text(page, "The <b>ip</b>", "dialog")
    page.get_by_label("Agent", exact=True).select_option("fence_apc")
    expect(page.locator("[name=ip]")).to_have_value("")
    page.get_by_label("Agent", exact=True).select_option("fence_ipmilan")
    browser.check_accessibility(page)
    press(page, "Review")
    expect_text(page, "BMC2 ip=192.0.2.2 username=admin --node NODE2 --agent fence_ipmilan", "dialog")
    expect_text(page, "--secret-file password=FILE", "dialog")
    expect(page.locator("dialog").last).not_to_contain_text("s3cret-word")
    confirm(page, "Create")

    press(page, "Edit BMC2")
    page.locator("[name=ip]").fill("192.0.2.22")
    save(page)
    (device,) = console.access.config().fence_devices.values()
    assert device.private == {"ip": "192.0.2.22", "username": "admin", "password": "s3cret-word"}

    console.access.broken_devices["BMC2"] = "no route to the controller"
    press(page, "Test BMC2")
    expect_text(page, "BMC2 does not work: no route to the controller.", "dialog")
    press(page, "Close")
    console.access.broken_devices.clear()
    press(page, "Test BMC2")
    expect_text(page, "BMC2 responds to NODE1.", "dialog")
    press(page, "Close")

    choose(page, "BMC2", "Fence NODE2")
    expect_text(page, "cluster node fence NODE2 --force", "dialog")
    assert ("BMC2", "off") not in console.access.switched
    page.get_by_label("Type NODE2 to confirm").fill("NODE2")
    confirm(page, "Fence")
    assert states(console)["NODE2"] == "Down"
    choose(page, "BMC2", "Disable")
    confirm(page, "Disable")
    expect(card(page, "Fencing")).to_contain_text("BMC2 (disabled)")
    choose(page, "BMC2", "Delete")
    confirm(page, "Delete")
    expect(card(page, "Fencing")).to_contain_text("There is no fence device.")


def test_an_unreachable_node_is_confirmed_down(console, page):
    console.command("fence", "BMC2", "/create", "/node:NODE2", "/agent:fence_ipmilan", "/priv", "ip=192.0.2.2")
    open_page(page, "Quorum and fencing")
    press(page, "Require fencing")
    confirm(page)
    expect(card(page, "Fencing")).to_contain_text("Fencing is required")
    expect(page.get_by_role("button", name="Confirm down")).to_have_count(0)
    (device,) = console.access.config().fence_devices.values()
    console.access.use_fence_device(device, "off", 1_000)
    console.command("group", "APP", "/moveto:NODE3")
    expect(card(page, "Votes").locator("tr", has_text="NODE2")).to_contain_text("Unreachable1 (missing)")
    check = console.query("Insight", "shutdown_check", "NODE3")
    assert not check["safe"]
    assert "NODE2 is unreachable" in check["sentences"][1]
    press(page, "Confirm down NODE2")
    page.get_by_label("Type NODE2 to confirm").fill("NODE2")
    confirm(page, "Confirm down")
    assert states(console)["NODE2"] == "Down"


def test_the_link_matrix_shows_the_direction_and_channel_of_a_fault(console, page):
    open_page(page, "Networks")
    cells = card(page, "Links between nodes").locator("td")
    expect(cells).to_have_text(["", "Works", "Works", "Works", "", "Works", "Works", "Works", ""])

    console.access.links = tuple(
        LinkFault(sender=sender, receiver=receiver, channel=channel, duration_ms=5_000)
        for sender, receiver, channel in (
            (2, 3, Channel.HEARTBEATS),
            (2, 3, Channel.CONNECTION),
            (3, 2, Channel.CONNECTION),
        )
    )

    expect(cells).to_have_text(["", "Works", "Works", "Works", "", "Failed", "Works", "TCP failed", ""])
    open_node(page, "NODE3")
    expect(card(page, "Problems")).to_contain_text("Traffic from NODE2 to NODE3 is lost")


def test_networks_are_shown_edited_and_ordered(console, page):
    console.access.add_network()
    for name in ("NODE1", "NODE2", "NODE3"):
        console.access.report_interfaces(name, "it has no carrier" if name == "NODE2" else "")
    open_page(page, "Networks")
    first = card(page, "Cluster Network 1")
    expect(first.locator("tr", has_text="NODE2")).to_contain_text(re.compile("Failed.*no carrier.*10.0.0.2.*eth0"))
    expect(card(page, "If a network fails")).to_contain_text("Cluster Network 2, but the cluster would lose NODE2.")
    choose(page, "Cluster Network 2", "Rename")
    page.get_by_label("New name").fill("Back <b>end")
    confirm(page, "Rename")
    press(page, "Change priority")
    press(page, "Move up Back <b>end")
    save(page)
    assert console.query("Network", "priorities") == ["Back <b>end", "Cluster Network 1"]
    choose(page, "Cluster Network 1", "Ping targets")
    page.locator("[name=PingTargets]").fill("10.0.0.253\n10.0.0.254")
    save(page)
    expect(first).to_contain_text("10.0.0.253, 10.0.0.254")
    press(page, "Edit Cluster Network 1")
    page.locator("[name=Role]").select_option("2")
    save(page)
    expect(first).to_contain_text("Clients only")


def test_the_pages_are_accessible_on_a_dark_phone_and_offer_a_reader_no_change(console, context):
    console.command("fence", "BMC2", "/create", "/node:NODE2", "/agent:fence_ipmilan", "/priv", "ip=192.0.2.2")
    record_samples(console, "NODE1", {0: {"usage_percent": {"cpu": 5, "memory": 40}}})
    with browser.console_page(context, console.link(Role.READ_ONLY)) as page:
        page.set_viewport_size(browser.PHONE)
        page.emulate_media(color_scheme="dark")
        browser.wait_until_loaded(page)
        for target, title in {
            "nodes": "Nodes",
            "node=NODE1": "NODE1",
            "networks": "Networks",
            "quorum": "Quorum",
        }.items():
            page.evaluate("(target) => { location.hash = target; }", target)
            expect_text(page, title, "h1")
            browser.check_accessibility(page)
            assert browser.overflow_px(page) == 0
            expect(page.locator("main").locator("button, [role=alert]")).to_have_count(0)


def test_a_node_without_quorum_claims_nothing_about_the_others(console, page):
    open_node(page, "NODE2")
    expect(card(page, "Safe to shut down?")).to_contain_text("Yes.")
    console.access.quorum = False
    for title in ("Safe to shut down?", "Groups"):
        expect(card(page, title)).to_contain_text("Unknown, because NODE1 has no quorum.")
    assert not console.query("Insight", "shutdown_check", "NODE2")["safe"]
    open_page(page, "Networks")
    # The links are known from heartbeats, which need no quorum.
    expect(page.locator("main .badge")).to_have_text(["Works"] * 6 + ["Unknown"] * 4)
    open_page(page, "Quorum and fencing")
    expect_text(page, re.compile("Lost.*CoordinatorUnknown"), ".stats")
    expect(card(page, "Tolerated failures")).to_contain_text("Unknown")


def test_patching_is_configured_and_started_and_its_output_stays_text(console, page):
    machines = FakeMachines(console.access)
    failure = {"state": "failed", "error": "it broke", "output": "<b>broken</b>"}
    machines.replies = {(node, "before"): failure for node in ("NODE1", "NODE2", "NODE3")}
    console.access.planned = True
    open_page(page, "Patching")

    press(page, "Edit the settings")
    page.get_by_label("Pre-update hook").fill("echo '<i>'")
    press(page, "Review")
    expect_text(page, "cluster patch set --before", "dialog")
    confirm(page)
    expect(card(page, "Settings")).to_contain_text("echo '<i>'")
    press(page, "Edit the schedule")
    page.get_by_label("Window").fill("2099-01-04 02:00")
    press(page, "Review")
    expect_text(page, "cluster patch schedule '2099", "dialog")
    confirm(page)
    expect(card(page, "Schedule")).to_contain_text("Sun 2099-01-04 02:00 UTC")

    press(page, "Patch now")
    expect_text(page, "Pre-update hook on ", "dialog")
    confirm(page, "Start the run")
    expect(card(page, "Latest run").locator("pre")).to_have_text("<b>broken</b>")
    browser.check_accessibility(page)
