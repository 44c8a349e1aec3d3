"""``cluster postgresql`` and ``cluster mariadb`` have the same verbs."""

import json

import pytest

from cluster_cli.cluster_exe.syntax import parse
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.verbs import program
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]

ENGINES = ("postgresql", "mariadb")


def verbs_of(word):
    return [path[1] for path in commands_of(word)]


def test_both_databases_have_the_same_verbs_in_the_same_order():
    assert verbs_of("postgresql") == verbs_of("mariadb")


@pytest.mark.parametrize("engine", ENGINES)
def test_a_database_has_every_verb_of_replica_with_the_same_parameters(engine):
    for (_, verb), general in commands_of("replica").items():
        own = commands_of(engine)[engine, verb]
        assert (general.effect, general.parameters) == (own.effect, own.parameters), verb


@pytest.mark.parametrize(
    "line",
    [
        *("update DB", "upgrade DB --to 12", "follow DB --address 192.0.2.1/24 --source host=a", "promote DB"),
        *("slot-list DB", "slot-create DB s", "slot-drop DB s", "slot-sync DB on"),
    ],
)
def test_a_verb_that_mariadb_cannot_have_says_why(run, line):
    result = run(f"mariadb {line} -o json")

    assert (1, "not-supported") == (result.exit_code, json.loads(result.stdout)["error"]["code"])
    reason = run(f"mariadb {line} --help").stdout.partition("Not supported: ")[2].split()[:4]
    assert reason and " ".join(reason) in result.stderr


@pytest.mark.parametrize("verb", ["status", "durability", "kept", "ca", "test-restore", "backup"])
def test_an_engine_refuses_the_database_of_the_other_one(run, verb):
    assert 0 == run("group create SQL --template postgresql-ha address=192.0.2.50/24").exit_code

    assert "has no MariaDB Primary" in run(f"mariadb {verb} SQL").stderr


def test_durability_of_mariadb_is_that_of_replica(run):
    assert 0 == run("group create DB --template mariadb-ha address=192.0.2.50/24").exit_code

    own, general = run("mariadb durability DB"), run("replica durability DB")

    assert (0, general.stdout) == (own.exit_code, own.stdout)


@pytest.mark.parametrize(("other", "verb"), [("reinit", "rebuild"), ("psql", "client")])
def test_the_other_names_work_in_both_syntaxes(other, verb):
    assert ("postgresql", verb) == program.split(["postgresql", other, "SQL"]).path
    assert verb == parse(["postgresql", "SQL", f"/{other}"]).action.name
