"""The console's pages for history, logs, validation, backups, access and settings, in a browser."""

from __future__ import annotations

import re
import tempfile
import time
import zipfile
from pathlib import Path

import pytest
from playwright.sync_api import expect

from clussvc.admin.roles import Role
from clussvc.model.properties.settings import PATCH_RUN, PATCH_SCHEDULE, SETTINGS
from clussvc.model.service_log.lines import stamp
from clussvc.service.backups.backup import KEYS, Backup, encrypt_backup, pack_backup
from tests.cli.fake_access import FakeAccess
from tests.cli.fake_console import fake_console
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save

TITLES = ("History", "Logs", "Validation", "Backups", "Access", "Settings")


class RecentAccess(FakeAccess):
    """A fake cluster that was formed twenty hours ago, with 10 s between log entries. It makes real backups."""

    def __init__(self):
        self.start_ms = time.time_ns() // 10**6 - 20 * 3_600_000
        super().__init__()

    def _now_ms(self):
        return self.start_ms + self._index * 10_000

    def backup(self, passphrase):
        content = pack_backup(Backup(config=self.config(), index=1, at_ms=0, keys=dict.fromkeys(KEYS, b"")))
        return encrypt_backup(content, passphrase) if passphrase else content

    def make_admin_certificate(self, *, name, role):
        return {**super().make_admin_certificate(name=name, role=role), "addresses": ""}

    def send_test_notification(self, author):
        return {"NotifyMail": "", "NotifyWebhook": "the server answered with HTTP status 503"}

    def log(self, node, level, text):
        """Append a line to a node's service log."""
        lines = self.replies.setdefault(node, {}).setdefault("lines", [])
        lines.append(f"{stamp(time.time_ns() // 10**6)}+00:00 {level} test.line {text}")


@pytest.fixture
def console():
    """A cluster whose group APP has failed over from NODE2, which is still down."""
    with tempfile.TemporaryDirectory(prefix="console-") as name, fake_console(Path(name), RecentAccess()) as served:
        served.command(
            "group", "APP", "/create", "/template:application", "user=web", "program=serve", "address=10.0.0.50/24"
        )
        served.command("group", "APP", "/moveto:NODE2")
        served.command("group", "APP", "/online")
        served.access.kill("NODE2")
        yield served


def value(console, name, *ask):
    return next((each["value"] for each in console.query(*ask) if each["name"] == name), None)


def command_line(console):
    return value(console, "CommandLine", "Resource", "private", "APP Program")


def groups(console):
    return {each["name"] for each in console.query("Group", "status")}


def downloaded(page, label):
    with page.expect_download() as saved:
        press(page, label)
    return saved.value.path()


def card(page, title):
    return page.locator("section", has=page.get_by_role("heading", name=title, exact=True))


def test_every_page_is_accessible_in_the_dark_and_fits_a_phone(console, page):
    console.access.log("NODE1", "error", "disk=<b>" + "x" * 200)
    console.access.replies["NODE3"] = {"problems": {"APP Program": ["serve is missing"]}}
    console.command("admincert", "bob", "/role:operator", "/folder:-")
    console.command("/hold:1h")
    for title in TITLES:
        page.set_viewport_size(browser.DESKTOP)
        page.emulate_media(color_scheme="light")
        open_page(page, title)
        browser.check_accessibility(page)
        assert page.locator("main [role=alert]").all_inner_texts() == [], title
        page.set_viewport_size(browser.PHONE)
        page.emulate_media(color_scheme="dark")
        browser.check_accessibility(page)
        assert browser.overflow_px(page) == 0, title


def test_a_read_only_user_is_offered_no_change_and_gets_no_error(console, context):
    with browser.console_page(context, console.link(Role.READ_ONLY)) as page:
        labels = set()
        for title in TITLES:
            open_page(page, title)
            browser.wait_until_loaded(page)
            assert page.locator("main [role=alert]").all_inner_texts() == [], title
            labels |= {*page.locator("main button").all_inner_texts()}
    assert labels - {"", "Older", "Show changes", "Show outages"} == {
        "Save as CSV",
        "Explain",
        "Explain NODE2",
        "Save report",
        "Run again",
        "Download export",
    }


