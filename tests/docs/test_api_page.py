"""The examples of the API reference must run."""

import re

from clussvc.admin.server import AdminServer
from tests.cli.fake_access import FakeAccess
from tests.docs.pages import DOCS

PAGE = DOCS / "reference/api.md"


def test_examples_run(tmp_path, monkeypatch, capsys):
    examples = "\n".join(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL))
    monkeypatch.setenv("CLUSSVC_SOCKET", f"{tmp_path}/s")
    with AdminServer(FakeAccess("PAYROLL"), tmp_path / "s"):
        exec(examples.replace("/run/clussvc/admin.sock", f"{tmp_path}/s"), {})
    output = capsys.readouterr().out
    assert all(each in output for each in re.findall(r"# prints: (.*)", examples)), output
