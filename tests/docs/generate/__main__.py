"""Rewrite the generated parts of the manual."""

from tests.docs.generate import renewed
from tests.docs.pages import PAGES, page_id

for path in PAGES:
    before = path.read_text()
    after = renewed(before)
    if after != before:
        path.write_text(after)
        print(f"Updated {page_id(path)}")
