"""The layout of ``cluster status``, and colour and progress on a terminal."""

import io
import itertools
import re
import threading

import pytest

from clussvc.model.user_input.text import width
from clussvc.plugin.commands.output import layout
from cluster_cli.output import overview
from cluster_cli.output import terminal as colours
from cluster_cli.verbs.progress import Progress


def health(nodes, groups, replicated, problems, name="G"):
    """Return a report as the service gives it, with at most 48 lines of each kind."""
    replicas = [
        {"node": f"NODE{at}", "role": role, "in_sync": at == 2, "lag_bytes": 2**24 * (at == 3)}
        for at, role in ((3, "replica"), (1, "primary"), (2, "replica"))
    ]
    node = {"state": "Up", "health": "ok", "groups": groups, "addresses": ["2001:db8:aaaa:bbbb::1", "10.0.0.1"]}
    group = {"observed": "Failed", "health": "failed", "node": "NODE1", "addresses": ["10.0.0.50"]}
    problem = {"health": "failed", "since_ms": 1_000, "cause": "a long cause " * 30, "next_step": "Fix it. " * 15}
    return {
        "cluster": name,
        "answered_by": "NODE1",
        "at_ms": 91_000,
        "health": "failed",
        "headline": f"{name} has failed.",
        "quorum": {"held": True, "type": "majority", "votes": 3, "needed": 2, "tolerates_node_failure": False},
        "nodes": [{**node, "name": f"NODE{at}"} for at in range(nodes)],
        "groups": [
            {**group, "name": f"{name}{at}", "parallel": at < replicated, "instances": replicas * (at < replicated)}
            for at in range(min(groups, 48))
        ],
        "group_count": groups,
        "counts": {"ok": max(groups - 48, 0), "degraded": 0, "failed": min(groups, 48), "unknown": 0},
        "problems": [
            {**problem, "code": "resource-failed", "summary": f"{name}{at} failed"} for at in range(min(problems, 48))
        ],
        "problem_count": problems,
    }


@pytest.mark.parametrize("name", ["G", "群\x1b[2J\n" * 12], ids=["short", "long"])
def test_the_overview_fits_one_screen_and_accounts_for_everything(name):
    for sizes in itertools.product((5, 64), (0, 9, 2_000), (0, 7), (0, 1, 900)):
        _, groups, replicated, problems = sizes
        lines = overview.overview(health(*sizes, name), layout.plain, (80, 24))
        text = "\n".join(lines)

        assert len(lines) <= 23, text
        assert max(map(width, lines)) <= 80, text
        assert "\x1b" not in text and len(lines) == text.count("\n") + 1
        more = re.search(r"and (\d+) more \(", text)
        assert groups == len(re.findall(r"  failed +Failed", text)) + int(more[1] if more else 0), text
        assert bool(replicated and groups) == ("Replication in" in text), text
        listed = sum(line.startswith("* ") for line in lines)
        assert bool(listed) == bool(problems), text
        assert listed == problems or f"({listed} of {problems};" in text, text


def test_replication_and_the_first_problem_are_described():
    lines = overview.overview(health(3, 2_000, 1, 900), layout.plain, (80, 24))

    assert "Replication in G0: NODE1 primary, NODE3 out of sync (lag 16MiB), NODE2 in sync" in lines
    assert any(line.startswith("* G0 failed (90 s ago): a long cause") for line in lines)
    assert any(line.startswith("  Next: Fix it.") for line in lines)


def test_a_long_cause_is_not_cut_if_the_screen_has_room():
    text = " ".join(overview.overview(health(3, 1, 0, 1), layout.plain, (80, 24)))

    assert "..." not in text and 30 == text.count("cause")


@pytest.mark.parametrize(
    "cause", ["a long cause " * 30, "a long cause " * 300, "群群 cause " * 30], ids=["long", "huge", "wide"]
)
def test_a_crowded_screen_cuts_no_cause_next_step_or_state(cause):
    found = health(3, 9, 1, 5)
    found["problems"] = [{**each, "cause": cause} for each in found["problems"]]
    found["groups"][0] |= {"observed": "Partially Online", "maintenance": True, "addresses": ["10.0.0.50"] * 9}

    table, _, problems = "\n".join(overview.overview(found, layout.plain, (80, 24))).partition("Problems")

    assert "Partially Online (maintenance)" in table
    assert "..." not in problems
    assert (cause.count("cause"), 15) == (problems.count("cause"), problems.count("Fix"))


def test_the_full_overview_cuts_nothing():
    text = "\n".join(overview.overview(health(64, 48, 7, 48), layout.plain, None))

    assert "..." not in text
    assert 48 == text.count("Next:")


class Terminal(io.StringIO):
    def isatty(self):
        return True


def test_colour_is_only_for_a_terminal_without_no_color(monkeypatch):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.delenv("NO_COLOR", raising=False)
    plain, coloured = (
        "\n".join(overview.overview(health(3, 2, 1, 1), colours.painter(stream), (80, 24)))
        for stream in (io.StringIO(), Terminal())
    )

    assert "\x1b[1;31mfailed\x1b[0m" in coloured
    assert plain == re.sub(r"\x1b\[[0-9;]*m", "", coloured)
    monkeypatch.setenv("NO_COLOR", "1")
    assert layout.plain is colours.painter(Terminal())


@pytest.mark.parametrize(("label", "shown"), [("Moving...", "Moving... "), ("Moving" * 12, "")], ids=["short", "long"])
def test_progress_is_drawn_on_a_terminal_and_erased(monkeypatch, label, shown):
    monkeypatch.setenv("TERM", "xterm")
    monkeypatch.setattr("cluster_cli.verbs.progress.PROGRESS_AFTER_S", 0)
    stream, drawn = Terminal(), threading.Event()
    progress = Progress(stream)
    progress.detail = lambda: drawn.set() or "WEB is stopping."

    progress.start(label)
    assert drawn.wait(60)
    progress.stop()

    assert re.match(rf"\r\| \d+s {shown}WEB is stopping.\x1b\[K", stream.getvalue())
    assert stream.getvalue().endswith("\r\x1b[K")
