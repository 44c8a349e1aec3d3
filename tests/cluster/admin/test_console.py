"""Web console in Chromium, on three real nodes. Set CLUSSVC_PICTURES=DIRECTORY to save screenshots."""

from __future__ import annotations

import json
import os
import subprocess

import pytest
from playwright.sync_api import expect

from cluster_cli.console import main
from cluster_cli.lab.lab import NETWORK, eventually
from tests.adapters.resources.types.conftest import needs
from tests.lab.browser import browser_of

pytestmark = needs(chromium="chromium", curl="curl")
ODD = "=1+1 <img src=x onerror=alert(1)> 'שלום'"
expect.set_options(timeout=60_000)


@pytest.fixture(scope="module")
def context(formed):
    with browser_of(formed.lab) as made:
        made.set_default_timeout(60_000)
        yield made


@pytest.fixture
def page(cluster, context):
    """A console page served by NODE3. The test fails on script errors and content security policy violations."""
    page, errors = context.new_page(), []
    page.on("pageerror", lambda error: errors.append(error.stack))
    page.on("console", lambda message: "Content Security" in message.text and errors.append(message.text))
    page.goto(cluster.command("/console", on=cluster.lab[3]).strip())
    yield page
    page.close()
    assert errors == []


def screenshot(page, name):
    if directory := os.environ.get("CLUSSVC_PICTURES"):
        page.screenshot(path=f"{directory}/{name}.png")


def press(page, name, role="button"):
    """Activate an element with the keyboard, finding it by its accessible name."""
    found = page.get_by_role(role, name=name, exact=True).last
    expect(found).to_be_enabled()
    found.press("Enter")


def expect_text(page, text, where="main"):
    expect(page.locator(where).last).to_contain_text(text)


def test_console_shows_a_move_a_node_failure_and_quorum_loss(cluster, page):
    first, second, third = cluster.lab.nodes
    places = page.get_by_role("row").filter(has_text="WEB").get_by_role("cell")
    expect_text(page, "Tolerates one node failure: yes")
    screenshot(page, "now")
    press(page, "Move WEB")
    page.get_by_role("combobox").select_option("NODE2")
    page.get_by_label("Reason").fill("a drill")
    expect_text(page, "cluster group WEB /moveto:NODE2 '/reason:a drill'", "dialog")
    expect_text(page, "WEB: NODE1 -> NODE2", "dialog")
    assert cluster.group(on=first).node == "NODE1"
    screenshot(page, "move")
    press(page, "Apply")
    expect(places).to_have_text(["ready", "Online", "ready", "Move"])

    second.mute()
    expect_text(page, "Tolerates one node failure: no")
    page.emulate_media(color_scheme="dark")
    press(page, "WEB", "link")
    expect_text(page, "Node NODE2 went down")
    expect_text(page, "WEB was down for")
    screenshot(page, "group")
    press(page, "History", "link")
    expect(page.get_by_role("button", name="Node NODE2 went down").last).to_be_visible()
    screenshot(page, "history")

    first.mute()
    page.set_viewport_size({"width": 375, "height": 760})
    page.goto(cluster.command("/console", on=third).strip())
    expect_text(page, "NODE3 has no quorum", "header")
    expect_text(page, "2 of 3 nodes are up")
    assert page.evaluate("() => document.documentElement.scrollWidth") <= 375
    screenshot(page, "phone")


