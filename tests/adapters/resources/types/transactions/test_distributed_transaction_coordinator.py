"""The coordinator with two databases of a real PostgreSQL."""

import json

import pytest

from tests.adapters.resources.types.conftest import FIRST, needs, refusal
from tests.adapters.resources.types.test_health_contract import recovers, warning
from tests.lab.commit_client import PROGRAMS
from tests.waiting import wait_until

TYPE = "Distributed Transaction Coordinator"
TOKEN = "open-sesame"


class Bank:
    """The databases a and b, and an application that uses both."""

    def __init__(self, site):
        self.site, self.data = site, site.disk / "pg"
        site.run("install", "-d", "-o", "postgres", self.data)
        as_postgres = "setpriv --reuid postgres --regid postgres --clear-groups"
        site.run(*as_postgres.split(), PROGRAMS / "initdb", "--no-sync", "-A", "trust", self.data)
        line = f"{as_postgres} {PROGRAMS}/postgres -F -D {self.data} -k '' -h 127.0.0.1 -c max_prepared_transactions=20"
        site.online(site.resource("Generic Application", CommandLine=line))
        wait_until(lambda: "accepting" in site.run(PROGRAMS / "pg_isready", "-h", "127.0.0.1", check=False))
        self.sql("template1", "create table booked (what text); create role keeper login superuser")
        for name in "ab":
            self.sql("postgres", f"create database {name}")

    def sql(self, name, query):
        return self.site.run(PROGRAMS / "psql", "-XAtq", f"postgresql://postgres@127.0.0.1/{name}", "-c", query).split()

    def ask(self, method, path, token=TOKEN):
        said = self.site.curl("-X", method, "-H", f"Authorization: Bearer {token}", f"http://{FIRST}:3372/{path}")
        return json.loads(said)

    def prepare(self, what, names):
        made = self.ask("POST", "transactions")["id"]
        for name in names:
            self.sql(name, f"begin; insert into booked values ('{what}'); prepare transaction '{made}:{name}'")
        return f"transactions/{made}"

    def booked(self):
        return [self.sql(name, "select what from booked order by 1") for name in "ab"]


@needs(curl="curl")
@pytest.mark.skipif(not (PROGRAMS / "initdb").exists(), reason="needs the package postgresql")
def test_both_databases_commit_or_neither_whenever_the_coordinator_dies(site):
    bank = Bank(site)
    databases = ("a=postgresql://postgres@127.0.0.1/a", "b=postgresql://keeper@127.0.0.1/b")
    coordinator = site.online(site.resource(TYPE, Databases=databases, Token=TOKEN, TransactionTimeout=600))
    assert "Token" in bank.ask("POST", "transactions", token="guess")["error"]

    plain, half, undecided = bank.prepare("plain", "ab"), bank.prepare("half", "a"), bank.prepare("undecided", "ab")
    assert "?in=a,b" in bank.ask("POST", f"{plain}/commit?in=a,c")["error"]
    assert bank.ask("POST", f"{plain}/commit?in=a,b")["state"] == "committed"
    assert bank.ask("POST", f"{plain}/abort")["state"] == "committed"
    assert bank.ask("POST", f"{half}/commit?in=a,b")["state"] == "aborted"
    wait_until(lambda: bank.booked() == [["plain"], ["plain"]], "both have committed")

    # The coordinator dies between the two commits, because b refuses its part.
    bank.sql("a", "alter role keeper nosuperuser")
    answer = bank.ask("POST", f"{bank.prepare('doubt', 'ab')}/commit?in=a,b")
    assert answer["state"] == "committed" and "permission denied" in answer["pending"]["b"]
    wait_until(lambda: bank.booked() == [["doubt", "plain"], ["plain"]], "only a has committed")
    site.kill(coordinator)
    bank.sql("a", "alter role keeper superuser")
    bank.sql("a", "begin; prepare transaction 'clussvc-foreign:a'")

    site.online(site.resource(TYPE, Databases=databases, Token=TOKEN, TransactionTimeout=1))
    wait_until(lambda: bank.sql("a", "select gid from pg_prepared_xacts") == ["clussvc-foreign:a"], "all is resolved")
    assert bank.booked() == [["doubt", "plain"]] * 2
    assert bank.ask("POST", f"{undecided}/commit?in=a,b")["state"] == "aborted"


@needs(curl="curl")
@pytest.mark.skipif(not (PROGRAMS / "initdb").exists(), reason="needs the package postgresql")
def test_no_part_of_a_committed_transaction_is_rolled_back(site):
    bank = Bank(site)
    databases = ("a=postgresql://postgres@127.0.0.1/a", "b=postgresql://keeper@127.0.0.1/b")
    site.online(site.resource(TYPE, Databases=databases, Token=TOKEN, TransactionTimeout=600))

    omitted = bank.prepare("omitted", "ab")
    refused = bank.ask("POST", f"{omitted}/commit?in=a")
    assert refused["state"] == "open" and f"{refused['id']}:b" in refused["error"]
    assert bank.ask("POST", f"{omitted}/commit?in=a,b")["state"] == "committed"

    # A part with a misspelled name, and one in a database of the same server that the coordinator does not know.
    for database, suffix in (("b", "-b"), ("postgres", ":postgres")):
        stray = bank.prepare("stray", "a")
        bank.sql(database, f"begin; prepare transaction '{stray.partition('/')[2]}{suffix}'")
        assert suffix in bank.ask("POST", f"{stray}/commit?in=a")["error"]
        assert bank.ask("POST", f"{stray}/abort")["state"] == "aborted"

    late = bank.prepare("late", "a")
    made = bank.ask("POST", f"{late}/commit?in=a")["id"]
    bank.sql("b", f"begin; insert into booked values ('late'); prepare transaction '{made}:b'")
    wait_until(lambda: bank.booked() == [["late", "omitted"]] * 2, "the late part follows the decision")

    bank.sql("a", "alter role keeper nologin")
    assert bank.ask("POST", f"{bank.prepare('alone', 'a')}/commit?in=a")["state"] == "committed"


@pytest.mark.skipif(not (PROGRAMS / "initdb").exists(), reason="needs the package postgresql")
def test_a_refused_login_is_a_warning_until_it_is_accepted(site):
    bank = Bank(site)
    databases = ("a=postgresql://newcomer@127.0.0.1/a",)
    coordinator = site.online(site.resource(TYPE, Databases=databases, Token=TOKEN, is_alive_interval_ms=500))

    assert "does not exist" in warning(site, coordinator, "database:a")
    bank.sql("a", "create role newcomer login")
    recovers(site, coordinator, "database:a")


def test_invalid_secrets_are_reported_without_their_values():
    said = refusal(TYPE, Databases=("postgresql://me:hidden@db/a",), Token="tiny")
    assert "NAME=postgresql://" in said and "Token must" in said
    assert "hidden" not in said and "tiny" not in said
