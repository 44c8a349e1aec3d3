"""Hand-written tables in the documentation must agree with the program."""

from __future__ import annotations

import ast
import functools
import re
from pathlib import Path

import pytest

from clussvc.model import ids, settings
from clussvc.model.properties.changes import PRIVATE_PROPERTIES_MAX
from clussvc.model.properties.constants import INSTANCES_MAX
from clussvc.model.resources.conditions import Condition
from cluster_cli.commands.diagnosis.meanings import all_entries
from cluster_cli.main import exit_code
from tests import syntax_trees
from tests.docs.pages import DOCS, PAGES, ROOT, code_spans, page_id, prose, table_rows, tables

pytestmark = syntax_trees.shares_trees

EVENT_NAME = re.compile(r"(?:cluster|node|group|resource|monitor|service|fence|quorum|network|audit)\.[a-z_-]+")
FILE_SUFFIXES = (".db", ".log", ".py", ".toml", ".obj", ".exe", ".pem", ".key")


@functools.cache
def constants() -> set[object]:
    """Return all literals in the product's source, except in the catalogues that only explain them."""
    return {
        node.value
        for package in ("clussvc", "cluster_cli")
        for path in (ROOT / package).rglob("*.py")
        if path.name not in ("problem_codes.py", "event_names.py", "exit_codes.py")
        for node in syntax_trees.nodes_of(syntax_trees.parse(path.read_text()))
        if isinstance(node, ast.Constant)
    }


@functools.cache
def explained_codes() -> set[str]:
    return {entry.name for entry in all_entries() if entry.kind in ("error", "risk", "warning")}


@pytest.mark.parametrize("path", [path for path in PAGES if path.parent.name in ("how-to", "operations")], ids=page_id)
def test_event_names_and_numbers_exist(path: Path) -> None:
    for span in code_spans(prose(path)):
        if EVENT_NAME.fullmatch(span) and not span.endswith(FILE_SUFFIXES):
            # The names of audit events are built from a prefix and an action.
            assert {span, span.removeprefix("audit.")} & constants(), f"there is no event {span}"
    for row in table_rows(path, "number"):
        for number in re.findall(r"\d+", row[0]):
            assert int(number) in constants(), f"there is no event {number}"


@pytest.mark.parametrize("path", PAGES, ids=page_id)
def test_error_codes_exist_and_exit_codes_match_statuses(path: Path) -> None:
    # tests/test_codes.py checks that the product uses the codes that it explains.
    explained = {*constants(), *(condition.code for condition in Condition), *explained_codes()}
    for row in table_rows(path, "code"):
        for code in code_spans(row[0]):
            assert code in explained, f"no error {code}"
    for header, rows in tables(path):
        for row in rows:
            if "status" in header and (status := row[header.index("status")]).isdigit():
                assert int(status) in constants(), f"there is no status {status}"
                if "exit code" in header:
                    assert exit_code(int(status)) == int(row[header.index("exit code")])


def test_error_codes_in_the_prose_of_disaster_recovery_exist() -> None:
    spans = code_spans(prose(DOCS / "operations" / "disaster-recovery.md"))
    codes = {span for span in spans if re.fullmatch(r"(?:database|journal|snapshot|node-file)-[a-z-]+", span)}
    assert len(codes) > 8
    assert codes <= constants()


def test_limits_match_the_program() -> None:
    shown = dict(table_rows(DOCS / "reference" / "limits.md", "item", "maximum"))
    limits = {
        "Nodes": ids.NODES_MAX,
        "Groups, including instances of parallel groups": settings.GROUPS_MAX,
        "Resources, including those of instances": settings.RESOURCES_MAX,
        "Instances of a parallel group": INSTANCES_MAX,
        "Resource types": settings.RESOURCE_TYPES_MAX,
        "Fence devices": settings.FENCE_DEVICES_MAX,
        "Private properties per object": PRIVATE_PROPERTIES_MAX,
    }
    assert {item: f"{limit:,}" for item, limit in limits.items()} == {item: shown[item] for item in limits}


def shown_duration(duration_ms: int) -> str:
    return f"{duration_ms} ms" if duration_ms < 1000 else f"{round(duration_ms / 1000, 1):g} s"


@pytest.mark.parametrize("name", settings.PROFILES)
def test_timing_profile_matches_the_program(name: str) -> None:
    timing = settings.PROFILES[name]
    rows = table_rows(DOCS / "how-to" / "timing-profiles.md", "profile", "lease")
    (row,) = [row for row in rows if row[0] == f"`{name}`"]
    durations_ms = (timing.lease_ms, timing.heartbeat_interval_ms, timing.down_after_ms())
    assert [shown_duration(duration_ms) for duration_ms in durations_ms] == row[1:4]
    architecture = " ".join(prose(DOCS / "architecture.md").split())
    assert f" {timing.release_budget_ms} ms for `{name}`" in architecture