def test_creating_a_service_with_a_conflicting_edit(cluster, page):
    program = f"{ODD} Program"
    press(page, "New service", "link")
    page.get_by_label("Group name").fill(ODD)
    page.locator("[name=program]").fill("nope")
    page.locator("[name=address]").fill(f"{NETWORK}.208/24")
    screenshot(page, "new")
    press(page, "Review")
    press(page, "Apply")
    expect_text(page, f"{program} cannot run on NODE2")
    press(page, ODD, "link")
    for other in (True, False):
        press(page, f"Edit {program}")
        page.get_by_label("CommandLine").fill("sleep 1")
        press(page, "Review")
        expect_text(page, "sleep 1", "dialog")
        if other:
            cluster.command("res", program, "/priv", "CommandLine=sleep 2")
        press(page, "Apply")
        if other:
            expect_text(page, "'sleep 2'", "dialog [role=alert]")
            page.reload()
    expect(page.locator("dialog")).to_have_count(0)
    assert "sleep 1" in cluster.command("res", program, "/priv", on=cluster.lab[3])
    assert page.locator("main img").count() == 0

    press(page, "Reports", "link")
    expect_text(page, f"changed CommandLine of {program}")
    expect_text(page, "NODE1 syncs a write")
    screenshot(page, "reports")
    press(page, "History", "link")
    with page.expect_download() as saved:
        press(page, "Save as CSV")
    assert f'"\'{program}"' in saved.value.path().read_text()
    press(page, "Maintenance", "link")
    for step, state in (("Drain", "Paused"), ("Resume", "Up")):
        press(page, f"{step} NODE1")
        press(page, "Apply")
        expect_text(page, f"NODE1 {state}")
        expect(page.locator("dialog")).to_have_count(0)
        screenshot(page, step)
    for step, message in (
        ("Maintenance mode for 1 hour", "is in maintenance mode until"),
        ("End maintenance mode", "is no longer in maintenance mode"),
    ):
        press(page, step)
        expect_text(page, message, "dialog")
        press(page, "Apply")
        expect(page.locator("dialog")).to_have_count(0)

    for args in (("res", program), ("res", f"{ODD} IP"), ("group", ODD)):
        cluster.command(*args, "/delete")
    press(page, "Sign out root")
    expect_text(page, "Your session has ended")


def test_authentication_and_roles(cluster, tmp_path):
    node = cluster.lab[3]
    origin = f"https://{node.address}:3345"

    def post(path, body, *more, visit="", source=origin):
        headers = ("-H", f"Origin: {source}", "-H", f"Authorization: Bearer {visit}")
        args = ("curl", "-sk", "--noproxy", "*", *headers, "-d", json.dumps(body), *map(str, more), origin + path)
        return json.loads(subprocess.run(cluster.lab.enter_client(*args), capture_output=True).stdout or "{}")

    link = {"ticket": cluster.command("/console", on=node).strip().partition("=")[2]}
    assert "own pages" in post("/enter", link, source="https://elsewhere.example")["error"]
    root = post("/enter", link)["ok"]["pass"]
    assert "already used" in post("/enter", link)["error"]
    assert "has ended" in post("/ask", {"ask": ["Node", "status"]}, visit="guess")["error"]
    assert "in a terminal" in post("/ask", {"words": [f"/export:{tmp_path}/x"]}, visit=root)["error"]
    assert "is malformed" in post("/ask", [1], visit=root)["error"]

    cluster.command("admincert", "ann", "/role:read-only", f"/folder:{tmp_path}")
    ann = post("/enter", {}, "--cert", tmp_path / "certificate.pem", "--key", tmp_path / "key.pem")["ok"]["pass"]
    assert len(post("/ask", {"ask": ["Node", "status"]}, visit=ann)["ok"]) == 3
    assert "operator" in post("/ask", {"words": ["group", "WEB", "/offline"]}, visit=ann)["error"]

    # Accounts that exist only on this lab node.
    hashed = subprocess.check_output(["openssl", "passwd", "-6", "right"], text=True).strip()
    accounts = {
        "passwd": "root:x:0:0::/:/bin/sh\nbob:x:4001:4001::/:/bin/sh\neve:x:4002:4002::/:\nold:x:4003:4001::/:\n",
        "group": "root:x:0:\nclussvc:x:4001:\n",
        "shadow": f"bob:{hashed}:1::::::\neve:{hashed}:1::::::\nold:{hashed}:1:::::1:\n",
    }
    for name, text in accounts.items():
        (tmp_path / name).write_text(text)
        node.run("mount", "--bind", str(tmp_path / name), f"/etc/{name}")
    try:
        assert "ok" not in post("/enter", {"account": "bob", "password": "right"})
        cluster.command("/priv", "ConsolePort=3345", "ConsolePasswords=1")
        eventually(lambda: post("/enter", {}).get("passwords"), "the console accepts passwords")
        assert post("/enter", {"account": "bob", "password": "right"})["ok"]["role"] == "operator"
        for account, password in (("bob", "wrong"), ("eve", "right"), ("old", "right")):
            assert "Sign-in failed" in post("/enter", {"account": account, "password": password})["error"]
    finally:
        node.run("umount", *(f"/etc/{name}" for name in accounts))
        cluster.command("/priv:ConsolePort,ConsolePasswords", "/usedefault")
    eventually(lambda: not any(each.runs(main.__name__) for each in node.processes()), "the console process has exited")
