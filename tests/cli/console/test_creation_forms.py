"""The forms that create groups from templates, and the controls for properties with words."""

from __future__ import annotations

import pytest
from playwright.sync_api import expect

from clussvc.plugin.commands.templates import Templates
from clussvc.resources.manifests import PACKAGES
from tests.cli.console.test_editing import names, values
from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press, save

REQUIRED = {
    "address": "10.0.0.60/24",
    "check": "tcp",
    "databases": "a=postgresql://u:p@db/a",
    "disk": "/dev/sdb",
    "disks": "/dev/sdb",
    "image": "nginx",
    "password": "secret-words",
    "port": "8000",
    "program": "/bin/serve",
    "scopes": "10.0.0.0/24 10.0.0.100-10.0.0.199",
    "script": "nginx",
    "target": "127.0.0.1:80",
    "token": "a-token-of-sufficient-length",
    "unit": "nginx",
    "user": "web",
}
FURTHER = {"bgp": {"address": "10.9.0.1/32", "neighbors": "10.0.0.254", "local_as": "65001"}}
FARM = ("/template:farm", "program=/bin/serve", "user=web", "address=10.0.0.200/24", "port=8000")


def fill_in(page, group, texts):
    page.get_by_label("Group name").fill(group)
    page.locator("main details").evaluate_all("all => all.forEach(one => { one.open = true; })")
    for name, text in texts.items():
        page.locator(f"[name={name}]").fill(text)


def create(page):
    press(page, "Review")
    confirm(page, "Create")


@pytest.mark.parametrize("template", Templates(PACKAGES).current(), ids=lambda template: template.name)
def test_every_template_creates_its_resources(console, page, template):
    required = [name for name, value in template.values.items() if value.default is None and value.kind != "secret"]
    texts = {name: REQUIRED[name] for name in required} | FURTHER.get(template.name, {})
    press(page, "New group")
    page.locator(f"[name=template][value={template.name}]").check()
    fill_in(page, "NEW", texts)
    create(page)

    always = {resource.name.replace("{group}", "NEW") for resource in template.resources if not resource.when}
    assert always <= set(names(console, "Resource", "status"))
    assert "NEW" in names(console, "Group", "status")


def test_an_empty_group_is_created(console, page):
    press(page, "New group")
    page.get_by_role("radio", name="Empty group").check()
    fill_in(page, "NEW", {})
    create(page)

    assert "NEW" in names(console, "Group", "status")


def test_a_farm_is_created_from_its_page(console, page):
    open_page(page, "Load balancing")
    press(page, "New farm")
    expect(page.locator("[name=template][value=farm]")).to_be_checked()
    fill_in(page, "SHOP", {"program": "/bin/serve", "user": "web", "address": "10.0.0.200/24", "port": "80"})
    page.get_by_role("checkbox", name="NODE2").uncheck()
    page.get_by_role("checkbox", name="Privileged ports").check()
    page.get_by_label("Affinity").select_option("Single")
    page.get_by_label("Memory limit").fill("1 GiB")
    browser.check_accessibility(page)
    create(page)
    press(page, "Start SHOP")
    confirm(page, "Start")

    program, balancer = (values(console, "Resource", "private", name) for name in ("SHOP Program", "SHOP"))
    assert (1, 1024) == (program["PrivilegedPorts"], program["MemoryLimit"])
    assert ["All 80 TCP Multiple single"] == [*balancer["PortRules"]]
    open_page(page, "Load balancing")
    expect_text(page, "SHOP serves on 2 of 2 hosts")


def test_a_switch_that_is_on_by_default_is_turned_off(console, page):
    press(page, "New group")
    page.get_by_role("radio", name="postgresql-ha").check()
    fill_in(page, "SQL", {})
    page.get_by_role("checkbox", name="Create a new database").uncheck()
    create(page)

    assert 0 == values(console, "Resource", "private", "SQL Primary")["Initialize"]


