"""The generated parts of the manual are current."""

from __future__ import annotations

from tests.docs.generate import MARKED, PARTS, renewed
from tests.docs.generate.configuration import shown_default
from tests.docs.generate.markdown import from_docstring
from tests.docs.pages import PAGES, page_id


def test_generated_parts_are_current() -> None:
    outdated = [page_id(path) for path in PAGES if renewed(path.read_text()) != path.read_text()]
    assert [] == outdated, "run python -m tests.docs.generate"


def test_every_part_is_on_one_page() -> None:
    marked = [name for path in PAGES for name in MARKED.findall(path.read_text()) if name in PARTS]
    assert sorted(PARTS) == sorted(marked)


def test_descriptions_leave_out_private_names() -> None:
    docstring = "Return the ``plan``. See :func:`_helper`. It changes nothing."
    assert "Return the `plan`. It changes nothing." == from_docstring(docstring)


def test_list_defaults_are_shown_as_they_are_typed() -> None:
    assert "`a b,c`" == shown_default(("a b", "c"))
    assert "`0`" == shown_default(0)
