"""A form changes only what the user has changed, exactly as it was typed, and not what someone else has changed."""

from __future__ import annotations

import re
import time

from playwright.sync_api import expect

from clussvc import api
from clussvc.api.support.arguments import Assigned, assigned
from tests.cli import fake_access
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save

AWKWARD = ('OPTS=--name "x",LEVEL=3', "HOSTS=a,b", 'JSON={"a":1,"b":2}', 'Q=say "hi', "S=a,grant,b:security")
SECRETS = ("DB_PASSWORD=first-secret", "API_KEY=second-secret", "DB_USER=third-secret")


def store(console, **values):
    given = [
        Assigned(name=name, text="", parts=value, format="multistring")
        if isinstance(value, tuple)
        else assigned(name, value)
        for name, value in values.items()
    ]
    console.change_many([api.resource.set_private("APP Program", given, [])])


def stored(console, resource="APP Program"):
    return console.access.config().resource_named(resource).private


def show_all_fields(page):
    page.locator("summary", has_text="More settings").press("Enter")


def edit_program(page):
    press(page, "APP", "link")
    press(page, "Edit APP Program")
    show_all_fields(page)


def add_entry(page, list_name, name, value):
    press(page, f"Add to {list_name}")
    entries = page.get_by_role("group", name=list_name)
    entries.get_by_label("Name", exact=True).last.fill(name)
    entries.get_by_label("Value", exact=True).last.fill(value)


def test_secret_variables_are_listed_by_name_and_edited_one_by_one(console, page):
    store(console, SecretEnvironment=SECRETS)
    answers = []
    page.on("requestfinished", lambda request: answers.append(request.response()))
    edit_program(page)
    page.get_by_label("DB_PASSWORD", exact=True).fill('new, "one" ')
    page.get_by_label("Remove DB_USER").check()
    add_entry(page, "Secret environment", "DB_NAME", "fourth-secret")
    browser.check_accessibility(page)
    store(console, **{"SecretEnvironment.THEIRS": "fifth-secret"})
    press(page, "Review")
    expect(page.locator(".impact li")).to_contain_text(["DB_PASSWORD", "DB_USER", "DB_NAME"])
    confirm(page)

    expected = ('DB_PASSWORD=new, "one" ', "API_KEY=second-secret", "THEIRS=fifth-secret", "DB_NAME=fourth-secret")
    assert expected == stored(console)["SecretEnvironment"]
    texts = [answer.text() for answer in [*answers]]
    assert any("API_KEY" in text for text in texts)
    assert not any(re.search(r"(first|second|third|fourth|fifth)-secret", text) for text in texts)


def test_a_new_secret_variable_does_not_replace_that_of_someone_else(console, page):
    edit_program(page)
    add_entry(page, "Secret environment", "KEY", "mine")
    store(console, SecretEnvironment=("KEY=theirs",))
    press(page, "Review")

    expect_text(page, "Someone else changed SecretEnvironment.KEY", "dialog [role=alert]")
    assert ("KEY=theirs",) == stored(console)["SecretEnvironment"]
    save(page)
    assert ("KEY=mine",) == stored(console)["SecretEnvironment"]


def test_a_secret_that_someone_else_has_changed_is_not_overwritten(console, page):
    store(console, SecretEnvironment=SECRETS)
    edit_program(page)
    page.get_by_label("DB_PASSWORD", exact=True).fill("mine")
    store(console, **{"SecretEnvironment.DB_PASSWORD": "theirs"})
    press(page, "Review")

    expect_text(page, "Someone else changed SecretEnvironment.DB_PASSWORD", "dialog [role=alert]")
    assert "DB_PASSWORD=theirs" in stored(console)["SecretEnvironment"]
    store(console, **{"SecretEnvironment.API_KEY": "other"})
    save(page)
    assert ("DB_PASSWORD=mine", "API_KEY=other") == stored(console)["SecretEnvironment"][:2]


