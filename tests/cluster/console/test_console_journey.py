"""An administrator's work in the web console, in Chromium on three real nodes, without the command line.

It goes from an empty cluster to a web service and a replicated database, through a node failure, a drain and a
deletion, to the loss of quorum. Clients confirm what the pages show, and axe-core checks each stage.
"""

from __future__ import annotations

import os
import re
import subprocess
import sys

import pytest
from playwright.sync_api import expect

from cluster_cli.lab.lab import PREFIX, VIP, Lab, eventually
from tests.adapters.resources.types.conftest import needs
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press, save
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import ADDRESS, MOUNT_POINT, Database

pytestmark = [
    pytest.mark.suite("console"),
    needs(chromium_headless_shell=browser.CHROMIUM, curl="curl"),
    pytest.mark.skipif(not (PROGRAMS / "postgres").exists(), reason="needs the package postgresql"),
]
HEADLINE = "main .headline"


@pytest.fixture(scope="module")
def database(directory):
    """An empty cluster whose machines each have a data directory for a database."""
    with Lab(directory=directory) as lab:
        made = Database(lab, cluster=ConsistentCluster(lab))
        ConsistentCluster(lab).form(LONG_LEASE)
        yield made


def test_from_an_empty_cluster_to_the_loss_of_quorum(database):
    """NODE3 serves the console, and is the only node that never fails."""
    expect.set_options(timeout=browser.TIMEOUT_MS)
    link = database.cluster.command("/console", on=database.lab[3])
    with browser.browser_of(database.lab) as context, browser.console_page(context, link) as page:
        expect_text(page, "There are no groups yet")
        browser.check_accessibility(page)
        create_web_service(database.lab, page)
        recover_from_a_bad_change(database.lab, page)
        create_database(database, page)
        move_web_service(database.lab, page)
        fail_a_node(database, page)
        drain_a_node(database, page)
        delete_database(database, page)
        lose_quorum(database.lab, page)


def create_group(page, name, template, **values):
    open_page(page, "Overview")
    press(page, "New group")
    page.get_by_role("radio", name=re.compile(f"^{template}")).check()
    page.get_by_label("Group name").fill(name)
    page.locator("main summary", has_text="More settings").evaluate_all("(all) => all.forEach((one) => one.click())")
    for field, value in values.items():
        page.locator(f"[name={field}]").fill(value)
    press(page, "Review")
    expect_text(page, re.compile(f"cluster group create {name} .* --template {template}"), "dialog")
    confirm(page, "Create")
    expect(page.get_by_role("heading", level=1)).to_have_text(name)


def create_web_service(lab, page):
    """The first command line is wrong. Validation reports that before the group is started."""
    create_group(
        page, "WEB", "application", program="no-such-program", user=str(os.geteuid()), address=f"{VIP}/{PREFIX}"
    )
    expect_text(page, "WEB Program cannot run on NODE2")
    (lab.directory / "site").mkdir()
    (lab.directory / "site" / "index.html").write_text("welcome")
    press(page, "Edit WEB Program")
    page.get_by_label("CommandLine").fill(f"{sys.executable} -m http.server -d {lab.directory}/site 80")
    browser.check_accessibility(page)
    save(page)
    expect(page.locator("main")).not_to_contain_text("cannot run on")
    press(page, "Settings", "tab")
    press(page, "Edit preferred owners")
    page.get_by_role("checkbox", name="NODE1").check()
    save(page)
    press(page, "Overview", "tab")
    press(page, "Start WEB")
    confirm(page, "Start")
    wait_for_web_service(lab)
    browser.check_accessibility(page)


