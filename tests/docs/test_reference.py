"""Reference tables in the documentation must agree with the program."""

from __future__ import annotations

import ast
import functools
import re
from pathlib import Path

import pytest

from clussvc.model import ids, settings
from clussvc.model.aliases import ALIASES
from clussvc.model.properties import PRIVATE_PROPERTIES_MAX, PROPERTIES
from clussvc.model.user_input.known_settings import SETTINGS
from cluster_cli.cluster_exe.objects import OBJECTS
from cluster_cli.main import exit_code
from cluster_cli.nlb.syntax import COMMANDS as NLB_COMMANDS
from tests.docs import command_tables, type_tables
from tests.docs.pages import DOCS, PAGES, ROOT, code_spans, page_id, prose, table_rows, tables

MANUAL = DOCS / "man" / "cluster.1.md"
EVENT_NAME = re.compile(r"(?:cluster|node|group|resource|monitor|service|fence|quorum|network|audit)\.[a-z_-]+")
FILE_SUFFIXES = (".db", ".log", ".py", ".toml", ".obj", ".exe", ".pem", ".key")


@functools.cache
def constants() -> set[object]:
    """Return all literals in the product's source."""
    return {
        node.value
        for package in ("clussvc", "cluster_cli")
        for path in (ROOT / package).rglob("*.py")
        for node in ast.walk(ast.parse(path.read_text()))
        if isinstance(node, ast.Constant)
    }


def names_by_object(column: str) -> dict[str, set[str]]:
    """Return the property names in a table of cluster(1), where an empty first cell continues the object above."""
    found: dict[str, set[str]] = {}
    kind = ""
    for row in table_rows(MANUAL, "object", column):
        kind = row[0] or kind
        found.setdefault(kind, set()).update(code_spans(row[1]))
    return found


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
    for row in table_rows(path, "code"):
        for code in code_spans(row[0]):
            assert code in constants(), f"there is no error {code}"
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


def test_manual_names_every_object_option_and_abbreviation() -> None:
    text = MANUAL.read_text()
    for spec in OBJECTS.values():
        for word in (spec.name, *spec.aliases):
            assert re.search(rf"\b{word}\b", text), f"{word} is not in the manual"
        for option in spec.options:
            if option.name not in ("help", "usedefault", "simulate", "list", "explain", "measure"):
                for word in (option.name, *option.aliases):
                    assert f"/{word}" in text, f"/{word} of {spec.name} is not in the manual"


def test_manual_lists_exactly_the_common_properties() -> None:
    universal = {"Name", "Description"}
    assert {kind: {known.name for known in properties} | universal for kind, properties in PROPERTIES.items()} == {
        kind: names | universal for kind, names in names_by_object("property").items()
    }


def test_manual_lists_exactly_the_settings() -> None:
    assert {kind: set(names) for kind, names in SETTINGS.items()} == names_by_object("private property")


def test_nlb_manual_names_every_command() -> None:
    text = (DOCS / "man" / "nlb.1.md").read_text()
    assert [] == [name for name in NLB_COMMANDS if name != "help" and not re.search(rf"(`|nlb ){name}\b", text)]


def test_resource_type_page_is_up_to_date() -> None:
    assert type_tables.page() == type_tables.PAGE.read_text(), "run python -m tests.docs.type_tables"


def test_command_page_is_up_to_date() -> None:
    assert command_tables.page() == command_tables.PAGE.read_text(), "run python -m tests.docs.command_tables"


def test_list_defaults_are_shown_as_they_are_typed() -> None:
    assert "`a b,c`" == type_tables.shown_default(("a b", "c"))
    assert "`0`" == type_tables.shown_default(0)


def test_limits_match_the_program() -> None:
    shown = dict(table_rows(DOCS / "reference" / "limits.md", "item", "maximum"))
    limits = {
        "Nodes": ids.NODES_MAX,
        "Groups, including instances of parallel groups": settings.GROUPS_MAX,
        "Resources, including those of instances": settings.RESOURCES_MAX,
        "Instances of a parallel group": settings.INSTANCES_MAX,
        "Resource types": settings.RESOURCE_TYPES_MAX,
        "Fence devices": settings.FENCE_DEVICES_MAX,
        "Private properties per object": PRIVATE_PROPERTIES_MAX,
    }
    assert {item: f"{limit:,}" for item, limit in limits.items()} == {item: shown[item] for item in limits}


def test_alias_page_lists_exactly_the_aliases() -> None:
    rows = table_rows(DOCS / "reference" / "aliases.md", "new name", "stored name")
    assert {new.strip("`"): old.strip("`") for new, old in rows} == ALIASES


def test_timing_profiles_match_the_program() -> None:
    rows = table_rows(DOCS / "architecture.md", "profile")
    assert {
        name: [each.heartbeat_interval_ms, each.lease_ms, each.release_budget_ms, each.down_after_ms()]
        for name, each in settings.PROFILES.items()
    } == {row[0].strip("`"): [int(cell.removesuffix(" ms")) for cell in row[1:5]] for row in rows}


def test_architecture_lists_exactly_the_packages() -> None:
    listed = {
        name.rstrip("/") for row in table_rows(DOCS / "architecture.md", "package") for name in code_spans(row[0])
    }
    assert {path.parent.name for path in (ROOT / "clussvc").glob("*/__init__.py")} | {"cluster_cli"} == listed
