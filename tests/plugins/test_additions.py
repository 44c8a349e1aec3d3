"""What an installed package adds works in every front end, and a broken one harms nothing else."""

import json
import subprocess
import sys
import tempfile
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest
from prometheus_client.parser import text_string_to_metric_families

from clussvc.admin.metrics.server import _MetricsSource
from clussvc.admin.operations.in_service import HandlerConnection
from clussvc.admin.packages.hosts import pool
from clussvc.admin.packages.scope import jobs_of
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.api.engine.cluster import Cluster, Failed
from clussvc.api.engine.jobs import run_job
from clussvc.api.requests import Query
from clussvc.model.errors import ClusterError
from clussvc.plugin.metrics import counter, gauge, local_metrics, publish_metrics
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from clussvc.service.resource_types import package_check
from cluster_cli import completion
from cluster_cli.http_api import openapi
from tests.cli.console_server.test_commands import Page
from tests.cli.http_api.support import served_api
from tests.plugins.example_package import COMMANDS, JournalCluster, forget, installed

NAME = "LOG Journal"


@pytest.fixture
def package(tmp_path, monkeypatch):
    with installed(tmp_path / "site", monkeypatch) as directory:
        yield directory


@pytest.fixture
def journal(tmp_path):
    path = tmp_path / "journal.txt"
    path.write_text("a\nb\nc\nd\n")
    return path


@pytest.fixture
def cluster(package, journal):
    with tempfile.TemporaryDirectory(prefix="plugin-") as run:
        access = JournalCluster(Path(run))
        with AdminServer(access, access.socket):
            for line in COMMANDS[:2]:
                result = access.command(line.replace("/srv/journal.txt", str(journal)))
                assert result.exit_code == 0, result.output
            yield access


def acting_as(access, role, **options):
    return Cluster(HandlerConnection(access, Caller(who="ann", role=role), HANDLERS, **options))


def edit(path, old, new):
    assert old in path.read_text()
    path.write_text(path.read_text().replace(old, new))


def test_the_commands_of_the_page_work(cluster, journal):
    counted, trimmed = COMMANDS[2:]

    assert cluster.command(counted).output == "4 lines\n"
    assert "would have these steps" in cluster.command(f"{trimmed} --dry-run").output
    assert "Trimmed." in cluster.command(trimmed).output
    assert journal.read_text() == "c\nd\n"
    assert cluster.command('cluster journal "LOG Journal" /trim /keep:1').exit_code == 0
    assert journal.read_text() == "d\n"
    assert [event for event, *_ in cluster.audited].count("resource-job") == 2


def test_help_completion_and_templates_include_the_package(cluster):
    assert "Plug-ins: journal" in cluster.command("cluster --help").output
    for line in ("cluster --help --all", "cluster /?", "cluster journal --help", "cluster journal /?"):
        assert "Count and trim journals." in cluster.command(line).output
    assert "A file of lines." in cluster.command("cluster template list").output
    for words, offered in ((["jou"], "journal"), (["journal", "t"], "trim"), (["journal", NAME, "/k"], "/keep:")):
        assert completion.candidates(words, str(cluster.socket)) == [offered]


@pytest.mark.suite("adapters")
def test_http_serves_the_requests_with_their_roles(cluster, journal):
    with served_api(cluster) as server:
        reader, operator = server.with_token("read-only"), server.with_token("operator")
        trim, job = {"resource": NAME, "keep": 1}, {"name": NAME, "node": "NODE1", "job_id": "0" * 8, "job": "trim"}

        assert server.anonymous().get("journal/lines").status == 401
        assert reader.get("journal/lines?resource=LOG+Journal").body["result"] == 4
        assert reader.get("journal/trim").status == 405
        assert reader.get("journal/other").status == 404
        assert reader.post("journal/trim", trim).error == (403, "access-denied")
        assert operator.post("resource/start_job", job).error == (403, "access-denied")
        assert operator.post("journal/trim", trim).body["result"]["status"] == "succeeded"
        assert reader.get("openapi.json").body["paths"]["/api/v1/journal/trim"]["post"]["x-role"] == "operator"
    assert journal.read_text() == "d\n"


