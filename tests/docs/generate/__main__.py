"""Rewrite the generated parts of the manual."""

from tests.docs.generate import renewed
from tests.docs.pages import PAGES, ROOT, page_id
from tests.tiers import passes

passes.update(ROOT)
for path in PAGES:
    before = path.read_text()
    after = renewed(before)
    if after != before:
        path.write_text(after)
        print(f"Updated {page_id(path)}")
