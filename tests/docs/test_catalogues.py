"""The catalogues of problem codes and events have what the source reports."""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator

from clussvc.diagnostics import problem_codes
from clussvc.diagnostics.history.patterns import KNOWN_PATTERNS, PROBLEM_CODES
from clussvc.model.facts.catalogue import declared_facts
from clussvc.model.service_log import event_names
from cluster_cli.commands.diagnosis.meanings import all_entries
from cluster_cli.exit_codes import STATUS_MEANINGS
from tests.docs.pages import PAGES, ROOT, page_id, prose

PROBLEM_SOURCES = [*(ROOT / "clussvc/diagnostics").rglob("*.py"), ROOT / "clussvc/state/farm_state.py"]
EVENT_SOURCES = [*(ROOT / "clussvc/state").rglob("*.py"), *(ROOT / "clussvc/core").glob("*.py")]
NAME_SOURCES = (
    "clus*/**/*.py",
    "clus*/**/*.toml",
    "resource_scripts/*.py",
    "script/*",
    "tests/tiers/*.py",
    "benchmarks/**/*.py",
)
OTHER_NAMES = {
    "bgp-password", "cluster.notes", "crm-fence-peer", "data-restore-test", "db-last-committed", "db-password",
    "dummy-ups", "edit-config", "mariadb-binlog", "mariadb-dump", "nut-monitor", "postgresql-copies",
    "resource.primary_address", "skilled-jobs", "tkey-gssapi-keytab", "transactional-update", "tsig-key",
}  # fmt: skip
"""Names of other products, of examples, and of things that are gone."""
CODE_ARGUMENT = {"passed": 0, "warning": 0, "failure": 0, "result": 1, "_problem": 1}


def code_expressions(tree: ast.AST) -> Iterator[ast.expr]:
    """Yield the arguments that are codes, and the values that are assigned to a variable ``code``."""
    for node in ast.walk(tree):
        if isinstance(node, ast.keyword) and node.arg == "code":
            yield node.value
        elif isinstance(node, ast.Call):
            position = CODE_ARGUMENT.get(ast.unparse(node.func).rpartition(".")[2])
            yield from () if position is None else node.args[position : position + 1]
        elif isinstance(node, ast.Assign) and ast.unparse(node.targets[0]).startswith("(code,"):
            yield from getattr(node.value, "elts", ())[:1]


def test_every_problem_code_has_a_meaning() -> None:
    codes = {*PROBLEM_CODES.values()}
    for path in PROBLEM_SOURCES:
        for expression in code_expressions(ast.parse(path.read_text())):
            values = [expression.body, expression.orelse] if isinstance(expression, ast.IfExp) else [expression]
            codes |= {value.value for value in values if isinstance(value, ast.Constant)}
    explained = {code for entry in problem_codes.ALL for code in entry.split()}

    assert {"no-quorum", "node-down", "clock-offset", "nlb-probe-failed"} <= codes
    assert codes - explained == set()
    assert all(re.fullmatch("[a-z]+(-[a-z]+)*", code) for code in explained)


def test_every_pattern_has_a_code() -> None:
    assert KNOWN_PATTERNS.keys() <= PROBLEM_CODES.keys()


def test_every_event_of_the_core_has_a_meaning_and_its_number() -> None:
    source = "".join(path.read_text() for path in EVENT_SOURCES)
    names = set(re.findall(r'"([a-z]+\.[a-z_-]+)",', source))
    # A load-balancing host writes its facts to the service log, and not to the event history.
    events = (code for code in declared_facts() if "." in code and not code.startswith("nlb."))
    names |= {".".join(code.split(".")[:2]) for code in events}
    numbers = {int(number) for number in re.findall(r"(?<!maxsize=)\b1[0-6]\d\d\b(?=[,)]| if| else)", source)}

    assert {"group.moved", "node.down"} <= names
    assert names - set(event_names.EVENTS) == set()
    assert numbers - set(event_names.NUMBERS.values()) <= STATUS_MEANINGS.keys()
    assert event_names.NUMBERS.keys() <= set(event_names.EVENTS)


def test_the_codes_that_the_pages_cite_exist() -> None:
    """A word that looks like a code must be one, or else be another name that the repository uses outside the pages."""
    known = {entry.name for entry in all_entries()}
    prefixes = {name.partition(".")[0] for name in known if "." in name}
    cited = {}
    for page in (page for page in PAGES if page.name != "CHANGELOG.md"):
        for word in re.findall(r"`([a-z]+(?:(?:-[a-z]+)+|\.[a-z_-]+))`", prose(page, generated=False)):
            if word not in known and ("." not in word or word.partition(".")[0] in prefixes):
                cited[word] = page_id(page)
    files = (path for pattern in NAME_SOURCES for path in ROOT.glob(pattern) if path.is_file())
    texts = "\n".join(f"{path.name} {path.read_text(errors='replace')}" for path in files)
    names = {*re.findall(r"[a-z]+(?:-[a-z]+)+", texts), *re.findall(r"(?=\b([a-z]+\.[a-z_-]+))", texts)}

    assert {"quorum.trouble", "log.overruled", "journal-damaged"} <= known
    unknown = [f"{word} in {page}" for word, page in cited.items() if word not in names and word not in OTHER_NAMES]
    assert not unknown, ", ".join(unknown)
