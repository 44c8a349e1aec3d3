"""The size of the pages, sign-in tokens, and calls on behalf of a user."""

import pytest

from clussvc.admin.roles import LINK_S, SESSION_S, Caller, Role, on_behalf
from cluster_cli.cluster_exe.syntax import parse
from cluster_cli.console import tokens
from cluster_cli.console.main import PAGES, page_response

ANN = Caller(who="ann", role=Role.OPERATOR, local=True)


def test_the_pages_are_small():
    assert sum(len(page_response(page, "gzip, br").body) for page in PAGES.rglob("*.*")) < 180_000


@pytest.mark.parametrize("valid_s", [LINK_S, SESSION_S])
def test_link_and_session_tokens_expire(valid_s, monkeypatch):
    passes, given = tokens.TokenStore(valid_s), tokens.Grant("1", "ann")
    word, later_s = passes.issue(given), tokens.boottime_s() + valid_s
    assert passes.lookup(word) == given
    monkeypatch.setattr(tokens, "boottime_s", lambda: later_s)
    assert passes.lookup(word) is None


@pytest.mark.parametrize("caller", [ANN, Caller(who="far", role=Role.ADMINISTRATOR)])
def test_only_a_local_administrator_can_call_on_behalf_of_others(caller):
    assert on_behalf(caller, ["1", ""], lambda _: Caller(who="boss", role=Role.ADMINISTRATOR)).role is None


@pytest.mark.parametrize(
    ("line", "cluster", "thing"),
    [("/cluster:LOG node", "LOG", "node"), ("/cluster:LOG /quorum", "LOG", "cluster"), ("log /node:A", None, "log")],
)
def test_a_cluster_may_have_the_name_of_a_newer_object(line, cluster, thing):
    assert (parse(line.split()).cluster, parse(line.split()).object) == (cluster, thing)