def recover_from_a_bad_change(lab, page):
    """A change takes effect at the restart. The page then shows the cause of the failure, and offers to undo it."""
    press(page, "Edit WEB Program")
    page.get_by_label("CommandLine").fill("sh -c 'echo no licence >&2; exit 3'")
    save(page)
    expect_text(page, "Restart pending", "main .page-title")
    assert fetch(lab) == "welcome"
    press(page, "Restart WEB Program")
    expect(page.locator("dialog .impact", has_text="Stops")).to_contain_text("WEB Program")
    confirm(page, "Restart")
    expect_text(page, "Failed", "main .page-title")
    expect(page.locator(".problem").first).to_contain_text(re.compile("on NODE.*exit status 3.*Output: no licence"))
    browser.check_accessibility(page)
    press(page, "Availability", "tab")
    page.locator(".with-action", has_text="echo no licence").get_by_role("button", name="Undo").press("Enter")
    confirm(page)
    press(page, "Overview", "tab")
    for step, state in (("Stop", "Offline"), ("Start", "Online")):
        press(page, f"{step} WEB")
        confirm(page, step)
        expect_text(page, state, "main .page-title")
    wait_for_web_service(lab)
    if page.locator("main .page-title", has_text="Degraded").count():  # It has failed on other nodes too.
        browser.choose(page, "WEB", "Clear failures")
        confirm(page)
    expect(page.locator("main .page-title .badge")).to_have_text(["Online"])
    move(page, "WEB", "NODE1")


def create_database(database, page):
    create_group(
        page, "SQL", "postgresql-ha", address=f"{ADDRESS}/{PREFIX}", folder=MOUNT_POINT, log=f"{MOUNT_POINT}/log"
    )
    press(page, "Start SQL")
    confirm(page, "Start")
    move_database(page, "NODE2")
    assert database.primary.name == "NODE2"
    database.query(database.primary, "create table orders as select 42")
    browser.check_accessibility(page)


def move(page, group, node):
    """On the page of a group, move it to a node unless it is already there, and wait until it is online."""
    expect_text(page, "Online", "main .page-title")
    if page.locator("main .stats a").inner_text() != node:
        press(page, f"Move {group}")
        page.get_by_label("Target node").select_option(node)
        expect_text(page, f"cluster group move {group} {node}", "dialog")
        confirm(page, "Move")
    expect_text(page, re.compile(f"Observed stateOnline.*Node{node}"), "main .stats >> nth=0")


def move_database(page, node):
    wait_for_replicas(page)
    move(page, "SQL", node)
    expect(page.get_by_role("row").filter(has_text="Primary")).to_contain_text([node])
    wait_for_replicas(page)


def wait_for_replicas(page):
    expect_text(page, "Online", "main .page-title")
    expect(page.get_by_text("Replica, in sync")).to_have_count(2)


def move_web_service(lab, page):
    open_page(page, "Overview")
    expect(page.locator(HEADLINE)).to_have_class(re.compile("good"))
    expect_text(page, "Tolerates a node failureYes")
    expect(places(page, "WEB")).to_have_text(["Online", "ready", "ready"])
    browser.check_accessibility(page)
    press(page, "Move WEB")
    page.get_by_label("Target node").select_option("NODE2")
    page.get_by_label("Reason").fill("a drill")
    expect_text(page, "cluster group move WEB NODE2 --reason 'a drill'", "dialog")
    expect_text(page, "WEB from NODE1 to NODE2", "dialog")
    assert VIP in lab[1].addresses(), "a preview must not move the group"
    browser.check_accessibility(page)
    confirm(page, "Move")
    expect(places(page, "WEB")).to_have_text(["ready", "Online", "ready"])
    assert VIP in lab[2].addresses()