def test_the_timeline_places_outages_on_its_axis(console, page):
    open_page(page, "History")
    lane = page.get_by_role("group", name="Timeline of NODE2")
    expect(page.get_by_role("group", name="Timeline of NODE1")).to_contain_text("No outage")
    (gap,) = next(each["gaps"] for each in console.query("Insight", "outages") if each["name"] == "NODE2")
    page.get_by_label("Period").select_option("range")
    began_ms = gap["began_ms"] // 1_000 * 1_000
    page.get_by_label("From (UTC)").evaluate("(input, text) => input.value = text", stamp(began_ms - 60_000)[:19])
    page.get_by_label("To (UTC)").evaluate("(input, text) => input.value = text", stamp(began_ms + 180_000)[:19])
    page.get_by_label("To (UTC)").dispatch_event("input")
    expect_text(page, f"to {stamp(began_ms + 180_000)[:19].replace('T', ' ')} UTC")
    track, mark = lane.locator(".timeline-lane").bounding_box(), lane.get_by_role("button").bounding_box()
    assert (mark["x"] - track["x"]) / track["width"] == pytest.approx(0.25, abs=0.01)
    assert mark["width"] / track["width"] == pytest.approx(0.75, abs=0.01)
    expect(page.locator(".timeline-ticks")).to_contain_text(stamp(began_ms + 60_000)[11:16])
    (app,) = console.query("Insight", "availability", began_ms - 60_000, began_ms + 180_000)["groups"]
    assert app["percent"] < 100
    expect(card(page, "Availability")).to_contain_text(f"{int(app['percent'])}.")
    assert '"APP"' in downloaded(page, "Save as CSV availability").read_text()

    page.get_by_role("group", name="Timeline of APP").get_by_role("button").press("Enter")
    expect_text(page, "APP was down for", "dialog")
    press(page, "Close")
    page.get_by_label("From (UTC)").fill("2999-01-01T00:00")
    expect_text(page, "The range is not valid")


def test_events_are_filtered_and_paged(console, page):
    console.add_groups(f"G{number}" for number in range(30))
    open_page(page, "History")
    events = card(page, "Events")
    expect(events).to_contain_text("G29")
    expect(events).not_to_contain_text("NODE2 went down")
    page.get_by_label("Show").select_option("warning")
    expect(events).to_contain_text("NODE2 went down")
    expect(events).not_to_contain_text("G29")
    press(page, "Show changes")
    page.get_by_label("Search").fill("created g")
    expect(events.locator("tbody tr")).to_have_count(25)
    press(page, "Older events")
    expect(events).to_contain_text("G0 ")
    expect(events).not_to_contain_text("G29")
    page.get_by_label("User").fill("nobody")
    expect(events).to_contain_text("No events match")
    page.get_by_label("User").fill("")
    page.get_by_label("Object").fill("APP")
    saved = downloaded(page, "Save as CSV").read_text()
    assert "APP Program" in saved
    assert "G29" not in saved


@pytest.mark.parametrize(
    ("title", "label", "rows"),
    [("History", "Search", ".events tr"), ("History", "Object", ".events tr"), ("Logs", "Search", ".log-line")],
)
def test_a_changed_filter_removes_the_old_rows_at_once(console, page, title, label, rows):
    """Otherwise the user could page through them, and would be sent back to the start when the filter is applied."""
    console.access.log("NODE1", "info", "first")
    open_page(page, title)
    page.locator(rows).first.wait_for()
    type_and_count = """(input, rows) => {
        input.value = "x";
        input.dispatchEvent(new Event("input", { bubbles: true }));
        return document.querySelectorAll(rows).length;
    }"""
    assert page.get_by_label(label).evaluate(type_and_count, rows) == 0


