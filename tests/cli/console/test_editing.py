"""Creating, editing and deleting groups and resources in the console."""

from __future__ import annotations

import re

from playwright.sync_api import expect

from clussvc.admin.roles import Role
from clussvc.model.facts.resources.details import RestartPending
from clussvc.model.ids import NodeId
from clussvc.model.monitor_messages import RESTART_PENDING_KEY
from clussvc.state.updates import SetResourceWarning
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save


def values(console, *words):
    return {each["name"]: each["value"] for each in console.query(*words)}


def names(console, *words):
    return [each["name"] if isinstance(each, dict) else each for each in console.query(*words)]


def test_a_group_from_a_template_is_created_renamed_and_deleted(console, page):
    press(page, "New group")
    expect(page.get_by_role("radio", name="systemd-unit")).to_be_checked()
    page.get_by_label("Group name").fill("SHOP")
    page.locator("[name=unit]").fill("nginx")
    page.locator("[name=address]").fill("10.0.0.60/24")
    browser.check_accessibility(page)
    press(page, "Review")
    expect_text(page, "cluster group create SHOP unit=nginx address=10.0.0.60/24 --template systemd-unit", "dialog")
    confirm(page, "Create")
    assert values(console, "Resource", "private", "SHOP Service")["ServiceName"] == "nginx"
    expect_text(page, "Validated at")
    press(page, "Start SHOP")
    confirm(page, "Start")
    expect_text(page, "This result is out of date")
    expect_text(page, "Online", "main .page-title")

    choose(page, "SHOP", "Rename")
    page.get_by_label("New name").fill("STORE")
    confirm(page, "Rename")
    expect(page.get_by_role("heading", level=1)).to_have_text("STORE")

    choose(page, "STORE", "Delete")
    expect_text(page, "SHOP Service, which is running", "dialog")
    page.get_by_label("Type STORE to confirm").fill("APP")
    press(page, "Delete")
    expect(page.locator("dialog input:invalid")).to_have_count(1)
    assert "STORE" in names(console, "Group", "status")
    page.get_by_label("Type STORE to confirm").fill("STORE")
    confirm(page, "Delete")
    expect(page.get_by_role("heading", level=1)).to_have_text("Groups")
    assert "STORE" not in names(console, "Group", "status")
    assert names(console, "Resource", "status") == ["APP IP", "APP Program"]


def test_a_resource_is_added_edited_and_deleted(console, page):
    press(page, "APP", "link")
    press(page, "Add resource")
    page.get_by_label("Resource name").fill("Worker")
    page.get_by_label("Type", exact=True).select_option("Generic Application")
    page.get_by_label("CommandLine").fill("work --queue 'a b'")
    page.get_by_role("checkbox", name="APP IP").check()
    browser.check_accessibility(page)
    save(page, "Create")
    assert values(console, "Resource", "private", "Worker")["CommandLine"] == "work --queue 'a b'"
    assert names(console, "Resource", "dependencies", "Worker") == ["APP IP"]

    press(page, "Worker", "link")
    press(page, "Edit dependencies")
    page.get_by_role("checkbox", name="APP IP").uncheck()
    page.get_by_role("checkbox", name="APP Program").check()
    save(page)
    assert names(console, "Resource", "dependencies", "Worker") == ["APP Program"]

    press(page, "Edit possible owners")
    page.get_by_role("checkbox", name="NODE3").uncheck()
    press(page, "Review")
    expect_text(page, "all nodes → NODE1, NODE2", "dialog")
    confirm(page)
    assert names(console, "Resource", "owners", "Worker") == ["NODE1", "NODE2"]

    default = values(console, "Resource", "properties", "Worker")["RestartThreshold"]
    for text, stored in (("7", 7), ("", default)):
        press(page, "Edit policies")
        page.get_by_label("RestartThreshold").fill(text)
        save(page)
        assert values(console, "Resource", "properties", "Worker")["RestartThreshold"] == stored
    browser.check_accessibility(page)

    choose(page, "Worker", "Delete")
    confirm(page, "Delete")
    expect(page.get_by_role("heading", level=1)).to_have_text("APP")
    assert "Worker" not in names(console, "Resource", "status")


