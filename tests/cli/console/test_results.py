"""The console follows each action to its result, and offers the next steps."""

from __future__ import annotations

import re
from dataclasses import replace

import pytest
from playwright.sync_api import expect

from clussvc.admin.roles import Role
from clussvc.model.programs.task_runs import RUNS, Outcome, TaskRecord, TaskRun
from clussvc.state.updates import SetResourceProperties
from cluster_cli.console import following
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press

FAILED = "#toasts .toast.bad"


@pytest.fixture(autouse=True)
def answers_at_once(monkeypatch):
    monkeypatch.setattr(following, "PROMPT_S", 0.01)


def observed(console, group="APP"):
    return console.query("Group", "health", group)["observed"]


def release(console):
    console.access.hold = False
    console.access.settle()


def test_a_start_is_in_progress_until_the_group_is_online(console, page):
    console.command("group", "APP", "/offline")
    console.access.hold = True
    press(page, "Start APP")
    confirm(page, "Start")
    expect_text(page, "Start APP: in progress", "#toasts")

    release(console)

    expect(page.locator("#toasts .toast")).to_have_text(["Start APP: done"])
    assert observed(console) == "Online"


def test_a_failed_start_shows_its_cause_and_leads_to_the_output(console, page):
    console.command("group", "APP", "/offline")
    console.access.failing.add("APP Program")
    press(page, "Start APP")
    confirm(page, "Start")

    expect_text(page, re.compile("Start APP: failed.*it was told to fail", re.DOTALL), FAILED)
    expect(page.locator(FAILED)).not_to_contain_text("cluster ")
    browser.check_accessibility(page)
    page.locator(FAILED).get_by_role("link", name="Output of APP Program").click()
    expect_text(page, "APP Program", "h1")

    console.access.failing.clear()
    page.locator(".problems").get_by_role("button", name="Start APP").click()
    confirm(page, "Start")
    expect_text(page, "Start APP: done", "#toasts")
    assert observed(console) == "Online"


def test_a_drain_fails_if_a_group_fails_on_its_next_node(console, page):
    console.access.hold = True
    open_page(page, "Nodes")
    press(page, "Drain NODE1")
    confirm(page, "Drain")
    expect_text(page, "Drain NODE1: in progress", "#toasts")

    console.access.failing.add("APP Program")
    release(console)

    expect_text(
        page, re.compile("Drain NODE1: failed.*APP Program failed on NODE[23].*it was told to fail", re.DOTALL), FAILED
    )


@pytest.mark.parametrize("limit", ["FOLLOW_S", "WAITING_MAX"])
def test_an_action_that_is_not_followed_to_its_end_is_not_done(console, page, monkeypatch, limit):
    monkeypatch.setattr(following, limit, 0)
    console.access.hold = True
    choose(page, "APP", "Stop")
    confirm(page, "Stop")

    expect_text(page, "Stop APP: still in progress", "#toasts .toast.warn")


def test_a_run_of_a_task_fails_with_the_task(console, page):
    console.command("res", "Report", "/create", "/group:APP", "/type:Scheduled Task")
    console.command("res", "Report", "/priv", "CommandLine=report", "Schedule=@daily")
    console.command("res", "Report", "/online")
    page.evaluate("location.hash = '#resource=Report'")
    press(page, "Run now")
    confirm(page, "Run now")
    expect_text(page, "Run now: in progress", "#toasts")

    task = console.access.config().resource_named("Report")
    run = TaskRun(started_ms=1_000, node="NODE1", request=console.query("Task", "status", "Report")[0]["request"])
    ended = replace(run, ended_ms=16_000, outcome=Outcome.FAILED, exit_status=2, detail="it exited with status 2")
    record = TaskRecord().with_start(run).with_end(ended)
    console.access.execute(SetResourceProperties(resource=task.id, private={RUNS: record.encoded()}, because="it ran"))

    expect_text(page, re.compile("Run now: failed.*exited with status 2", re.DOTALL), FAILED)
    expect(page.locator(FAILED).get_by_role("link", name="Output of Report")).to_be_visible()


def test_each_command_of_a_next_step_has_a_button(console, page):
    console.command("group", "APP", "/offline")
    console.access.failing.add("APP Program")
    console.command("group", "APP", "/online", "/wait:0")
    console.command("node", "NODE1", "/pause")

    step = page.locator(".next-step", has_text="Nothing starts on NODE1")
    expect(step.locator("a, button")).to_have_text(["Output of APP Program", "Resume NODE1", "Start APP"])
    expect(step).not_to_contain_text("cluster ")
    step.get_by_role("button", name="Resume NODE1").click()
    confirm(page, "Resume")

    expect_text(page, "Resume NODE1: done", "#toasts")
    assert console.query("Node", "status", "NODE1")[0]["state"] == "Up"


def test_advice_after_a_change_is_a_button(console, page):
    console.command("res", "APP Program", "/disable")
    press(page, "APP", "link")
    choose(page, "APP Program", "Enable")
    confirm(page, "Enable")

    page.locator("#toasts").get_by_role("button", name="Start APP").click()
    confirm(page, "Start")

    expect_text(page, "Start APP: done", "#toasts")
    assert observed(console) == "Online"


def test_an_operator_sees_only_what_operators_may_do(context, console):
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.60/24")
    with browser.console_page(context, console.link(Role.OPERATOR)) as page:
        press(page, "SQL", "link")
        expect(page.locator(".action-section button")).to_have_text(["Show status", "Show the CA certificate"])
        expect(page.get_by_role("button", name=re.compile("Deploy|Add resource|Edit"))).to_have_count(0)
        press(page, "More actions for SQL")
        expect(page.get_by_role("menuitem")).to_have_text(["Maintenance mode"])


def test_the_replica_of_a_node_that_is_down_has_its_node_and_no_lag(console, page):
    console.command("group", "SQL", "/create", "/template:postgresql-ha", "address=10.0.0.60/24")
    console.command("group", "SQL", "/online")
    console.access.report_in_sync("SQL Primary", "NODE1", "NODE2", "NODE3")
    console.access.kill("NODE3")
    page.evaluate("location.hash = '#group=SQL'")

    expect_text(
        page, re.compile("Node down.*Unknown.*Unknown"), ".card:has(h2:text('PostgreSQL servers')) tr:has-text('NODE3')"
    )
    expect_text(page, "NODE3 Node down", ".card:has(h2:has-text('Replicas ('))")