def fail_a_node(database, page):
    """NODE2 loses power while it runs both groups."""
    database.lab[2].crash()
    expect_text(page, "2 of 3 up")
    expect_text(page, "Tolerates a node failureNo")
    expect(page.locator(HEADLINE)).not_to_have_class(re.compile("good"))
    expect(page.locator(".problem", has_text="NODE2 is down").first).to_contain_text("Next:")
    for group in ("WEB", "SQL"):
        expect(places(page, group).nth(1)).not_to_have_text("Online")
        expect(places(page, group).filter(has_text="Online")).to_have_count(1)
    wait_for_web_service(database.lab)
    assert database.query(database.primary, "table orders") == "42"
    page.emulate_media(color_scheme="dark")
    browser.check_accessibility(page)
    press(page, "WEB", "link")
    press(page, "Availability", "tab")
    expect_text(page, "Node NODE2 went down")
    expect_text(page, "WEB was down for")
    open_page(page, "History")
    expect_text(page, "Node NODE2 went down")
    page.emulate_media(color_scheme="light")

    database.boot(database.lab[2])
    open_page(page, "Overview")
    expect_text(page, "3 of 3 up")
    expect_text(page, "Tolerates a node failureYes")


def drain_a_node(database, page):
    press(page, "WEB", "link")
    move(page, "WEB", "NODE1")
    open_page(page, "Nodes")
    press(page, "Drain NODE1")
    expect_text(page, "WEB from NODE1 to", "dialog")
    browser.check_accessibility(page)
    confirm(page)
    open_page(page, "Overview")
    expect_text(page, "NODE1 paused")
    for group in ("WEB", "SQL"):
        expect(places(page, group).first).not_to_have_text("Online")
        expect(places(page, group).filter(has_text="Online")).to_have_count(1)
    assert VIP not in database.lab[1].addresses()
    wait_for_web_service(database.lab)
    assert database.query(database.primary, "table orders") == "42"
    open_page(page, "Validation")
    expect_text(page, "NODE1 syncs a write")
    expect_text(page, "firewall")
    expect_text(page, "Group SQL was requested to come online")
    open_page(page, "Nodes")
    press(page, "Resume NODE1")
    confirm(page)
    open_page(page, "Overview")
    expect_text(page, "3 of 3 up")
    expect(places(page, "WEB").first).to_have_text("Online")


def delete_database(database, page):
    for group, running in (("SQL", "SQL Primary"), ("SQL Replicas", "SQL Replica")):
        browser.choose(page, group, "Delete")
        expect_text(page, f"{running}, which is running", "dialog")
        page.get_by_label(f"Type {group} to confirm").fill(group)
        confirm(page, "Delete")
        expect(page.get_by_role("link", name=group, exact=True)).to_have_count(0)
    for node in database.lab.nodes:
        eventually(lambda node=node: ADDRESS not in node.addresses(), "the address is gone")
        eventually(lambda node=node: not database.query(node, "select 1"), "the server has stopped")
        assert (node.directory / "sql" / "data" / "PG_VERSION").exists(), "the data must be kept"


def lose_quorum(lab, page):
    """The last node shows the group that it had to stop as not running."""
    press(page, "WEB", "link")
    move(page, "WEB", "NODE3")
    lab[1].crash()
    lab[2].crash()
    expect_text(page, "NODE3 has no quorum", "header")
    expect(page.locator("main .page-title")).not_to_contain_text("Online")
    eventually(lambda: fetch(lab) == "", "the monitor has stopped the web service")
    page.set_viewport_size(browser.PHONE)
    press(page, "Menu")
    open_page(page, "Overview")
    expect_text(page, "QuorumLost")
    expect(page.locator(HEADLINE)).to_have_class(re.compile("bad"))
    assert browser.overflow_px(page) == 0
    browser.check_accessibility(page)


def places(page, group):
    """Return the cells of a group in the placement matrix, one for each node."""
    row = page.get_by_role("row").filter(has=page.get_by_role("link", name=group, exact=True))
    return row.locator("td:not(.actions)")


def fetch(lab):
    words = lab.enter_client("curl", "-s", "--noproxy", "*", "--max-time", "2", f"http://{VIP}/")
    return subprocess.run(words, capture_output=True, text=True).stdout


def wait_for_web_service(lab):
    eventually(lambda: fetch(lab) == "welcome", "a client gets the web page", timeout_s=60)