def test_published_metrics_and_cards_reach_prometheus_and_the_console(cluster, journal):
    stored = cluster.config().resource_named(NAME)
    resource = SimpleNamespace(id=stored.id, run_folder=cluster.run / "monitor", properties=stored.private)

    def series():
        families = text_string_to_metric_families(_MetricsSource(cluster).text())
        return [sample for family in families for sample in family.samples]

    assert cluster.journal_type(resource).is_alive()
    (size,) = (sample for sample in series() if "journal" in sample.name)
    labels = {"cluster": "DEMO", "group": "LOG", "resource": NAME, "node": "NODE1", "file": journal.name}
    assert size[:3] == ("clussvc_journal_size_bytes", labels, 8)

    details = Page(cluster, str(cluster.socket)).send({"details": ["resource", NAME, ["Journal"]]})
    metrics, own = details["cards"]
    assert [cell["text"] for cell in metrics["rows"][0]] == ["journal_size_bytes", "NODE1", "file=journal.txt", "8"]
    assert own["facts"][0][1]["text"] == "4"
    forms = {form["command"]: [field["name"] for field in form["fields"]] for form in details["commands"]}
    assert forms == {"journal lines": [], "journal trim": ["keep"]}

    publish_metrics(resource, [gauge("build_info", "Taken.", 7), counter("journal_total", "Free.", 7, kind='"\n')])
    assert [sample.name for sample in series() if sample.value == 7 and "resource" in sample.labels] == [
        "clussvc_journal_total"
    ]
    cluster.command("cluster group stop LOG")
    assert not [sample for sample in series() if "journal" in sample.name]


@pytest.mark.parametrize(("name", "labels"), [("a b", {}), ("a_total", {}), ("a", {"node": "x"})])
def test_a_sample_that_would_spoil_the_scrape_is_refused(name, labels):
    with pytest.raises(ValueError):
        gauge(name, "", 1, **labels)


@pytest.mark.suite("adapters")
def test_a_job_is_killed_at_its_limit(cluster, package):
    edit(package / "jobs.py", "limit_s=30", "limit_s=1")
    edit(package / "jobs.py", "    return len(", '    job.run(["sleep", "600"])\n    return len(')

    with pytest.raises(Failed, match="within 1 s"):
        run_job(acting_as(cluster, Role.ADMINISTRATOR), NAME, "inspect")


def test_the_manifest_decides_which_jobs_only_read(cluster, package):
    edit(package / "manifest.toml", '["inspect"]', '["trim"]')
    administrator = acting_as(cluster, Role.ADMINISTRATOR)
    cluster.quorum = False

    run_job(administrator, NAME, "trim", node="NODE1", keep=9)
    with pytest.raises(Failed, match="quorum"):
        run_job(administrator, NAME, "inspect", node="NODE1")


def test_a_dry_run_ends_at_a_job_that_changes_something(cluster, package, journal):
    edit(package / "commands.py", "import resource_cards", "import resource_cards, run_job")
    edit(
        package / "commands.py", "    return perform(", '    run_job(session.cluster, resource, "trim", keep=0)\n    ('
    )

    assert cluster.command(f"{COMMANDS[3]} --dry-run").exit_code == 0
    assert journal.read_text() == "a\nb\nc\nd\n"


@pytest.mark.suite("adapters")
@pytest.mark.parametrize(
    ("code", "cause"),
    [
        ("raise SystemExit('bye')", "bye"),
        ("import os; os._exit(0)", "status 0"),
        ("while True: pass", "did not respond"),
    ],
)
def test_requests_that_cannot_be_imported_fail_alone(cluster, package, monkeypatch, code, cause):
    monkeypatch.setattr(pool, "IMPORT_LIMIT_S", 1 if "while" in code else 30)
    (package / "requests.py").write_text(code)

    with pytest.raises(ClusterError, match=f"'journal' cannot import .*{cause}"):
        HANDLERS["Journal"]
    assert cluster.command("cluster group list").exit_code == 0
    assert not [path for path in openapi.document()["paths"] if "journal" in path]


def test_a_result_without_a_schema_leaves_only_its_package_out_of_the_document(package):
    edit(package / "requests.py", "-> int", "-> ApiObject")

    paths = openapi.document()["paths"]

    assert "/api/v1/postgresql/restore" in paths
    assert not [path for path in paths if "journal" in path]


@pytest.mark.suite("adapters")
@pytest.mark.parametrize(
    ("name", "text", "cause"),
    [
        ("commands.py", "raise SystemExit(0)", "SystemExit"),
        ("commands.py", "", "declares no command"),
        ("manifest.toml", "help = ", "manifest.toml"),
        ("manifest.toml", "api_version = 99", "needs version 99"),
        ("manifest.toml", 'help = ""\ntypes = []\nobject = "Group"', "is taken"),
        ("handler.py", "1 / 0", "ZeroDivisionError"),
        ("handler.py", "from clussvc.plugin.handler import *\nclass H(PackageHandler): pass", "@makes for lines"),
    ],
)
def test_a_broken_part_fails_only_the_commands_of_its_package(cluster, package, name, text, cause):
    (package / name).write_text(text)
    (package / "templates/journal.toml").write_text("description = ")
    PACKAGES.installed(fresh=True)

    failed = cluster.command(COMMANDS[2])

    assert failed.exit_code != 0
    assert cause in failed.output
    for line in ("cluster --help", "cluster /?", "cluster template list"):
        assert cluster.command(line).exit_code == 0


