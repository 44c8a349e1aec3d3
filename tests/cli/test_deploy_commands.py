"""The forms of ``cluster deploy``, and their output and exit codes."""

import json

import pytest

from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import WaitState
from clussvc.state.updates import ReportStops, SetResourceWarning
from cluster_cli.verbs.aliases import expand
from tests.operations.harness import run_command
from tests.operations.scenarios.deployment import FARM, Releases, program, web


@pytest.fixture
def cluster(tmp_path):
    (tmp_path / "web.yaml").write_text(json.dumps(web(MinHealthyTime=0)))
    with AdminServer(Releases(), tmp_path / "s"):
        assert run_command(tmp_path, "deploy", f"{tmp_path}/web.yaml").exit_code == 0
        yield lambda *words: run_command(tmp_path, *words)


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("deploy a.yaml", "deploy apply a.yaml"),
        ("deploy -f a=b.yaml --reason x=y", "deploy apply a=b.yaml --reason x=y"),
        ("deploy a.yaml --var A=1", "deploy apply a.yaml --var A=1"),
        ("deploy --dry-run -", "deploy apply --dry-run -"),
        ("deploy --min-healthy=1s App Environment.A=1", "deploy set --min-healthy=1s App Environment.A=1"),
        ("deploy App --secret-file Key=file", "deploy set App --secret-file Key=file"),
        ("deploy App --secret-file=Key=file", "deploy set App --secret-file=Key=file"),
        ("rollback WEB", "deploy rollback WEB"),
        ("deploy WEB /history", "deploy WEB /history"),
    ],
)
def test_the_verb_may_be_left_out(typed, meant):
    assert expand(typed.split()) == tuple(meant.split())


def test_a_deployment_warns_of_doubtful_values_and_does_not_number_its_changes(cluster, tmp_path):
    result = cluster("deploy", "App", "StartTimeout=30000", "Environment.DB_PASSWORD=x1", "--dry-run")
    assert "30000 is 8.3h" in result.stderr and "exports leave out all of Environment" in result.stderr
    assert "StartTimeout: 500min" in result.stdout

    resources = {"New": {"Type": "Generic Application", "Parameters": {"command": "x"}}}
    for document, problem in (
        ({"groups": {"G": {"Resources": resources}}}, "use CommandLine"),
        ({"services": {}}, "Compose"),
    ):
        (tmp_path / "bad.yaml").write_text(json.dumps(document))
        error = cluster("deploy", f"{tmp_path}/bad.yaml").stderr
        assert problem in error and "bad.yaml, line 1: " in error


def test_a_file_takes_variables_in_both_syntaxes(cluster, tmp_path):
    file = tmp_path / "web.yaml"
    file.write_text(file.read_text().replace("/v1", "/v${RELEASE}"))
    assert "/v1 -> /v1.10" in cluster("deploy", str(file), "--var", "RELEASE=1.10", "--dry-run").stdout
    assert "/v1 -> /v2" in cluster("deploy", str(file), "/apply", "/var:RELEASE=2", "/whatif").stdout
    assert "add --var RELEASE=VALUE" in cluster("deploy", str(file), "--dry-run").stderr


def test_deploy_fail_and_roll_back(cluster, tmp_path):
    unchanged = cluster("deploy", "-f", f"{tmp_path}/web.yaml")
    assert (unchanged.exit_code, unchanged.stdout) == (0, "Nothing needs to be changed, so nothing was restarted.\n")

    preview = cluster("deploy", "App", "CommandLine=/v2", "--dry-run").stdout
    assert "CommandLine: /v1 -> /v2" in preview
    assert "WEB on NODE1: drain from FARM, update App" in preview
    assert "Passed on NODE1, NODE2, NODE3." in preview

    assert "Revision 2 of group 'WEB' is deployed." in cluster("deploy", "App", "CommandLine=/v2").stdout
    failed = cluster("deploy", "App", "CommandLine=/bad")
    assert failed.exit_code == 1
    error, result, step = failed.stderr.splitlines()
    assert error.startswith("Error: ") and error.endswith("exit status 1.")
    assert result == "Result: Group 'WEB' is back on its previous revision."
    assert step == "Next: For the full output, run: cluster logs WEB"
    assert json.loads(cluster("rollback", "WEB", "-o", "json").stdout)["revisions"] == {"WEB": 4}

    lines = cluster("deploy", "WEB", "/history").stdout.splitlines()
    assert [line.split()[-1] for line in lines[2:]] == ["CommandLine", "CommandLine", "CommandLine)"]
    assert "exit status 1" in cluster("deploy", "history", "WEB", "--revision", "3").stdout


