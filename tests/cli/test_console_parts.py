"""What of the console needs no browser."""

import pytest

from clussvc.admin.roles import LINK_S, SESSION_S, Caller, Role, on_behalf
from cluster_cli.console import desk, doors
from cluster_cli.console.main import PAGES
from cluster_cli.session import Failed
from cluster_cli.syntax import parse

ANN = Caller(who="ann", role=Role.OPERATOR, local=True)


def test_it_is_small():
    assert sum(each.stat().st_size for each in PAGES.iterdir()) < 300_000


@pytest.mark.parametrize("valid_s", [LINK_S, SESSION_S])
def test_links_and_visits_end(valid_s, monkeypatch):
    passes, given = doors.Passes(valid_s), doors.Pass("1", "ann")
    word, later_s = passes.give(given), doors._now_s() + valid_s
    assert passes.whose(word) == given
    monkeypatch.setattr(doors, "_now_s", lambda: later_s)
    assert passes.whose(word) is None


@pytest.mark.parametrize("caller", [ANN, Caller(who="far", role=Role.ADMINISTRATOR)])
def test_only_the_node_itself_speaks_for_others(caller):
    assert on_behalf(caller, ["1", ""], lambda _: Caller(who="boss", role=Role.ADMINISTRATOR)).role is None


@pytest.mark.parametrize(
    ("line", "cluster", "thing"),
    [("LOG node", "LOG", "node"), ("LOG /quorum", "LOG", "cluster"), ("log /node:A", None, "log")],
)
def test_a_cluster_may_be_called_as_a_later_object_is(line, cluster, thing):
    assert (parse(line.split()).cluster, parse(line.split()).object) == (cluster, thing)


def test_no_file_of_the_node_is_read_for_a_page():
    with pytest.raises(Failed, match="reads no files"):
        desk._command(None, ["/restore:/srv/backup.zip"], whatif=True)
