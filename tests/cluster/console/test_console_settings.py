"""The console's own settings, a mail relay and an eviction, in Chromium on three real nodes."""

from __future__ import annotations

import contextlib
import json
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
from playwright.sync_api import expect

from cluster_cli.lab.lab import Lab, eventually
from tests.adapters.resources.types.conftest import needs
from tests.adapters.service.channels.servers import PASSWORD, USER, server_context
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press, save

pytestmark = [pytest.mark.suite("console"), needs(chromium_headless_shell=browser.CHROMIUM)]

ROOT = Path(__file__).parents[3]
ALERT = "dialog [role=alert]"
PORT_HOLDER = "import socket; held = socket.create_server(('', 8080)); print('ready', flush=True); input()"
RELAY = """
import json, pathlib, sys
from tests.adapters.service.channels.servers import mail_relay, server_context
with mail_relay(starttls=server_context(pathlib.Path(sys.argv[1]))) as relay:
    print(relay.address, flush=True)
    input()
    print(json.dumps({"logins": relay.logins, "to": [mail["To"] for mail in relay.mails]}), flush=True)
"""


@pytest.fixture(scope="module")
def formed(directory):
    with Lab(directory=directory) as lab:
        cluster = ConsistentCluster(lab)
        cluster.form(LONG_LEASE)
        yield cluster


@pytest.fixture(scope="module")
def context(formed):
    expect.set_options(timeout=browser.TIMEOUT_MS)
    with browser.browser_of(formed.lab) as made:
        yield made


@pytest.fixture
def page(formed, context):
    """The console of NODE1."""
    with browser.console_page(context, new_link(formed)) as opened:
        yield opened


def new_link(cluster):
    return cluster.query("/console", on=cluster.lab[1])["link"]


def settings_of(cluster):
    return {row["name"]: row["value"] for row in cluster.query("/priv", on=cluster.lab[1])}


@contextlib.contextmanager
def program_on(node, code, *arguments):
    """Run Python code in the node's network namespace."""
    words = node.enter("env", f"PYTHONPATH={ROOT}", sys.executable, "-c", code, *arguments)
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process


def edit(page, section, **values):
    open_page(page, "Settings")
    press(page, f"Edit {section}")
    page.locator("dialog [type=submit]").wait_for()
    page.locator("dialog summary").evaluate_all("(all) => all.forEach((one) => one.click())")
    for name, value in values.items():
        page.locator(f"[name={name}]").fill(value)


def sign_in_again(cluster, page):
    page.get_by_label("Sign-in link").fill(new_link(cluster))
    press(page, "Use link")
    expect(page.locator("dialog.sign-in")).to_have_count(0)


def test_the_test_mail_arrives_at_the_relay_of_the_form(formed, page, directory):
    authority = directory / "relay.pem"
    with program_on(formed.lab[1], RELAY, str(authority)) as relay:
        address = relay.stdout.readline().strip()
        edit(page, "mail server", NotifyMailServer=address, NotifyMailUser=USER, NotifyMailPassword=PASSWORD)
        save(page)
        edit(page, "notifications", NotifyMail="ops@example.test", NotifyCaFile=str(authority))
        save(page)
        press(page, "Send a test notification")
        press(page, "Send")
        expect_text(page, "Delivered", "dialog")
        received = json.loads(relay.communicate("\n")[0])
    formed.command("/priv:NotifyMail", "/usedefault")
    assert received == {"logins": [["PLAIN", USER, PASSWORD]], "to": ["ops@example.test"]}


def test_the_keys_are_rotated_and_the_user_signs_in_again(formed, page):
    def keys():
        return [(node.data / "keys/heartbeat.key").read_bytes() for node in formed.lab.nodes]

    former = keys()
    open_page(page, "Access")

    press(page, "Rotate keys")
    page.locator("dialog [type=submit]:enabled", has_text="Rotate keys").press("Enter")

    expect(page.locator("body")).to_contain_text("The keys were rotated")
    sign_in_again(formed, page)
    expect_text(page, "Cluster certificates")
    assert set(former).isdisjoint(keys())
    formed.wait_all_up()


def test_an_evicted_machine_joins_again_by_the_advice_that_it_gets(formed, page):
    node = formed.lab[3]
    formed.command("node", "NODE3", "/stop", "/wait")
    node.wait_service_exit()
    page.evaluate("() => { location.hash = '#node=NODE3'; }")
    press(page, "Evict NODE3")
    page.get_by_label("Type NODE3 to confirm").fill("NODE3")
    confirm(page, "Evict")
    formed.wait_nodes({"NODE1": "Up", "NODE2": "Up"}, on=formed.lab[1])
    open_page(page, "Nodes")
    press(page, "Add node")
    page.get_by_label("Node name").fill("NODE3")
    page.get_by_label("Addresses").fill(node.address)
    press(page, "Issue token")
    join = shlex.split(page.locator("dialog .steps pre", has_text="cluster join").inner_text())

    def paste(words):
        variables = f"CLUSSVC_CONFIG={node.config}", f"CLUSSVC_SOCKET={node.socket}"
        return node.run("env", *variables, sys.executable, "-m", "cluster_cli.main", *words[1:])

    cleanup = "cluster node force-cleanup NODE3 --force"
    assert cleanup in " ".join(paste(join).stderr.split())
    cleaned = paste(shlex.split(cleanup))
    assert cleaned.returncode == 0, cleaned.stderr
    formed.join(node, token=join[2])  # This adds the lab's own paths.
    formed.wait_all_up()


def test_the_console_refuses_what_would_end_it_and_leads_to_its_new_port(formed, page, directory):
    with program_on(formed.lab[2], PORT_HOLDER) as holder:
        holder.stdout.readline()
        for name, value, reason in (
            ("ConsoleCertificate", "/etc/nope.pem", "there is no file /etc/nope.pem"),
            ("ConsolePort", "8080", "on NODE2, another program uses port 8080"),
        ):
            edit(page, "console and metrics", **{name: value})
            press(page, "Review")
            expect_text(page, reason, ALERT)
            press(page, "Cancel")
            press(page, "Cancel")
            assert name not in settings_of(formed)
        holder.communicate("\n")

    edit(page, "console and metrics", ConsolePort="8443")
    page.locator("[name=ConsolePasswords]").check()
    save(page)
    expect(page.locator("body")).to_contain_text("The settings were saved")
    address = f"https://{formed.lab[1].address}:8443/"
    eventually(lambda: new_link(formed).startswith(address), "the console has moved")
    press(page, address, "link")
    expect(page.get_by_label("Password")).to_be_visible()
    sign_in_again(formed, page)
    expect(page.get_by_role("heading", level=1)).to_have_text("Settings")

    server_context(directory / "own.pem")
    certificate = directory / "console.pem"
    certificate.write_text((directory / "own.pem").read_text() + (directory / "own.key").read_text())
    edit(page, "console and metrics", ConsoleCertificate=str(certificate))
    press(page, "Review")
    press(page, "Apply")
    expect(page.locator("body")).to_contain_text("The settings were saved")
    sign_in_again(formed, page)

    def nodes_without_console():
        problems = json.loads(formed.lab[1].cluster("status", "--output", "json").stdout)["problems"]
        return {problem["node"] for problem in problems if problem["code"] == "listener-failed"}

    certificate.rename(directory / "away.pem")
    eventually(lambda: nodes_without_console() == {"NODE1", "NODE2", "NODE3"}, "status has the problem")
    (directory / "away.pem").rename(certificate)
    eventually(lambda: not nodes_without_console(), "the problem has ended")
