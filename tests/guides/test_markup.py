"""Checks of the guides' markup that need no lab."""

from __future__ import annotations

import pytest

from tests.file_servers.guides import FILE_SERVER_GUIDES
from tests.guides.catalog import DOCS, GUIDES, Guide
from tests.guides.markup import Checks, MarkupError, parse, split_commands
from tests.postgresql import test_guides as postgresql
from tests.sites.guides import SITE_GUIDES

pytestmark = pytest.mark.suite("unit")

NOT_GUIDES = {
    "getting-started/installation.md",  # tests/systemd/packages/check_quickstart.py
    "getting-started/packaged-application.md",
    "operations/configuration-as-code.md#ansible",
    "how-to/volumes.md#mirrored-disk",
    "how-to/volumes.md#volumes",
    "operations/backup-and-restore.md#application-backups",  # tests/postgresql/applications
    "operations/changes.md#long-running-operations",
    # tests/systemd/test_patching.py: a lab must not update or reboot its host.
    "operations/maintenance.md#patch-and-reboot-the-nodes",
    "operations/rolling-upgrade.md",
    # tests/postgresql has a module for each of these procedures.
    "postgresql/adoption.md#adopt-an-existing-postgresql-database",
    "postgresql/clients.md#switchovers-without-client-errors-with-pgbouncer",
    "postgresql/adoption.md#postgresql-standby-cluster",
}
"""Pages for look-up, and those that tests/releases (the upgrade), script/test-ansible and
script/test-machines cover."""

POSTGRESQL_GUIDES = tuple(value for value in vars(postgresql).values() if isinstance(value, Guide))
ALL_GUIDES = GUIDES + SITE_GUIDES + FILE_SERVER_GUIDES + POSTGRESQL_GUIDES
each_guide = pytest.mark.parametrize("guide", ALL_GUIDES, ids=lambda guide: guide.name)


def test_every_task_is_run():
    """Each block of commands on a task page belongs to a guide, or to a section that is listed as none."""
    guides = [*ALL_GUIDES, *(Guide(page=page) for page in NOT_GUIDES)]
    covered = {(guide.path, line) for guide in guides for line in command_lines(guide.text)}
    sections = ("getting-started", "how-to", "operations", "postgresql")
    pages = [path for name in sections for path in (DOCS / name).glob("*.md")]
    blocks = {(path, line) for path in pages for line in command_lines(path.read_text())}

    assert blocks
    assert blocks - covered == set()


def command_lines(text):
    return [number for number, line in enumerate(text.splitlines(), 1) if line.strip() == "```sh"]


@each_guide
def test_every_command_block_is_run_or_has_a_reason(guide):
    steps = parse(guide.text)

    assert all(step.commands and (step.machines or step.skip_reason) for step in steps)
    assert any(step.checks.expect for step in steps) or any(step.checks.reject for step in steps)


@each_guide
def test_every_substitution_is_used(guide):
    commands = "\n".join(command for step in parse(guide.text) for command in step.commands)

    assert [old for old in guide.substitutions if old not in commands] == []


@pytest.mark.parametrize(
    ("page", "problem"),
    [
        ("text\n\n```sh\nls\n```\n", "line 3: a command block needs"),
        ("1. Step\n\n    ```console\n    $ ls\n    ```\n", "line 3: a command block needs"),
        ("```\nls\n```\n", "a command block needs"),
        ("<!-- run NODE1 $ true -->\n```sh\nls\n```\n", "line 2: a command block needs"),
        ("<!-- skip: -->\n```sh\nls\n```\n", "expected 'run MACHINE'"),
        ("<!-- run wait -->\n```sh\nls\n```\n", "expected 'run MACHINE'"),
        ("<!-- run NODE1 expects=x -->\n```sh\nls\n```\n", "unknown option"),
        ("<!-- run NODE1 -->\n", "followed by a block"),
        ("<!-- output -->\n```text\nx\n```\n", "must follow a command"),
    ],
)
def test_invalid_markup_is_refused(page, problem):
    with pytest.raises(MarkupError, match=problem):
        parse(page)


def test_options_are_parsed():
    (step,) = parse("<!-- run NODE1 client wait exit=0,3 expect='a b' reject=c save='T:(x+)' $ echo $ y -->\n")

    assert (step.machines, step.commands) == (("NODE1", "client"), ("echo $ y",))
    assert step.checks == Checks(exit_codes=(0, 3), expect=("a b",), reject=("c",), save=(("T", "(x+)"),), wait=True)


def test_each_unmet_condition_is_reported():
    checks = Checks(expect=("Up",), reject=("Down",), save=(("ID", r"(\d+)"),))

    assert checks.problem(0, "1 Up") == ""
    assert "exit code 1" in checks.problem(1, "1 Up")
    assert "does not match Up" in checks.problem(0, "1 Paused")
    assert "matches Down" in checks.problem(0, "1 Up\n2 Down")
    assert "does not match" in checks.problem(0, "Up")


def test_shown_output_must_be_printed():
    (step,) = parse("<!-- run NODE1 $ x -->\n<!-- output -->\n```text\n--- ---\nWEB   NODE1 ... Online\n```\n")

    assert step.checks.problem(0, "Title\nWEB NODE1   is now Online\n") == ""
    assert step.checks.problem(0, "WEB NODE2 is now Online\n")
    assert step.checks.problem(0, "WEB NODE1 is now Online Pending\n")


SAMPLE = "2027-01-02 15:05:25 UTC: NODE1 is down (7s ago)\n  after 811 ms.\n\nWEB  Online\nvotes: 2\n"
LOSS = "2030-11-12 01:02:03 UTC: NODE1 is down (1.5min ago) after 10021 ms."


@pytest.mark.parametrize(
    ("printed", "matches"),
    [
        ([LOSS, "WEB      Online", "votes: 2"], True),
        ([LOSS, "WEB Online; it has waited 6 s for NODE1 (FailoverDelay)", "votes: 2"], True),
        ([LOSS, "WEB Online"], False),
        ([LOSS, "WEB Online", "votes: 2", "Warning: something else"], False),
        ([LOSS, "votes: 2", "WEB Online"], False),
        ([LOSS, "WEB Online", "votes: 3"], False),
        ([LOSS, "WEB Online Pending", "votes: 2"], False),
        ([LOSS.replace("NODE1", "NODE2"), "WEB Online", "votes: 2"], False),
        ([], False),
    ],
)
def test_whole_output_may_differ_only_in_timing_and_layout(printed, matches):
    (step,) = parse(f"<!-- run NODE1 $ x -->\n<!-- whole output -->\n```text\n{SAMPLE}```\n")

    assert (step.checks.problem(0, "\n".join(printed)) == "") == matches


def test_continuation_lines_and_here_documents_stay_with_their_command():
    assert split_commands("a \\\n  b\n\n# note\ncat <<'END'\nc\nEND\nd\n") == ("a \\\n  b", "cat <<'END'\nc\nEND", "d")