def test_a_coordinator_without_the_package_reports_it(cluster, package, monkeypatch):
    monkeypatch.setattr("clussvc.admin.operations.in_service.RETRY_FOR_S", 0)
    cluster.runs_operations = False
    cluster.command(f"{COMMANDS[3]} --no-wait")
    forget()
    (package.parent / "clussvc_journal-1.0.dist-info/entry_points.txt").unlink()

    cluster.run_operations()

    shown = cluster.command("cluster operation show 1").output
    assert "the coordinator NODE1 cannot run it. No plug-in provides Journal. Install its package" in shown


def test_only_a_check_can_name_a_type_in_place_of_a_resource(cluster):
    admin = acting_as(cluster, Role.ADMINISTRATOR)

    with pytest.raises(Failed, match="Path"):  # The job has run, without the properties of a resource.
        run_job(admin, "Journal", "inspect", node="NODE1")
    with pytest.raises(Failed) as refused:
        run_job(admin, "Journal", "trim", node="NODE1", keep=0)
    assert "resource-not-found" == refused.value.code


@pytest.mark.suite("adapters")
def test_a_package_leaves_other_resources_alone(cluster):
    cluster.command("cluster group create WEB --template application user=root address=192.0.2.50/24 program=/bin/true")
    admin = acting_as(cluster, Role.ADMINISTRATOR)
    refusal = "The plug-in 'journal' does not apply to resource 'WEB Program'"

    assert refusal in cluster.command("cluster journal trim 'WEB Program' --keep 1 --dry-run").output
    with pytest.raises(Failed, match=refusal):
        admin.call(Query("Journal", "lines", ("WEB Program",), {}))
    with served_api(cluster) as server:
        answer = server.with_token("operator").post("journal/trim", {"resource": "WEB Program"})
    assert "plugin-does-not-apply" == answer.error[1]
    assert [] == json.loads(cluster.command("cluster operation list -o json").stdout)


def test_a_job_is_looked_up_in_the_package_of_its_caller(cluster):
    with pytest.raises(Failed, match="'other'"), jobs_of("other"):
        run_job(acting_as(cluster, Role.ADMINISTRATOR), NAME, "inspect")


def test_a_command_names_its_package_in_a_job(cluster, package):
    edit(package / "commands.py", "import resource_cards", "import resource_cards, run_job")
    edit(
        package / "commands.py",
        "session.call(requests.lines(resource))\n",
        'run_job(session.cluster, resource, "trim", keep=9)\n',
    )

    cluster.command(COMMANDS[2])

    assert "'journal:trim'" in str(cluster.audited)


def test_an_exception_in_a_command_names_the_package(cluster, package):
    edit(package / "commands.py", "session.call(requests.lines(resource))\n", "1 / 0\n")

    assert "The plug-in 'journal' raised ZeroDivisionError" in cluster.command(COMMANDS[2]).output


def test_the_installed_command_reports_a_broken_package_in_one_line(package):
    (package / "manifest.toml").write_text("types = [")

    done = subprocess.run([sys.executable, "-m", "cluster_cli", "journal", "lines", "X"], capture_output=True)

    assert done.stderr.startswith(b"Error: The plug-in 'journal'") and done.stderr.count(b"\n") == 1


@pytest.mark.suite("adapters")
@pytest.mark.parametrize(
    ("name", "text", "cause"),
    [
        ("manifest.toml", "types = [", "manifest.toml"),
        ("commands.py", "raise SystemExit(0)", "cannot import clussvc_journal.commands"),
        ("templates/journal.toml", "description = ", "journal.toml cannot be used"),
        ("templates/application.toml", "", "application.toml is hidden"),
        ("../other-1.dist-info/entry_points.txt", "[clussvc.plugins]\njournal = other", "provided by two packages"),
        ("../other-1.dist-info/entry_points.txt", "[clussvc.plugins]\nMy_Word = other", "'My_Word'"),
        ("../other-1.dist-info/entry_points.txt", "[clussvc.plugins]\nres = clussvc_journal", "'res'"),
    ],
)
def test_status_and_validation_report_a_broken_part(cluster, package, monkeypatch, name, text, cause):
    monkeypatch.setattr(package_check, "LIMIT_S", 60)
    (package / name).parent.mkdir(exist_ok=True)
    (package / name).write_text(text)

    (problem,) = package_check.package_problems("NODE1")

    view = replace(cluster.view(), type_problems=(problem,))
    monkeypatch.setattr(cluster, "view", lambda: view)
    for line in ("cluster status", "cluster validate"):
        assert cause in " ".join(cluster.command(line).output.split())


@pytest.mark.parametrize("value", [float("nan"), float("inf"), None, "n/a", 10**400])
def test_a_bad_value_is_left_out(tmp_path, value):
    resource = SimpleNamespace(id="r", run_folder=tmp_path / "monitor")

    publish_metrics(resource, [gauge("bad", "", value), gauge("good", "", 1, file="\ud800")])
    publish_metrics(resource, [gauge("many", "", 1, number=number) for number in range(2000)])

    assert ["good"] == [sample.name for sample in local_metrics(tmp_path)["r"]]
