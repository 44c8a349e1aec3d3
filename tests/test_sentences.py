"""Code acts on codes and fields, never on a sentence that the product wrote. Only ``clussvc.compat`` reads those."""

from __future__ import annotations

import ast
import re
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parent.parent
SENTENCE = re.compile(r"(\w+_)?because|message|reason|remedy|next_step|summary|tie|(\w+_)?problem")
STRING_METHODS = {
    "startswith", "endswith", "replace", "partition", "rpartition", "split", "rsplit", "removeprefix", "removesuffix",
    "find", "index", "count",
}  # fmt: skip
REGEX_METHODS = {"search", "match", "fullmatch", "findall", "finditer", "sub"}

EXCEPTIONS = {
    "clussvc/global_update/audit_trail.py": "avoids repeating the author",
    "clussvc/groups/planning/constraints/starts.py": "avoids repeating a reason",
    "clussvc/resources/types/network/interface_check.py": "names the node in an error of the Linux adapters",
    "clussvc/resources/types/container/container.py": "the words of podman",
    "clussvc/resources/types/postgresql/pgbouncer/console.py": "the words of PgBouncer",
}
"""Files that may search a sentence, and why. No decision depends on the product's wording there."""


def is_sentence(node):
    if isinstance(node, ast.Name):
        return node.id.endswith("because")
    return isinstance(node, ast.Attribute) and SENTENCE.fullmatch(node.attr) is not None


def is_punctuation(node):
    return isinstance(node, ast.Constant) and node.value == "."


def parses_a_sentence(node):
    if isinstance(node, ast.Compare):
        return isinstance(node.ops[0], ast.In | ast.NotIn) and is_sentence(node.comparators[0])
    if not isinstance(node, ast.Call) or not isinstance(node.func, ast.Attribute):
        return False
    if node.func.attr in STRING_METHODS and is_sentence(node.func.value):
        return not all(map(is_punctuation, node.args))
    return node.func.attr in REGEX_METHODS and any(map(is_sentence, node.args))


def offenders(source):
    return [ast.unparse(node) for node in ast.walk(ast.parse(source)) if parses_a_sentence(node)]


@pytest.mark.parametrize(
    "source", ["'x' in a.message", "a.because.startswith('x')", "re.search('x', a.reason)", "because.replace(a, b)"]
)
def test_the_rule_finds_each_form(source):
    assert offenders(source)


def test_only_the_compatibility_package_parses_sentences():
    paths = (path for path in ROOT.glob("clus*/**/*.py") if path.parent.name != "compat")
    by_file = {str(path.relative_to(ROOT)): offenders(path.read_text()) for path in paths}

    assert {name: uses for name, uses in by_file.items() if uses and name not in EXCEPTIONS} == {}
    assert [name for name in EXCEPTIONS if not by_file[name]] == []