def test_owners_and_policies_of_a_group(console, page):
    press(page, "APP", "link")
    press(page, "Settings", "tab")
    press(page, "Edit preferred owners")
    page.get_by_role("checkbox", name="NODE2").check()
    page.get_by_role("checkbox", name="NODE3").check()
    press(page, "Move up NODE3")
    save(page)
    assert names(console, "Group", "owners", "APP") == ["NODE3", "NODE2"]
    expect(page.locator(".owners li")).to_have_text(["NODE3", "NODE2"])

    press(page, "Edit preferred owners")
    page.get_by_role("checkbox", name="NODE2").uncheck()
    page.get_by_role("checkbox", name="NODE3").uncheck()
    save(page)
    assert names(console, "Group", "owners", "APP") == []

    press(page, "Edit policies")
    page.get_by_label("FailoverThreshold").fill("4")
    page.get_by_label("Fail back automatically").check()
    page.get_by_label("FailoverPeriod").fill("2d")
    expect(page.get_by_label("FailbackWindowStart")).to_have_value("none")
    expect(page.locator("dialog")).not_to_contain_text("-1")
    press(page, "Review")
    expect(page.locator(".change")).to_have_text(["10 → 4", "6 h → 2 d", "Off → On"])
    confirm(page)
    stored = values(console, "Group", "properties", "APP")
    assert (stored["FailoverThreshold"], stored["FailoverPeriod"]) == (4, 48)

    choose(page, "APP", "Maintenance mode")
    confirm(page)
    expect_text(page, "Maintenance mode", "main .page-title")
    choose(page, "APP", "End maintenance mode")
    confirm(page)
    expect(page.locator("main .page-title")).not_to_contain_text("Maintenance mode")


def test_durations_and_sizes_have_units(console, page):
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.61/24")
    page.evaluate("location.hash = 'resource=SQL Replica'")
    press(page, "Edit policies")
    expect(page.get_by_label("RestartPeriod")).to_have_value("15 min")
    for text, problem in (("60", "60 needs a unit"), ("soon", "PendingTimeout: 'soon' is not a duration")):
        page.get_by_label("PendingTimeout").fill(text)
        press(page, "Review")
        expect_text(page, problem, "dialog [role=alert]")
        press(page, "Cancel")
    page.get_by_label("PendingTimeout").fill("10min")
    page.get_by_label("RetryPeriodOnFailure").fill("1min 30s")
    press(page, "Review")
    expect(page.locator(".change")).to_have_text(["Backoff → 90 s", "3 min → 10 min"])
    confirm(page)
    assert values(console, "Resource", "properties", "SQL Replica")["PendingTimeout"] == 600_000
    expect_text(page, "PendingTimeout10 min")
    press(page, "Edit settings")
    page.locator("dialog summary").press("Enter")
    page.get_by_label("KeepMB").fill("2GiB")
    press(page, "Review")
    expect_text(page, "→ 2 GiB", "dialog")
    expect_text(page, "KeepMB=2GiB", "dialog")
    confirm(page)
    open_page(page, "Validation")
    expect_text(page, "PendingTimeout from 3 min to 10 min", ".events")


def test_a_refused_value_stays_in_the_form(console, page):
    press(page, "APP", "link")
    press(page, "Edit APP IP")
    page.get_by_label("Address", exact=True).fill("10.0.0.300")
    press(page, "Review")
    expect_text(page, "10.0.0.300", "dialog [role=alert]")
    expect(page.get_by_role("button", name="Apply")).to_be_disabled()
    press(page, "Cancel")
    expect(page.get_by_label("Address", exact=True)).to_have_value("10.0.0.300")
    assert values(console, "Resource", "private", "APP IP")["Address"] == "10.0.0.50"


def test_the_notes_of_a_command_are_shown(console, page):
    press(page, "APP", "link")
    press(page, "Edit APP Program")
    page.get_by_label("CommandLine").fill("serve --port 81")
    save(page)
    expect_text(page, re.compile("APP Program.*(restart|takes effect)"), ".toast")


def test_a_drain_names_the_group_that_stays(console, page):
    for node in ("NODE2", "NODE3"):
        console.command("res", "APP Program", f"/removeowner:{node}")
    open_page(page, "Nodes")
    press(page, "Drain NODE1")
    expect_text(page, re.compile("APP.* stay"), "dialog")
    confirm(page, "Drain")
    expect_text(page, "Group 'APP' stays", ".toast")