def test_undo_keeps_later_changes_and_restore_shows_what_it_would_delete(console, page):
    console.command("res", "APP Program", "/priv", "CommandLine=broken")
    cursor = console.command("events")["events"][-1]["cursor"]
    console.command(
        "group", "SHOP", "/create", "/template:application", "user=web", "program=shop", "address=10.0.0.51/24"
    )
    console.command("group", "SHOP", "/online")
    open_page(page, "History")
    choose(page, f"event {cursor}", "Restore everything to before this")
    expect_text(page, "group SHOP, which is running", "dialog")
    expect_text(page, "broken → serve", "dialog")
    press(page, "Cancel")
    press(page, f"Undo event {cursor}")
    expect_text(page, f"cluster config undo {cursor}", "dialog")
    expect(page.locator("dialog")).not_to_contain_text("SHOP")
    assert command_line(console) == "broken"
    confirm(page, "Undo")
    assert command_line(console) == "serve"
    assert "SHOP" in groups(console)
    rows = page.locator(".events tr")
    expect(rows.filter(has_text=f"ann undid change {cursor}").locator(".badge")).to_have_text(["Undo"])
    expect(rows.filter(has=page.locator(".badge", has_text="Undone"))).to_contain_text(f"Change {cursor}")
    expect(page.get_by_role("button", name=f"Undo event {cursor}")).to_have_count(0)


def test_logs_are_searched_and_followed(console, page):
    log = console.access.log
    log("NODE1", "info", "first <img src=x> (a+")
    log("NODE3", "error", "second")
    open_page(page, "Logs")
    lines = page.locator(".log-text")
    expect(lines).to_have_text([re.compile("first <img"), re.compile("second")])
    expect_text(page, "Lines from NODE2 are missing")
    log("NODE1", "warning", "third")
    expect(lines).to_have_text([re.compile(each) for each in ("first", "second", "third")])
    page.get_by_label("Level").select_option("warning")
    page.get_by_label("Node").select_option("NODE1")
    expect(lines).to_have_text([re.compile("third")])
    assert downloaded(page, "Save matching lines").read_text().endswith("UTC NODE1 warning [test.line] third\n")
    page.get_by_label("Level").select_option("info")
    page.get_by_label("Search").fill("(A+")
    expect(lines.locator("mark")).to_have_text(["(a+"])

    for node in ("NODE1", "NODE3"):
        log(node, "info", 'message="shared event" cursor=7000')
        log(node, "info", 'message="shared gap" cursor=7999')
        log(node, "info", "shared words")
    page.get_by_label("Node").select_option("")
    page.get_by_label("Search").fill("shared")
    expect(page.locator(".log-node")).to_have_count(5)
    assert sorted(page.locator(".log-node").all_inner_texts()) == ["NODE1", "NODE1", "NODE3", "NODE3", "cluster"]


def test_validation_shows_remedies_and_draws_a_disk_once(console, page):
    console.command("res", "Data", "/create", "/group:APP", "/type:Physical Disk")
    console.command("res", "Data", "/priv", "Disk=/dev/disk/by-id/wwn-7", "MountPoint=/srv/data", "Signature=5e1f")
    console.access.replies["NODE3"] = {"problems": {"APP Program": ["serve is missing"]}}
    open_page(page, "Validation")
    finding = card(page, "Failed").get_by_role("listitem").filter(has_text="serve is missing")
    expect(finding.get_by_role("button", name="Keep APP Program off NODE3")).to_be_visible()
    expect(finding.get_by_role("link", name="Validation")).to_have_attribute("href", "#validation=APP")
    expect(card(page, "Disks").locator("text:not(.remark)")).to_have_text(["wwn-7", "Data"])
    assert "serve is missing" in downloaded(page, "Save report").read_text()
    del console.access.replies["NODE3"]
    press(page, "Run again")
    expect_text(page, "NODE3 passed all checks")
    expect(finding).to_have_count(0)


def test_an_export_is_edited_and_applied(console, page, tmp_path):
    open_page(page, "Backups")
    short = downloaded(page, "Download export").read_text()
    page.get_by_label("Include default values").check()
    assert len(downloaded(page, "Download export").read_text()) > len(short)
    for name, text in {"bad.yaml": "groups: [", "good.yaml": short.replace(": serve", ": edited")}.items():
        (tmp_path / name).write_text(text)
    page.get_by_label("YAML file").first.set_input_files(tmp_path / "bad.yaml")
    press(page, "Review changes")
    expect_text(page, "cannot be used", "dialog [role=alert]")
    press(page, "Cancel")
    page.get_by_label("YAML file").first.set_input_files(tmp_path / "good.yaml")
    press(page, "Review changes")
    expect_text(page, "serve → edited", "dialog")
    assert command_line(console) == "serve"
    confirm(page, "Apply")
    assert command_line(console) == "edited"
    assert "report.html" in zipfile.ZipFile(downloaded(page, "Download support archive")).namelist()


