"""The API reference must list the methods that are served, and its examples must run."""

import re

from clussvc.admin.server import AdminServer
from tests.cli.fake_access import FakeAccess
from tests.docs.object_tables import PAGE, description, page


def test_method_list_is_up_to_date():
    assert page() == PAGE.read_text(), "run python -m tests.docs.object_tables"


def test_descriptions_leave_out_private_names():
    def method():
        """Return the ``plan``. See :func:`_helper`. It changes nothing."""

    assert "Return the `plan`. It changes nothing." == description(method)


def test_examples_run(tmp_path, monkeypatch, capsys):
    examples = "\n".join(re.findall(r"```python\n(.*?)```", PAGE.read_text(), re.DOTALL))
    monkeypatch.setenv("CLUSSVC_SOCKET", f"{tmp_path}/s")
    with AdminServer(FakeAccess("PAYROLL"), tmp_path / "s"):
        exec(examples.replace("/run/clussvc/admin.sock", f"{tmp_path}/s"), {})
    output = capsys.readouterr().out
    assert all(each in output for each in re.findall(r"# prints: (.*)", examples)), output
