"""Aliases of types are accepted wherever a name is typed and are shown, but only the original name is stored."""

import json
from dataclasses import replace

import click.testing
import pytest

from clussvc.admin.document import changes_to, document_of, with_aliases
from clussvc.admin.server import AdminServer
from clussvc.model.aliases import ALIASES, resolve_alias
from clussvc.resources.catalogue import BUILT_IN, installed_types
from cluster_cli.main import main
from tests.cli.fake_access import FakeAccess

TYPE_ALIASES = list(ALIASES.items())


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def cluster(access, tmp_path):
    """Provide a function that runs a command, checks that it succeeds, and returns its output."""
    socket = tmp_path / "admin.sock"
    runner = click.testing.CliRunner(env={"CLUSSVC_SOCKET": str(socket), "CLUSSVC_CONFIG": str(tmp_path / "node.toml")})

    def run(*argv):
        result = runner.invoke(main, argv)
        assert result.exit_code == 0, result.output
        return result.stdout

    with AdminServer(access, socket):
        yield run


def test_released_aliases_are_kept():
    assert resolve_alias("postgresql primary") == "PostgreSQL Leader"
    assert resolve_alias("PostgreSQL Replica") == "PostgreSQL Copy"


@pytest.mark.parametrize(("alias", "stored"), TYPE_ALIASES)
def test_a_type_alias_names_a_built_in_type(alias, stored):
    assert stored in BUILT_IN and alias not in BUILT_IN
    assert installed_types().find(alias).info.name == stored


@pytest.mark.parametrize(("alias", "stored"), TYPE_ALIASES)
def test_restype_accepts_and_shows_an_alias(cluster, alias, stored):
    assert f"{alias} is an alias of {stored}." in cluster("restype")
    (shown,) = json.loads(cluster("restype", alias, "--output", "json"))
    assert (shown["name"], shown["aliases"]) == (stored, [alias])


def test_a_resource_that_is_created_by_alias_stores_the_original_name(access, cluster):
    cluster("res", "R", "/create", "/group:Cluster Group", "/type:postgresql replica")
    assert access.config().resource_named("R").type == "PostgreSQL Copy"


def test_a_document_may_use_aliases(access, cluster):
    cluster("group", "SQL", "/create", "/template:postgresql-ha", "address=192.0.2.50/24")
    cluster("restype", "PostgreSQL Primary", "/prop", "IsAlivePollInterval=20000")
    text = json.dumps(document_of(access.config()))
    for alias, stored in TYPE_ALIASES:
        assert f'"{stored}"' in text
        text = text.replace(f'"{stored}"', f'"{alias}"')
    document = json.loads(text)
    assert changes_to(access.config(), document, prune=True) == []

    document["groups"]["SQL"]["Resources"]["New"] = {"Type": "PostgreSQL Replica"}
    ((_, method, arguments, _),) = changes_to(access.config(), document, prune=False)
    assert (method, arguments[:2]) == ("create", ("New", "PostgreSQL Copy"))


def test_a_real_name_takes_precedence_over_an_alias():
    assert resolve_alias("PostgreSQL Primary", {"postgresql primary"}) == "PostgreSQL Primary"


def test_people_see_the_documented_names_and_programs_the_stored_ones(cluster):
    shown = cluster("group", "create", "SQL", "--template", "postgresql-ha", "address=192.0.2.50/24", "--dry-run")
    cluster("group", "create", "SQL", "--template", "postgresql-ha", "address=192.0.2.50/24")
    assert "PostgreSQL Replica" in shown and "PostgreSQL Copy" not in shown
    for line in (
        ("type", "list", "*primary"),
        ("resource", "list", "--all"),
        ("resource", "show", "SQL Primary"),
        ("group", "show", "SQL"),
        ("config", "export"),
    ):
        shown = cluster(*line)
        assert "PostgreSQL Primary" in shown and "PostgreSQL Leader" not in shown, line
        assert '"PostgreSQL Leader"' in cluster(*line, "--output", "json"), line


def test_an_export_has_aliases_unless_a_type_has_that_name(access, cluster):
    cluster("group", "SQL", "/create", "/template:postgresql-ha", "address=192.0.2.50/24")
    cluster("restype", "PostgreSQL Primary", "/prop", "IsAlivePollInterval=20000")
    config = access.config()
    stored = document_of(config)

    exported = with_aliases(config, stored)

    assert "PostgreSQL Leader" not in json.dumps(exported) and changes_to(config, exported, prune=True) == []
    taken = replace(config, types={**config.types, "postgresql primary": config.types["postgresql leader"]})
    assert "PostgreSQL Primary" not in json.dumps(with_aliases(taken, stored))


def test_the_cluster_exe_syntax_shows_the_stored_names(cluster):
    cluster("group", "SQL", "/create", "/template:postgresql-ha", "address=192.0.2.50/24")

    assert "Type: PostgreSQL Leader" in cluster("/export")
    assert "Unknown" in cluster("restype", "Generic Script")