def test_an_encrypted_backup_is_restored(console, page):
    passphrase = "correct horse battery"
    open_page(page, "Backups")
    press(page, "Download backup")
    expect_text(page, "Give a passphrase")
    page.get_by_label("Do not encrypt").check()
    assert zipfile.is_zipfile(downloaded(page, "Download backup"))
    page.get_by_label("Do not encrypt").uncheck()
    page.get_by_label("Passphrase", exact=True).fill(passphrase)
    press(page, "Download backup")
    expect_text(page, "The two passphrases differ")
    page.get_by_label("Repeat the passphrase").fill(passphrase)
    backup = downloaded(page, "Download backup")
    assert not zipfile.is_zipfile(backup)
    console.command(
        "group", "SHOP", "/create", "/template:application", "user=web", "program=shop", "address=10.0.0.51/24"
    )
    console.command("group", "SHOP", "/online")
    page.get_by_label("Backup file").first.set_input_files(backup)
    page.get_by_label("Delete what is not in the backup").check()
    press(page, "Review restore")
    expect_text(page, "Enter its passphrase", "dialog [role=alert]")
    press(page, "Cancel")
    page.get_by_label("Passphrase of the backup").fill(passphrase)
    press(page, "Review restore")
    expect_text(page, "group SHOP, which is running", "dialog")
    expect(page.locator("dialog")).not_to_contain_text(passphrase)
    page.get_by_label("to confirm").fill("DEMO")
    confirm(page, "Restore")
    assert "SHOP" not in groups(console)


def test_access_is_granted_and_revoked(console, page):
    console.link(Role.OPERATOR)
    open_page(page, "Access")
    press(page, "Grant access")
    page.get_by_label("Name", exact=True).fill("bob <b>")
    page.get_by_label("Role").select_option("operator")
    expect_text(page, "cluster certificate create 'bob <b>' --role operator", "dialog")
    assert console.query("Upkeep", "certificates") == []
    with zipfile.ZipFile(downloaded(page, "Issue certificate")) as archive:
        assert b"certificate of bob <b>\n" in map(archive.read, archive.namelist())
    expect_text(page, "openssl pkcs12 -export", "dialog")
    press(page, "Close")
    (issued,) = console.query("Upkeep", "certificates")
    expect(card(page, "Client certificates").locator("tbody tr")).to_contain_text(["bob <b>operator"])
    press(page, f"Revoke certificate {issued['key']} of bob <b>")
    confirm(page, "Revoke")
    assert [each["revoked"] for each in console.query("Upkeep", "certificates")] == [True]
    expect_text(page, "1 revoked")

    card(page, "Console sessions").get_by_role("row").filter(has_text="operator").get_by_role("button").press("Enter")
    confirm(page, "End session")
    assert [each["role"] for each in console.query("Upkeep", "sessions")["sessions"]] == ["administrator"]
    expect(card(page, "Console sessions").locator("tbody tr")).to_have_count(1)


def test_settings_are_edited_and_a_masked_value_survives(console, page):
    console.command("/priv", "notifywebhook=https://hooks.invalid/secret-path")
    open_page(page, "Settings")
    on_page_patching = {setting.name for setting in (*PATCH_RUN, *PATCH_SCHEDULE)}
    for name in sorted(SETTINGS["cluster"].keys() - on_page_patching):
        expect_text(page, name)
    expect(page.locator("main")).not_to_contain_text("secret-path")
    press(page, "Edit notifications")
    page.locator("dialog summary").press("Enter")
    page.locator("[name=NotifyEvents]").fill("eror")
    press(page, "Review")
    expect_text(page, "the nearest is 'error'", "dialog [role=alert]")
    press(page, "Cancel")
    page.locator("[name=NotifyEvents]").fill("error")
    save(page)
    setting = console.access.config().setting
    assert (setting("NotifyEvents"), setting("NotifyWebhook")) == ("error", "https://hooks.invalid/secret-path")
    press(page, "Reset NotifyWebhook")
    confirm(page)
    assert not console.access.config().setting("NotifyWebhook")

    press(page, "Edit cluster properties")
    page.get_by_label("Description").fill("Main site")
    save(page)
    expect_text(page, "Main site")
    press(page, "Start maintenance mode")
    confirm(page)
    expect_text(page, "On for the cluster")
    press(page, "End maintenance mode of DEMO")
    confirm(page)
    assert not console.access.config().holds