def test_one_variable_and_a_secret_from_a_file(cluster, tmp_path):
    (tmp_path / "key").write_text("KEY=very-private\n")

    result = cluster("deploy", "App", "Environment.A=1", "--secret-file", f"SecretEnvironment={tmp_path}/key")

    assert result.exit_code == 0, result.output
    assert cluster("resource", "get", "App", "Environment").stdout == "A=1\n"
    assert "very-private" not in result.output + cluster("deploy", "history", "WEB", "-o", "json").output
    assert "Nothing needs" in cluster("deploy", "App", "Environment.A=1").stdout


def test_the_history_has_the_reasons(cluster):
    assert 0 == cluster("deploy", "App", "Environment.A=1", "--reason", "Ann asked for it").exit_code

    assert cluster("deploy", "history", "WEB").stdout.endswith("Ann asked for it\n")


def test_a_mistyped_verb_gets_a_suggestion(cluster):
    assert "'cluster deploy history WEB'" in cluster("deploy", "hisotry", "WEB").stderr


class Killing(Releases):
    """Each start of a program but the first follows a kill."""

    def _report(self):
        count, did = len(self.starts), super()._report()
        if 0 < count < len(self.starts):
            app = self.config().resource_named("App")
            self._must(ReportStops(node=self.node_id(), killed={app.id: "it ignored SIGTERM"}))
        return did


def test_a_kill_of_the_old_release_is_a_warning(tmp_path):
    document = {"groups": {"WEB": {"MinHealthyTime": 0, "Resources": {"App": program("/v1")}}}}
    (tmp_path / "web.yaml").write_text(json.dumps(document))
    with AdminServer(Killing(), tmp_path / "s"):
        run_command(tmp_path, "deploy", f"{tmp_path}/web.yaml")
        result = run_command(tmp_path, "deploy", "App", "CommandLine=/v2")

    assert result.exit_code == 0
    assert "Warning: Resource App was killed" in result.stderr
    assert "Timeout" not in result.stderr  # Only the node knows whether the stop ran out of time.


def test_a_deployment_prints_a_warning_of_its_instances_once(tmp_path):
    access = Releases()
    file = tmp_path / "web.yaml"
    file.write_text(json.dumps(web(more={"Front": program("/front")}, MinHealthyTime=0)))
    with AdminServer(access, tmp_path / "s"):
        run_command(tmp_path, "deploy", str(file))
        for name in ("Front#1", "Front#2"):
            front = access.config().resource_named(name)
            node = access.config().groups[front.group].owned
            access.execute(SetResourceWarning(resource=front.id, node=node, key="redirect", text="it redirects"))
        result = run_command(tmp_path, "deploy", "App", "CommandLine=/v2")

    assert (result.exit_code, result.stderr.count("Warning: Front: it redirects.")) == (0, 1)


def test_a_restart_that_waits_watches_the_program_like_a_start(cluster, monkeypatch):
    def wait_for_outcome(session, goal, *_):
        return WaitState.FAILED, f"{goal}: it is in a crash loop"

    cluster("group", "create", "JOBS")
    cluster("resource", "create", "Job", "--group", "JOBS", "--type", "Generic Application", "CommandLine=/job")
    assert cluster("group", "start", "JOBS").exit_code == 0
    monkeypatch.setattr("cluster_cli.commands.common.wait_for_outcome", wait_for_outcome)

    assert "group settle: it is in a crash loop" in cluster("resource", "restart", "Job", "--wait").stderr


def test_a_second_load_balancer_that_is_created_offline_gets_a_note(cluster, tmp_path):
    farm = FARM | {"Parameters": FARM["Parameters"] | {"ClusterIPAddress": "10.0.0.201"}}
    document = {"groups": {"API": {"GroupType": "parallel", "Resources": {"LB": farm}}}}
    (tmp_path / "api.yaml").write_text(json.dumps(document))

    result = cluster("config", "apply", f"{tmp_path}/api.yaml")

    assert (result.exit_code, "because 'FARM' uses it" in result.output) == (0, True), result.output
