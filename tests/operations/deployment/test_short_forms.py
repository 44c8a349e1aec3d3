"""``Template`` and ``Databases`` in a file, through the commands and the real handlers."""

import copy
import json

import jsonschema
import pytest

from clussvc.admin.server import AdminServer
from clussvc.groups.owner.specs import builder
from clussvc.rollouts.deployment.handler.command_queries import CommandOrder
from clussvc.rollouts.deployment.node.launcher import job_of
from clussvc.state.resources.databases import databases_of
from tests.operations.harness import run_command
from tests.operations.scenarios.deployment import Releases, program

SERVER = {"Template": {"postgresql-ha": {"address": "10.0.0.211/24"}}, "MinHealthyTime": 0}
DATABASE = "SHOP Database shop"


def shop(line="/v1", databases=None, server=SERVER, **parameters):
    app = program(line)
    app["Parameters"] |= parameters
    group = {"MinHealthyTime": 0, "Databases": {"shop": "DB"} if databases is None else databases}
    return copy.deepcopy({"groups": {"SHOP": group | {"Resources": {"App": app}}, "DB": server}})


class Site:
    """A cluster with its commands."""

    def __init__(self, access, directory):
        self.access, self.directory = access, directory

    def run(self, *words, fails=False):
        result = run_command(self.directory, *words)
        assert fails == bool(result.exit_code), result.output
        return " ".join(result.output.split())

    def write(self, document):
        (self.directory / "file.yaml").write_text(json.dumps(document, indent=1))
        return str(self.directory / "file.yaml")

    def deploy(self, document, *words, fails=False):
        return self.run("deploy", self.write(document), "--min-healthy", "0", *words, fails=fails)

    def apply(self, document, *words, fails=False):
        return self.run("config", "apply", self.write(document), "--force", *words, fails=fails)

    def resource(self, name):
        return self.access.config().resource_named(name)

    def providers(self, name):
        return [self.access.config().resources[key].name for key in self.resource(name).depends_on]

    def values(self, name="App"):
        """Return what a program runs with."""
        return builder.with_connections(self.access.config(), self.resource(name), self.resource(name).private)

    def variables(self, name="App"):
        values = self.values(name)
        return dict(item.split("=", 1) for key in ("Environment", "SecretEnvironment") for item in values.get(key, ()))

    def changes_nothing(self, action):
        before = self.access.config().changes
        action()
        return before == self.access.config().changes


@pytest.fixture
def site(tmp_path):
    access = Releases()
    with AdminServer(access, tmp_path / "s"):
        yield Site(access, tmp_path)


@pytest.mark.parametrize(
    ("template", "port", "password"),
    [("postgresql-ha", ("PGPORT", "5432"), "PGPASSWORD"), ("mariadb-ha", ("MYSQL_TCP_PORT", "3306"), "MYSQL_PWD")],
)
def test_one_file_creates_the_server_and_the_database_once(site, template, port, password):
    document = shop(server={"Template": {template: {"address": "10.0.0.211/24"}}})
    assert DATABASE in site.deploy(document, "--dry-run") and site.resource("App") is None

    output = site.deploy(document)

    config, secret = site.access.config(), site.resource(DATABASE).private["Password"]
    (database,) = databases_of(config, config.group_named("SHOP"))
    assert ("shop", "shop", "DB Primary") == (database.name, database.role, database.primary.name)
    assert [DATABASE] == site.providers("App")
    assert (("DB",), ()) == (config.group_named("SHOP").soft_dependencies, config.group_named("SHOP").firm_dependencies)
    assert all(site.resource(name).persistent_state for name in ("App", DATABASE, "DB Primary", "DB Replica"))
    assert {port, (password, secret)} <= site.variables().items() and "10.0.0.211" in site.variables().values()
    assert secret not in output + site.run("config", "export") + site.run("deploy", "history", "SHOP", "-o", "json")
    for words in ((), ("--prune",)):
        assert "Nothing needs to be changed, so nothing was restarted." == site.deploy(document, *words)


def test_apply_and_the_export_change_nothing_the_second_time(site):
    document = shop()
    site.apply(document)
    assert site.resource("DB Replica").private["Password"] and site.variables()["PGPASSWORD"]
    document["groups"]["Cluster Group"] = {}

    assert site.changes_nothing(lambda: site.apply(document, "--prune"))
    for words in ((), ("--no-defaults",)):
        exported = site.directory / "export.yaml"
        exported.write_text(run_command(site.directory, "config", "export", *words).stdout)
        assert site.changes_nothing(lambda: site.run("config", "apply", str(exported), "--prune", "--force"))  # noqa: B023


def test_a_new_address_of_a_template_reaches_the_replicas_too(site):
    site.deploy(shop())
    site.run("resource", "set", "DB Replica", "Readable=1", "--force")

    site.deploy(shop(server={"Template": {"postgresql-ha": {"address": "10.0.0.212/24"}}}))

    assert "10.0.0.212" == site.resource("DB IP").private["Address"]
    assert "10.0.0.212" == site.resource("DB Replica").private["LeaderAddress"]
    assert 1 == site.resource("DB Replica").private["Readable"]