def test_notifications_are_set_up_and_tested(console, page):
    console.command("/priv", "NotifyMail=a@example.com,b@example.com:multistring")
    open_page(page, "Settings")
    press(page, "Edit mail server")
    page.locator("[name=NotifyMailSecurity]").select_option("tls")
    page.locator("[name=NotifyMailUser]").fill("alerts")
    page.locator("[name=NotifyMailPassword]").fill("hunter2, or so")
    press(page, "Review")
    expect_text(page, "--secret-file NotifyMailPassword=FILE", "dialog")
    expect(page.locator("dialog").last).not_to_contain_text("hunter2")
    confirm(page)
    expect_text(page, "alerts")
    press(page, "Edit notifications")
    expect(page.locator("[name=NotifyMail]")).to_have_value("a@example.com\nb@example.com")
    page.locator("dialog summary").press("Enter")
    for name, value in (("X-Key", "abc"), ("Accept", "a, b")):
        press(page, "Add to Notify webhook headers")
        page.get_by_label("Name", exact=True).last.fill(name)
        page.get_by_label("Value", exact=True).last.fill(value)
    save(page)
    config = console.access.config()
    assert config.setting("NotifyMailPassword") == "hunter2, or so"
    assert config.private["NotifyWebhookHeaders"] == ("X-Key: abc", "Accept: a, b")
    press(page, "Send a test notification")
    press(page, "Send")
    results = page.get_by_role("dialog", name="Test notification from NODE1").locator("tbody tr")
    expect(results).to_have_text(["NotifyMailDelivered", "NotifyWebhookFailedthe server answered with HTTP status 503"])


def test_the_history_does_not_claim_uptime_without_quorum(console, page):
    console.access.quorum = False
    open_page(page, "History")
    expect(page.get_by_role("group", name="Timeline of NODE3")).to_contain_text("Unknown now")


def test_short_outages_share_a_mark_that_zooms_in(console, page):
    for node in ("NODE3", "NODE1"):
        console.command("group", "APP", f"/moveto:{node}")
    open_page(page, "History")
    marks = page.get_by_role("group", name="Timeline of APP").get_by_role("button")
    expect(marks).to_have_accessible_name(re.compile("3 outages; select to zoom in"))
    marks.press("Enter")
    expect(marks).to_have_count(3)


def test_a_page_keeps_its_content_while_a_request_fails(console, page):
    open_page(page, "History")
    expect(card(page, "Events")).to_contain_text("NODE2 went down")
    page.route("**/ask", lambda route: route.abort() if '"events"' in route.request.post_data else route.continue_())
    console.command("group", "NEW", "/create")
    expect(card(page, "Events").get_by_role("alert")).to_have_text("This node does not answer.")
    expect(card(page, "Events")).to_contain_text("NODE2 went down")
    page.unroute("**/ask")
    expect(card(page, "Events")).to_contain_text("NEW")
    expect(card(page, "Events").get_by_role("alert")).to_have_count(0)


def test_stopping_the_cluster_lists_what_stops(console, page, monkeypatch):
    monkeypatch.setattr("cluster_cli.console.following.FOLLOW_S", 0)
    open_page(page, "Settings")
    press(page, "Stop the cluster")
    expect_text(page, "APP IP, APP Program", "dialog")
    page.get_by_label("to confirm").fill("DEMO")
    console.access.hold = True
    confirm(page, "Stop the cluster")
    expect_text(page, "These groups are still stopping", "#toasts")
