"""The console's forms for applications, tasks and database backups, in a real browser and on real nodes."""

import re
import shutil

import pytest
from playwright.sync_api import expect

from cluster_cli.lab.lab import Lab, eventually
from tests.adapters.resources.types.conftest import needs
from tests.cluster.consistent import ConsistentCluster
from tests.cluster.timing import LONG_LEASE
from tests.lab import browser
from tests.lab.browser import choose, confirm, expect_text, open_page, press, save
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import Database

pytestmark = [pytest.mark.suite("console"), needs(chromium_headless_shell=browser.CHROMIUM)]

SHOP = """\
groups:
  SHOP:
    MinHealthyTime: 0
    Resources:
      web:
        Type: Generic Application
        Parameters:
          CommandLine: sleep infinity
          User: nobody
          Environment: ["RELEASE=${RELEASE}"]
          ReleaseCommand: echo migrated to ${RELEASE}
      nightly:
        Type: Scheduled Task
        Parameters:
          CommandLine: sh -c 'echo no mail server; exit 3'
          Schedule: 0 3 29 2 *
"""


@pytest.fixture(scope="module")
def database(directory):
    """An empty cluster whose machines each have a data directory for a database."""
    directory.chmod(0o755)
    with Lab(directory=directory) as lab:
        made = Database(lab, cluster=ConsistentCluster(lab))
        made.cluster.form(LONG_LEASE)
        yield made


@pytest.fixture
def page(database):
    expect.set_options(timeout=browser.TIMEOUT_MS)
    link = database.cluster.command("/console")
    with browser.browser_of(database.lab) as context, browser.console_page(context, link) as opened:
        open_page(opened, "Groups")
        yield opened


def test_an_application_is_deployed_and_operated(database, page):
    press(page, "Deploy")
    page.get_by_label("YAML").fill(SHOP)
    page.get_by_label("Variables").fill("RELEASE=1.2")
    browser.check_accessibility(page)
    save(page, "Deploy")
    browser.expect_done(page, "Deploy")
    press(page, "SHOP", "link")

    tasks = ".card:has(h2:text('Scheduled tasks'))"
    expect_text(page, re.compile(r"0 3 29 2 \*.*It has not run yet.*-02-29 03:00:00 UTC"), tasks)
    press(page, "Run now nightly")
    expect_text(page, "cluster task run nightly", "dialog")
    expect(page.locator("dialog")).not_to_contain_text("RunRequest")
    confirm(page, "Run now")
    expect_text(page, re.compile("Failed.*status 3"), tasks)
    browser.check_accessibility(page)

    run_commands(database.lab, page)

    press(page, "Logs", "tab")
    expect_text(page, "no mail server", ".log-lines")
    page.get_by_label("Search").fill("MIGRATED")
    expect_text(page, "migrated to 1.2", ".log-lines")
    expect(page.locator(".log-lines")).not_to_contain_text("no mail server")

    press(page, "Overview", "tab")
    press(page, "nightly", "link")
    press(page, "Run now")
    confirm(page, "Run now")
    expect(page.locator("[data-label=Result] .badge")).to_have_text(["Failed", "Failed"])
    browser.check_accessibility(page)


def run_commands(lab, page):
    def run(line):
        page.get_by_label("Command", exact=True).fill(line)
        press(page, "Run")

    choose(page, "web", "Run a command")
    run("echo 'open")
    expect_text(page, "open quotation", "dialog")
    page.locator("dialog").get_by_label("Node").select_option("NODE2")
    run("sh -c 'echo $(id -un) $RELEASE; exit 42'")
    expect_text(page, "The command on NODE2 exited with status 42", "dialog")
    expect(page.get_by_label("Output")).to_have_text("nobody 1.2")
    browser.check_accessibility(page)

    for button in ("Stop", "Close"):
        run(f"sh -c 'echo {button} $$; exec sleep 1000'")
        expect_text(page, button, ".command-output")
        is_running = ("sh", "-c", f"test ! -e /proc/{page.get_by_label('Output').inner_text().split()[1]} || echo yes")
        assert lab[2].run(*is_running).stdout
        press(page, button)
        eventually(lambda check=is_running: not lab[2].run(*check).stdout, "the command has ended")


@needs(pgbackrest="pgbackrest")
@pytest.mark.skipif(not (PROGRAMS / "postgres").exists(), reason="needs the package postgresql")
def test_a_database_is_backed_up_rebuilt_and_restored(database, page):
    repository = database.lab.directory / "repository"
    repository.mkdir()
    shutil.chown(repository, "postgres")
    database.create()
    press(page, "SQL", "link")
    expect(page.get_by_text("Replica, in sync")).to_have_count(2)

    choose(page, "Backups", "Set up backups")
    page.get_by_label("Repository").fill(str(repository))
    page.get_by_label("Unencrypted").check()
    save(page)
    browser.expect_done(page, "Set up backups")
    for label in ("Back up now", "Test a restore"):
        press(page, label)
        save(page)
        browser.expect_done(page, label)
    expect_text(page, "Recovered up to")
    browser.check_accessibility(page)
    press(page, "List backups")
    expect_text(page, re.compile("full.*incr", re.DOTALL), "dialog")
    press(page, "Close")

    press(page, "Rebuild a replica")
    standby = next(node.name for node in database.lab.nodes if node.name != database.primary.name)
    page.locator("dialog").get_by_label("Node").fill(standby)
    press(page, "Review")
    page.get_by_label("Type SQL to confirm").fill("SQL")
    confirm(page, "Rebuild a replica")
    browser.expect_done(page, "Rebuild a replica")

    press(page, "Restore in place")
    page.get_by_label("Latest").check()
    press(page, "Review")
    page.get_by_label("Type SQL to confirm").fill("SQL")
    expect_text(page, "cluster postgresql restore SQL --latest", "dialog")
    browser.check_accessibility(page)
    confirm(page, "Restore in place")
    browser.expect_done(page, "Restore in place")