def test_a_parallel_group_shows_its_state_and_offers_no_move(console, page):
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.61/24")
    press(page, "SQL Replicas", "link")
    expect(page.get_by_role("button", name="Stop SQL Replicas", exact=True)).to_be_visible()
    expect(page.get_by_role("button", name="Move SQL Replicas")).to_have_count(0)
    expect(page.get_by_role("row").filter(has_text="PostgreSQL Replica").locator(".badge").first).to_have_text("Online")
    press(page, "Restart SQL Replicas")
    expect_text(page, "The instances would restart one at a time", "dialog")
    confirm(page, "Restart")
    expect_text(page, "Restart SQL Replicas: done", ".toast")

    open_page(page, "Nodes")
    press(page, "Drain NODE1")
    confirm(page, "Drain")
    expect(page.locator("tbody tr").first.get_by_role("button")).to_have_text(["Resume", ""])
    page.locator(".next-step").get_by_role("button", name="Resume NODE1").press("Enter")
    confirm(page, "Resume")
    assert console.query("Node", "status", "NODE1")[0]["state"] == "Up"


def test_actions_follow_the_role(context, console):
    for role, offered in ((Role.READ_ONLY, []), (Role.OPERATOR, ["Stop APP", "Move APP"])):
        with browser.console_page(context, console.link(role)) as page:
            open_page(page, "Groups")
            press(page, "APP", "link")
            press(page, "Settings", "tab")
            expect_text(page, "Preferred owners")
            buttons = ("Stop APP", "Move APP", "Deploy", "Add resource", "Edit policies")
            found = [
                name
                for name in buttons
                if page.get_by_role("button", name=name, exact=True, include_hidden=True).count()
            ]
            assert found == offered


def test_a_changed_address_is_shown_as_pending_beside_the_one_in_use(console, page):
    console.command("res", "APP IP", "/priv", "Address=10.0.0.51")
    address, text = console.access.config().resource_named("APP IP").id, RestartPending(properties=("Address",))
    console.access.execute(SetResourceWarning(resource=address, node=NodeId(1), key=RESTART_PENDING_KEY, text=text))
    open_page(page, "Groups")
    expect_text(page, "10.0.0.50, 10.0.0.51 (pending)")


def test_an_address_with_a_health_check_is_created(console, page):
    press(page, "New group")
    page.get_by_role("radio", name="checked-address").check()
    page.get_by_label("Group name").fill("LB")
    for name, text in {"address": "10.0.0.60/24", "check": "tcp", "target": "[::1]:80"}.items():
        page.locator(f"[name={name}]").fill(text)
    press(page, "Review")
    confirm(page, "Create")
    assert values(console, "Resource", "private", "LB Check")["Target"] == "[::1]:80"
    assert [*values(console, "Group", "properties", "LB")["FirmLocalDependencies"]] == ["LB Health"]


def test_a_file_server_shows_its_domain_and_checks_a_join_on_its_node(console, page):
    name = "Ann's Server"
    console.command("res", name, "/create", "/group:APP", "/type:File Server")
    page.evaluate("name => { location.hash = `#resource=${encodeURIComponent(name)}`; }", name)
    page.locator(".card:has(h2:text('Active Directory'))").get_by_role("button", name="Join a domain").click()
    expect(page.get_by_label("User", exact=True)).to_have_value("Administrator")
    page.get_by_label("Domain", exact=True).last.fill("ad.example.com")
    page.get_by_label("Password", exact=True).fill("hunter2")
    for node in ("NODE1", "NODE2", "NODE3"):
        console.access.replies[node] = {"state": {"error": "the domain is unknown", "code": "job-failed"}}
    press(page, "Review")
    expect_text(page, "the domain is unknown", "dialog")
    press(page, "Cancel")
    press(page, "Cancel")

    console.command("res", name, "/priv", "Domain=ad.example.com", "ComputerName=FS1")
    console.command("res", name, "/online")
    server, text = console.access.config().resource_named(name).id, "No domain controller answers"
    console.access.execute(SetResourceWarning(resource=server, node=NodeId(1), key="domain", text=text))
    expect_text(
        page, re.compile(r"ad\.example\.com.*FS1.*Test the membership"), ".card:has(h2:text('Active Directory'))"
    )
    expect_text(page, text)


def test_a_group_shows_its_expected_outage(console, page):
    console.command(
        "group", "SLOW", "/create", "/template:application", "user=web", "address=10.0.0.61/24", "program=/bin/true"
    )
    console.command("group", "SLOW", "/online")
    console.command("group", "SLOW", "/prop", "FailoverDelay=20", "RecoveryTime=10s")
    page.evaluate("location.hash = '#group=SLOW&tab=availability'")

    expect_text(page, re.compile("At least 20.8 s.*Wait for the owner20 s.*10 s, missed"))
