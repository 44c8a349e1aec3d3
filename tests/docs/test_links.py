"""Links and paths in the documentation, and references to it from the source, must resolve."""

from __future__ import annotations

import importlib.util
import re
from pathlib import Path

import pytest

from tests.docs.pages import DOCS, PAGES, ROOT, anchor_of, code_spans, links, page_id, prose
from tests.test_layers import MODULES

SOURCE_DIRECTORIES = ("clussvc", "cluster_cli", "resource_scripts", "tests", "script", "benchmarks", "packaging")
SOURCE_SUFFIXES = ("", ".py", ".c", ".h", ".service", ".yml")
OLD_RELEASE_TEST = ROOT / "tests" / "releases" / "test_old_documents.py"
"""This test names pages by the paths that they had in earlier releases."""


@pytest.mark.parametrize("path", PAGES, ids=page_id)
def test_links_name_an_existing_file_and_heading(path: Path) -> None:
    for link in links(path):
        target, _, anchor = link.partition("#")
        file = (path.parent / target).resolve() if target else path
        assert file.is_file(), f"{link} does not exist"
        if anchor:
            headings = re.findall(r"^#+ (.*)$", prose(file), re.MULTILINE)
            assert anchor in {anchor_of(heading) for heading in headings}, f"{link}: no such heading"


def test_every_page_is_listed_in_an_index() -> None:
    """The indexes serve readers of the repository, who do not have the site's navigation."""
    indexes = (ROOT / "README.md", DOCS / "index.md", DOCS / "development.md")
    listed = {(index.parent / link.partition("#")[0]).resolve() for index in indexes for link in links(index)}
    assert {ROOT / "README.md"} == set(PAGES) - listed


@pytest.mark.parametrize("path", PAGES, ids=page_id)
def test_source_paths_and_modules_in_pages_exist(path: Path) -> None:
    text = path.read_text()
    for span in code_spans(prose(path)):
        if re.fullmatch(rf"({'|'.join(SOURCE_DIRECTORIES)})/[\w/.-]*", span) and span != "benchmarks/results/":
            assert (ROOT / span).exists(), f"{span} does not exist"
    for module in re.findall(r"python -m ((?:tests|benchmarks)\.[\w.]+)", text):
        file = ROOT / module.replace(".", "/")
        assert file.with_suffix(".py").is_file() or (file / "__main__.py").is_file(), f"{module} cannot be run"


def test_pages_that_the_source_names_exist() -> None:
    found = 0
    for directory in SOURCE_DIRECTORIES:
        for path in (ROOT / directory).rglob("*"):
            if path.is_file() and path.suffix in SOURCE_SUFFIXES and path != OLD_RELEASE_TEST:
                for name in re.findall(r"\bdocs/[\w/.-]*\w", path.read_text(errors="replace")):
                    found += name.endswith(".md")
                    assert (ROOT / name).exists(), f"{page_id(path)} names {name}"
    assert found > 30


def test_modules_that_docstrings_name_exist() -> None:
    missing = []
    for module, path in MODULES.items():
        package = module if path.name == "__init__.py" else module.rpartition(".")[0]
        for name in re.findall(r":mod:`~?((?:clussvc|cluster_cli|\.)[\w.]*)`", path.read_text()):
            if importlib.util.resolve_name(name, package) not in MODULES:
                missing.append(f"{module} names {name}")

    assert not missing, "\n".join(missing)