def test_a_load_balancer_in_a_failover_group_says_that_it_has_one_host(console, page):
    press(page, "APP", "link")
    press(page, "Add resource")
    page.get_by_label("Resource name").fill("LB")
    page.get_by_label("Type", exact=True).select_option("Network Load Balancing")
    page.get_by_label("Load-balanced IP address").fill("10.0.0.200")
    page.get_by_label("Host parameters").fill("NODE1 priority=1\nNODE2 priority=2")
    press(page, "Review")
    expect_text(page, "LB can only ever have one host", "dialog")
    confirm(page, "Create")
    console.command("res", "LB", "/online")

    open_page(page, "Load balancing")
    expect_text(page, "because its group APP is not parallel")
    expect(page.locator("tr[data-key=NODE2]")).to_contain_text("Spare")
    expect(page.locator("tr[data-key=NODE2] button")).to_have_count(0)


def test_a_host_that_is_down_cannot_be_drained_or_stopped(console, page):
    console.command("group", "SHOP", "/create", *FARM)
    console.command("group", "SHOP", "/online")
    console.access.kill("NODE3")
    open_page(page, "Load balancing")

    expect(page.locator("tr[data-key=NODE3]")).to_contain_text("Down")
    expect(page.locator("tr[data-key=NODE3] button")).to_have_count(0)
    expect(page.locator("tr[data-key=NODE2] button")).to_have_text(["Drain", "Stop"])


def test_words_are_chosen_and_shown(console, page):
    page.evaluate("location.hash = 'resource=APP Program'")
    press(page, "Edit policies")
    page.get_by_label("After a failure").select_option("Never")
    page.get_by_label("Wait for fencing").select_option("No")
    press(page, "Review")
    expect(page.locator(".change")).to_have_text(["failover → never", "auto → no"])
    confirm(page)

    stored = values(console, "Resource", "properties", "APP Program")
    assert (0, "0") == (stored["RestartAction"], stored["FencingRequired"])


def test_alternatives_are_edited(console, page):
    address = ("/type:IP Address", "/priv", "Address=10.0.0.51", "SubnetMask=24")
    console.command("res", "Second", "/create", "/group:APP", *address)
    console.command("group", "APP", "/offline")
    page.evaluate("location.hash = 'resource=APP Program'")
    press(page, "Edit dependencies")
    page.locator("dialog summary").press("Enter")
    page.get_by_label("Dependency expression").fill("[APP IP] or [Second]")
    save(page)

    assert "[APP IP] or [Second]" in console.query("Resource", "status", "APP Program")[0]["alternatives"]


def test_a_script_gets_a_parameter_of_its_own(console, page):
    console.command("res", "Job", "/create", "/group:APP", "/type:Generic Script", "/priv", "ScriptFilepath=/job.py")
    page.evaluate("location.hash = 'resource=Job'")
    press(page, "Edit settings")
    press(page, "Add parameter")
    page.get_by_label("Parameter name").fill("Colour")
    page.get_by_label("Value", exact=True).fill("blue")
    save(page)

    assert "blue" == values(console, "Resource", "private", "Job")["Colour"]


def test_the_timeline_names_an_instance_by_its_node(console, page):
    console.command("group", "SHOP", "/create", *FARM, "hosts=NODE1,NODE3")
    console.command("group", "SHOP", "/online")
    console.access.kill("NODE3")
    open_page(page, "History")

    expect(page.locator(".timeline-name", has_text="SHOP")).to_have_text(["SHOP", "SHOP on NODE3"])


def test_the_example_in_a_hint_can_be_copied_into_its_field(page):
    page.evaluate("location.hash = '#new'")
    page.get_by_role("radio", name="application A program").check()
    hint = page.locator(".field:has([name=program]) .help")
    expect(hint.locator("code")).to_have_text("/usr/bin/myserver --port 80")
    expect(hint).not_to_contain_text("'")
    expect(page.locator(".field:has([name=folder]) .help")).to_have_text("The program's working directory.")
