"""A patch run that is started in the web console reboots the machine that serves the page."""

import json
import shutil
from types import SimpleNamespace

import pytest

from tests.lab import browser
from tests.lab.browser import confirm, expect_text, open_page, press, save
from tests.systemd.lan import boot_lan, form_cluster
from tests.systemd.machine import missing

pytestmark = [
    pytest.mark.suite("cluster"),
    pytest.mark.skipif(bool(missing()), reason=missing()),
    pytest.mark.skipif(not shutil.which(browser.CHROMIUM), reason=f"needs the package {browser.CHROMIUM}"),
]

BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
REBOOT_MS = 240_000


def test_the_page_returns_after_its_node_has_rebooted_and_shows_the_result(tmp_path):
    from playwright.sync_api import expect

    with boot_lan(tmp_path) as lan:
        form_cluster(lan, "/profile:vm")
        serving = lan.hosts["node1"]
        boot = serving.sh(BOOT_ID)
        client = SimpleNamespace(directory=tmp_path, enter_client=lambda program: [*lan.at_switch, program])

        def new_link():
            return json.loads(serving.sh("cluster console -o json"))["link"]

        with browser.browser_of(client) as context, browser.console_page(context, new_link()) as page:
            open_page(page, "Patching")
            press(page, "Edit the settings")
            page.get_by_label("Update command").fill("echo updated >>/root/updates")
            page.get_by_label("Reboot", exact=True).select_option("always")
            save(page)
            expect_text(page, "always")
            press(page, "Patch now")
            page.get_by_label("node2").uncheck()
            page.get_by_label("node3").uncheck()
            expect_text(page, "--nodes node1", "dialog")
            confirm(page, "Start the run")

            # Nobody has asked for the console since the reboot. Sessions do not outlast their service.
            expect(page.get_by_label("Sign-in link")).to_be_visible(timeout=REBOOT_MS)
            assert boot != serving.sh(BOOT_ID)
            page.get_by_label("Sign-in link").fill(new_link())
            press(page, "Use link")

            expect_text(page, "Succeeded")
            expect(page.get_by_role("row", name="node1")).to_contain_text("Patched0Yes")
            expect_text(page, "Patch now: done", "#toasts")
            expect(page.locator("body")).not_to_contain_text("does not answer")

        report = json.loads(lan.hosts["node2"].sh("cluster patch report -o json"))
        assert ("succeeded", [True]) == (report["status"], [row["rebooted"] for row in report["nodes"]])
        assert "updated\n" == serving.sh("cat /root/updates")