def test_one_line_is_one_entry_of_an_access_list(console, page):
    values = ("ShareName=data", "Path=/srv/data", "Access=192.0.2.7,deny,F,192.0.2.0/24,grant,C")
    console.command("res", "Export", "/create", "/group:APP", "/type:NFS Share")
    console.command("res", "Export", "/priv", *values)
    press(page, "APP", "link")
    press(page, "Edit Export")
    field = page.locator("textarea[name=Access]")

    expect(field).to_have_value("192.0.2.7,deny,F\n192.0.2.0/24,grant,C")
    field.fill("192.0.2.7,deny,F\n192.0.2.0/24, grant, R\n")
    save(page)
    assert ("192.0.2.7", "deny", "F", "192.0.2.0/24", "grant", "R") == stored(console, "Export")["Access"]


def test_one_secret_file_is_replaced(console, page):
    store(console, **{"SecretConfigFiles./etc/a.key": "old\n", "SecretConfigFiles./etc/b.key": "other\n"})
    other = stored(console)["SecretConfigFiles"][1]
    edit_program(page)
    page.get_by_label("/etc/a.key", exact=True).fill("line one\nline two\n")
    press(page, "Review")
    expect_text(page, "--secret-file SecretConfigFiles./etc/a.key=FILE", "dialog")
    expect(page.locator("dialog").last).not_to_contain_text("line one")
    confirm(page)

    changed, kept = stored(console)["SecretConfigFiles"]
    assert ("line one\nline two\n", other) == (changed.partition("\n")[2], kept)


def test_a_node_attribute_is_taken_literally_and_a_concurrent_change_is_noticed(console, page):
    page.evaluate("location.hash = '#node=NODE1'")
    press(page, "Edit attributes")
    page.get_by_label("Name", exact=True).fill("rack")
    page.get_by_label("Value", exact=True).fill('a=b,"c"')
    console.change_many([api.node.set_attributes("NODE1", {"rack": "theirs"})])
    press(page, "Review")
    expect_text(page, "Someone else changed Attributes/rack of NODE1", "dialog [role=alert]")
    save(page)

    assert 'a=b,"c"' == console.access.config().node_named("NODE1").attributes["rack"]


def test_a_deployment_edits_one_secret_variable_and_resets_an_emptied_field(console, page):
    console.command("group", "APP", "/offline")
    store(console, SecretEnvironment=SECRETS, StopTimeout="7")
    press(page, "APP", "link")
    choose(page, "APP Program", "Deploy settings")
    page.get_by_label("DB_PASSWORD", exact=True).fill("new")
    page.get_by_label("Remove DB_USER").check()
    page.get_by_label("StopTimeout").fill("")
    save(page, "Deploy")

    expect_text(page, ": stored, but not run", "#toasts")
    assert ("DB_PASSWORD=new", "API_KEY=second-secret") == stored(console)["SecretEnvironment"]
    assert "StopTimeout" not in stored(console)


def test_one_line_is_one_item_and_untouched_items_stay_as_they_are(console, page):
    before = ("PADDED=a ", "LINES=one\ntwo", "URL=https://ann:hunter2@example.com/")
    store(console, Environment=before)
    edit_program(page)
    lines = page.locator("[name=Environment]")
    lines.fill("\n".join([lines.input_value(), *AWKWARD]))
    save(page)

    assert (*before, *AWKWARD) == stored(console)["Environment"]


def test_the_lines_that_someone_else_has_added_are_kept(console, page):
    store(console, Environment=("A=1", "B=2"))
    edit_program(page)
    page.locator("[name=Environment]").fill("A=1\nB=2\nMINE=3")
    store(console, Environment=("A=1", "THEIRS=4"))
    press(page, "Review")
    expect_text(page, "Your input is kept", "dialog [role=alert]")
    save(page)

    assert ("A=1", "MINE=3", "THEIRS=4") == stored(console)["Environment"]


