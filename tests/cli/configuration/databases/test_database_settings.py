"""Single parameters, the address of a database, and checks that time out."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.errors import ClusterError
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.service.queries.config_checks import check_on_node
from clussvc.state.hooks.calls import NoAnswer
from cluster_cli.main import execute
from cluster_cli.routing import run_linux_style
from tests.cli.fake_access import FakeAccess

LATE = ClusterError("cannot-check", "initdb did not finish in time", retryable=True)


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path, capsys):
    def command(line, *more, status=0):
        words = (*line.split(), *more)
        if "/priv" in words:
            result = execute(words, json=False, socket_path=socket)
        else:
            result = run_linux_style([*words, "--socket", socket])
        output = " ".join("".join(capsys.readouterr()).split())
        assert bool(status) == bool(result), output
        return output

    socket = str(tmp_path / "admin.sock")
    with AdminServer(access, socket):
        yield command


@pytest.fixture
def stored(run, access):
    run("group create SQL --template postgresql-ha address=192.0.2.50/24")
    return lambda name: access.config().resource_named("SQL Replica").private.get(name)


def test_one_parameter_changes_and_the_others_stay(run, stored):
    run("resource set", "SQL Replica", "Settings=Work_Mem=4MB,jit=off")
    run("resource set", "SQL Replica", "settings.work_mem=16MB", "Settings.search_path=a,b")
    run("res", "SQL Replica", "/priv", "Settings.auto_explain.log_analyze=on")
    assert ("work_mem=16MB", "jit=off", "search_path=a,b", "auto_explain.log_analyze=on") == stored("Settings")

    run("resource unset", "SQL Replica", "Settings.JIT", "Settings.auto_explain.log_analyze")
    assert ("work_mem=16MB", "search_path=a,b") == stored("Settings")
    assert "there are: work_mem, search_path" in run("resource unset", "SQL Replica", "Settings.jit", status=1)
    assert "leave out search_path" in run("resource set", "SQL Replica", "Settings=work_mem=8MB")


def test_a_secret_parameter_is_masked(run, stored, tmp_path):
    (tmp_path / "value").write_text("hidden-words")
    output = run("resource set", "SQL Replica", "--secret-file", f"Settings.my.value={tmp_path}/value")
    assert ("my.value=hidden-words",) == stored("Settings")
    assert "hidden-words" not in output + run("res", "SQL Replica", "/priv") + run("events list")


def test_the_replicas_follow_the_floating_address(run, stored):
    run("resource set", "SQL IP", "Address=192.0.2.55")
    assert "192.0.2.55" == stored("LeaderAddress")

    run("resource set", "SQL Replica", "TlsCertificate=/c", "TlsKey=/k", "TlsAuthority=/a")
    run("resource set", "SQL IP", "Address=192.0.2.56")
    assert ("192.0.2.56", "192.0.2.55") == (stored("LeaderAddress"), stored("TlsServerName"))

    run("resource set", "SQL Replica", "LeaderAddress=sql.example.com")
    run("resource set", "SQL IP", "Address=192.0.2.57")
    assert "sql.example.com" == stored("LeaderAddress")


def test_a_document_may_change_both_addresses(run, stored, tmp_path):
    document = tmp_path / "cluster.yaml"
    run(f"config export {document}")
    document.write_text(document.read_text().replace("192.0.2.50", "192.0.2.55"))
    run(f"config apply {document} --force")
    assert "192.0.2.55" == stored("LeaderAddress")


@pytest.mark.parametrize("option", ["", "--prune"])
def test_a_document_that_changes_only_the_floating_address_can_be_repeated(run, access, stored, tmp_path, option):
    run("resource set", "SQL Replica", "TlsCertificate=/c", "TlsKey=/k", "TlsAuthority=/a")
    document = tmp_path / "cluster.yaml"
    run(f"config export {document}")
    document.write_text(document.read_text().replace(" Address: 192.0.2.50", " Address: 192.0.2.55"))
    run(f"config apply {document} --force {option}")
    changes = access.config().changes

    assert "follows the Address of 'SQL IP'" in run(f"config apply {document} --force {option}")

    assert changes == access.config().changes
    assert ("192.0.2.55", "192.0.2.50") == (stored("LeaderAddress"), stored("TlsServerName"))


@pytest.mark.parametrize("method", ["check_config", "value_problems", "claims", "call_hook"])
def test_a_check_that_times_out_refuses_the_change(run, access, stored, method):
    def silent_hook(config, call):
        return [NoAnswer(error="no reply")] * len(call.resources)

    setattr(access, method, silent_hook if method == "call_hook" else Mock(side_effect=LATE))
    change = "resource set", "SQL Replica", "Access=host all all all scram-sha256"
    assert "could not be checked in time" in run(*change, status=1)
    assert stored("Access") is None

    run("/priv AllowCheckTimeouts=1")
    assert "not check" in run(*change)
    assert stored("Access")


@pytest.mark.parametrize(
    ("answer", "is_late"),
    [
        ({"came_ms": 1, "unchecked": "slow", "retryable": True}, True),
        ({"came_ms": 1, "silent": "it is busy", "busy": True}, True),
        ({"silent": "it is unreachable"}, True),
        ({"came_ms": 1, "unchecked": "initdb cannot be run", "retryable": False}, False),
        ({"came_ms": 1, "silent": "it cannot answer (KeyError)"}, False),
    ],
)
def test_a_late_node_differs_from_one_without_a_checker(answer, is_late):
    node = SimpleNamespace(inquire=lambda *_: {"N": answer}, has_checker=bool)
    with pytest.raises(ClusterError) as raised:
        check_on_node(node, node, ConfigCheck(type="T", name="R", values={}), "N")
    assert is_late == raised.value.retryable


OLD_FOLDER = "/var/lib/mariadb/DB"
NEW_FOLDER = "/var/lib/clussvc-mariadb/DB"


@pytest.mark.parametrize(
    ("used", "chosen"), [([], NEW_FOLDER), ([OLD_FOLDER], OLD_FOLDER), ([OLD_FOLDER, NEW_FOLDER], NEW_FOLDER)]
)
def test_a_template_finds_the_data_in_its_former_directory(run, access, used, chosen):
    access.replies["NODE3"] = {"state": {"result": used}}
    creation = "group create DB --template mariadb-ha address=192.0.2.50/24 read=192.0.2.51/24"
    assert chosen in run(creation, "--dry-run")
    run(creation)
    for name in ("DB Replica", "DB Reader"):
        assert chosen == access.config().resource_named(name).private["Folder"]


def test_the_answer_to_a_change_of_one_item_is_about_that_item(run, stored):
    run("resource set", "SQL Replica", f"Settings.search_path={'x' * 300}")

    assert "work_mem=16MB" in run("resource set", "SQL Replica", "Settings.work_mem=16MB")
    assert "keep a comma" not in run("resource set", "SQL Replica", "Settings.data_directory=/x", status=1)
    assert "keep a comma" in run("resource set", "SQL Replica", "Settings=jit=off,data_directory=/x", status=1)
