"""The page for programmers says what is served, and its examples run."""

import re

from clussvc.admin.server import AdminServer
from tests.cli.fake_access import FakeAccess
from tests.docs.object_tables import PAGE, page


def test_it_lists_what_is_served():
    assert PAGE.read_text() == page(), "run: python -m tests.docs.object_tables"


def test_its_examples_run(tmp_path, monkeypatch, capsys):
    examples = "\n".join(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL))
    monkeypatch.setenv("CLUSSVC_SOCKET", f"{tmp_path}/s")
    with AdminServer(FakeAccess("PAYROLL"), tmp_path / "s"):
        exec(examples.replace("/run/clussvc/admin.sock", f"{tmp_path}/s"), {})
    said = capsys.readouterr().out
    assert all(each in said for each in re.findall(r"# prints: (.*)", examples)), said