def test_a_template_takes_its_variables_line_by_line(console, page):
    press(page, "New group")
    page.get_by_role("radio", name="application").first.check()
    page.get_by_label("Group name").fill("SHOP")
    page.locator("[name=program]").fill("serve")
    page.locator("[name=user]").fill("web")
    page.locator("[name=address]").fill("10.0.0.60/24")
    show_all_fields(page)
    page.locator("[name=environment]").fill("\n".join(AWKWARD))
    add_entry(page, "Secret environment", "KEY", '"a",B=c')
    save(page, "Create")

    assert AWKWARD == stored(console, "SHOP Program")["Environment"]
    assert ('KEY="a",B=c',) == stored(console, "SHOP Program")["SecretEnvironment"]


def test_a_new_resource_takes_its_variables_line_by_line(console, page):
    press(page, "APP", "link")
    press(page, "Add resource")
    page.get_by_label("Resource name").fill("Worker")
    page.get_by_label("Type", exact=True).select_option("Generic Application")
    page.get_by_label("CommandLine").fill("work")
    show_all_fields(page)
    page.locator("[name=Environment]").fill("\n".join(AWKWARD))
    add_entry(page, "Secret environment", "KEY", "a,B=c")
    save(page, "Create")

    assert AWKWARD == stored(console, "Worker")["Environment"]
    assert ("KEY=a,B=c",) == stored(console, "Worker")["SecretEnvironment"]


def test_a_patch_setting_does_not_revert_another(console, page):
    open_page(page, "Patching")
    press(page, "Edit the settings")
    page.get_by_label("Limit of a reboot").fill("45min")
    console.command("/priv", "PatchReboot=never")
    save(page)
    setting = console.access.config().setting
    assert ("45min", "never") == (setting("PatchRebootTimeout"), setting("PatchReboot"))

    console.command("/priv", "PatchSchedule=Sun 02:00-05:00")
    press(page, "Edit the schedule")
    page.get_by_label("Time zone").fill("Europe/Berlin")
    console.command("/priv", "PatchSchedule=Sat 02:00-05:00")
    press(page, "Review")
    expect_text(page, "Someone else changed PatchSchedule", "dialog [role=alert]")
    save(page)
    setting = console.access.config().setting
    assert ("Sat 02:00-05:00", "Europe/Berlin") == (setting("PatchSchedule"), setting("PatchTimeZone"))


def test_a_value_that_its_control_spells_differently_is_not_an_edit(console, page):
    console.command("/priv", "NotifyMailSecurity=TLS")
    open_page(page, "Settings")
    press(page, "Edit mail server")
    show_all_fields(page)
    page.locator("[name=NotifyMailFrom]").fill("a@example.com")
    save(page)

    assert "TLS" == console.access.config().setting("NotifyMailSecurity")


def test_one_secret_header_is_changed(console, page):
    console.command("/priv", "NotifyWebhookHeaders=X-Key: abc,X-Team: def")
    open_page(page, "Settings")
    press(page, "Edit notifications")
    page.get_by_label("X-Key", exact=True).fill("new, key")
    save(page)

    assert ("X-Key: new, key", "X-Team: def") == console.access.config().private["NotifyWebhookHeaders"]


def test_an_undo_says_what_else_it_undoes_and_asks_for_the_name_of_what_it_deletes(console, page, monkeypatch):
    monkeypatch.setattr(fake_access, "START_MS", int(time.time() - 3_600) * 1_000)  # The page shows the last day.
    description = api.group.set_properties("APP", [assigned("Description", "old")], [])
    console.change_many([api.group.create("SHOP"), description])
    events = console.command("events")["events"]
    cursor = next(event["cursor"] for event in events if "Description" in event["message"])
    open_page(page, "History")
    press(page, f"Undo event {cursor}")

    expect_text(page, re.compile("were one change, and are undone together.*SHOP.*Description"), "dialog")
    page.get_by_label("Type SHOP to confirm").fill("SHOP")
    confirm(page, "Undo")
    assert console.access.config().group_named("SHOP") is None