def test_the_file_overrides_what_a_template_creates(site):
    document = shop()
    document["groups"]["DB Replicas"] = {"Resources": {"DB Replica": {"Parameters": {"keepmb": 2048}}}}

    site.deploy(document)

    assert 2048 == site.resource("DB Replica").private["KeepMB"]


def test_a_failed_first_deployment_is_repeated_with_the_same_passwords(site):
    site.deploy(shop("/bad"), fails=True)
    passwords = [site.resource(name).private["Password"] for name in (DATABASE, "DB Replica")]

    site.deploy(shop())

    assert passwords == [site.resource(name).private["Password"] for name in (DATABASE, "DB Replica")]
    assert all(site.resource(name).persistent_state for name in ("App", DATABASE, "DB Primary", "DB Replica"))


def test_a_running_program_restarts_for_a_new_database_and_a_revert_takes_it_away(site):
    site.deploy(shop(databases={}))
    site.deploy(shop("/bad"), fails=True)
    assert site.resource(DATABASE) is None and {} == site.variables()
    starts = len(site.access.starts)

    site.deploy(shop())

    assert starts + 1 == len(site.access.starts) and [DATABASE] == site.providers("App")
    site.deploy(shop(databases={}), "--prune")
    assert site.resource(DATABASE) is None and "Databases" not in site.resource("App").private


def test_placeholders_reach_variables_files_and_hooks(site):
    parameters = {
        "Environment": {"PGPORT": "6432", "DB": "$(shop.user)@$(shop.host)", "OTHER": "$(cat.txt)"},
        "SecretEnvironment": {"URL": "$(shop.url)"},
        "SecretConfigFiles": {"/etc/shop.ini": "PASSWD = $(shop.password)"},
    }
    site.deploy(shop(databases={"shop": {"Server": "DB", "role": "web", "Password": "a/b c-secret"}}, **parameters))

    config, values = site.access.config(), site.values()
    assert ("PGPORT=6432", "DB=web@10.0.0.211", "OTHER=$(cat.txt)") == values["Environment"][-3:]
    assert "postgresql://web:a%2Fb%20c-secret@10.0.0.211:5432/shop" == site.variables()["URL"]
    assert "PGPORT=5432" not in (*values["Environment"], *values["SecretEnvironment"])
    assert ("/etc/shop.ini\nPASSWD = a/b c-secret",) == values["SecretConfigFiles"]
    app = site.resource("App")
    hook = job_of(config, app, CommandOrder(purpose="release", resource=app.id), next(iter(config.nodes)))
    assert values == hook.spec.private


def test_a_program_gets_no_password_of_another_group(site):
    document = shop()
    document["groups"]["OTHER"] = {"Resources": {"Other": program("/v1")}}
    document["groups"]["OTHER"]["Resources"]["Other"]["Parameters"]["Databases"] = [DATABASE]

    site.deploy(document)

    assert {} == site.variables("Other")


def test_two_groups_share_a_database_only_with_the_same_password(site):
    document = shop()
    document["groups"]["JOBS"] = {"Databases": {"shop": "DB"}}
    assert "database-in-use" in site.deploy(document, "-o", "json", fails=True)

    for group in ("SHOP", "JOBS"):
        document["groups"][group]["Databases"] = {"shop": {"Server": "DB", "Password": "shared-secret"}}
    site.deploy(document)


@pytest.mark.parametrize(
    ("document", "problem"),
    [
        (shop(databases={"shop": "NONE"}), "there is no group 'NONE'"),
        (shop(databases={"shop": "SHOP"}), "has no primary"),
        (shop(databases=["shop"]), "give the group of the server"),
        (shop(databases={"shop": {"Role": "web"}}), "needs the group of its server"),
        (shop(databases={"shop; drop": "DB"}), "must begin with a letter"),
        (shop(databases={"shop": {"Server": "DB", "Role": "postgres"}}), "belongs to the server itself"),
        (shop(server={"Template": "postgresql-ha"}), "no single floating address"),
        (shop(server={"Template": "postgres"}), "There is no template"),
        (shop(server={"Template": {"postgresql-ha": {"adress": "x"}}}), "unknown value 'adress'"),
        (shop(server={"Template": {"a": {}, "b": {}}}), "name one template"),
        (shop(server={"Templates": "postgresql-ha"}), "you may mean Template"),
        (shop(Environment={"A": "$(shop.password)"}), "move it to SecretEnvironment"),
        (shop(SecretConfigFiles={"/etc/a": {"content": "$(shop.url)", "create-only": True}}), "not create-only"),
        (shop(Environment={"A": "$(shop.hots)"}), "The fields are"),
        (shop(Environment={"A": "$(shpo.host)"}), "Its databases are: shop"),
    ],
)
def test_mistakes_are_refused_before_anything_is_created(site, document, problem):
    assert problem in site.deploy(document, fails=True)
    assert site.access.config().group_named("DB") is None


def test_a_template_takes_over_no_existing_resource(site):
    site.run("group", "create", "DB Replicas")

    assert "'DB Replicas', which exists" in site.deploy(shop(), fails=True)


def test_the_schema_knows_the_short_forms(site):
    schema = json.loads(run_command(site.directory, "config", "schema").stdout)

    jsonschema.validate(shop(), schema)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.validate(shop(databases=["shop"]), schema)
