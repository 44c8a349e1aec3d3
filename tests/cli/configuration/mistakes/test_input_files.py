"""Environment files, variables and the lines of mistakes, through the commands."""

import pytest

from cluster_cli.inputs.local_files import environment_variable, for_remote_user
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.properties.test_values import apply
from tests.cli.configuration.test_programs import set_parameters
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

FILE = """\
x-shared: &shared
  User: nobody
groups:
  NEW:
    PreferredOwners: []
    Resources:
      NEW:
        Type: Generic Application
        Dependencies: []
        RestartThreshold: 3
        Parameters:
          <<: *shared
          CommandLine: /bin/true
          Environment: {A: b, C: d}
          StopTimeout: 5
"""


@pytest.mark.parametrize(
    ("old", "new", "line", "problem"),
    [
        ("User", "Usr", 2, "Property Usr of resource"),
        ("User", "Uzer", 2, "you may mean User"),
        ("groups", "grouxs", 3, "you may mean groups"),
        ("Owners: []", "Owners: [NOWHERE]", 5, "unknown node"),
        ("Application", "Axplication", 8, "mean 'Generic Application'"),
        ("cies: []", "cies: [NEX]", 9, "mean 'NEW'"),
        ("Threshold", "Threxhold", 10, "RestartThreshold"),
        ("Dependencies", "Dependxncies", 9, "Dependencies"),
        ("PreferredOwners", "PreferedOwners", 5, "PreferredOwners"),
        ("Resources", "Resourxes", 6, "Resources"),
        ("Type", "Typ", 8, "you may mean Type"),
        ("Parameters", "Parameter", 11, "you may mean Parameters"),
        ("C: d", "C-: d", 14, "only letters"),
        ("Timeout: 5", "Timeout: soon", 15, "must be a number"),
        ("StopTimeout: 5", "RestartPeriod: 5", 15, "outside Parameters"),
        ("StopTimeout: 5", "ReadinessCheck: localhost:8091/health", 15, "http://HOST"),
        ("StopTimeout: 5", "CheckStatus: ok", 15, "give HTTP statuses"),
        ("StopTimeout: 5", r'CheckHeaders: ["A: b\r\nC: d"]', 15, "on one line"),
        ("StopTimeout: 5", "CheckHeaders: {Host: http://a/}", 15, "Host must be a name"),
    ],
)
def test_a_refusal_has_the_line_and_no_advice_about_the_shell(cluster, old, new, line, problem):
    error = apply(cluster, FILE.replace(old, new), status=4 if new in ("Axplication", "cies: [NEX]") else 2)
    assert f", line {line}: " in error and problem in error and "shell" not in error


def test_variables_come_from_options_a_file_and_the_named_environment(cluster, monkeypatch):
    monkeypatch.setenv("C", "3")
    (cluster.directory / "vars").write_text("A=0\nB='2'\n")
    text = FILE.replace("/bin/true", "/bin/echo ${A} ${B} ${C}").replace("Timeout: 5", "Timeout: ${B}")
    apply(cluster, text, f"--var A=1,x --var-file {cluster.directory}/vars --var C")
    assert cluster.resource("NEW").private["CommandLine"] == "/bin/echo 1,x 2 3"
    cluster(f"/apply:{cluster.file(text)} /var:A=4,B=5,C /yes")
    assert cluster.resource("NEW").private["StopTimeout"] == 5
    with for_remote_user():
        assert environment_variable("C") is None


@pytest.mark.parametrize(
    ("text", "items"), [("export A=\"x y\"\n\nB = '1\n2'\n", ("A=x y", "B=1\n2")), ("A=x,B=y", ("A=x,B=y",))]
)
def test_every_command_reads_an_environment_file_alike(cluster, text, items):
    file = cluster.directory / "app.env"
    file.write_text(text)
    template = "--template application user=web program=/bin/true address=192.0.2.50/24"
    linux_style(cluster, f"group create T {template} --secret-file secret_environment={file}")
    assert cluster.resource("T Program").private["SecretEnvironment"] == items
    for command in (
        lambda: linux_style(cluster, f"resource set APP --secret-file SecretEnvironment={file}"),
        lambda: cluster(f"res APP /priv /secretfile:SecretEnvironment={file}"),
        lambda: set_parameters(cluster, "SecretEnvironment: [source: app.env]"),
    ):
        command()
        assert cluster.resource("APP").private["SecretEnvironment"] == items
        linux_style(cluster, "resource unset APP SecretEnvironment")


@pytest.mark.parametrize("text", ['["Host: a", "X: 1,2"]', '{Host: a, X: "1,2"}', "\n- Host: a\n- X: 1,2"])
def test_headers_need_no_quotes(cluster, text):
    set_parameters(cluster, f"CheckStatus: [200, 204]\nCheckHeaders: {text}")
    private = cluster.resource("APP").private
    assert (private["CheckHeaders"], private["CheckStatus"]) == (("Host: a", "X: 1,2"), "200,204")


def test_a_credential_in_a_header_is_masked(cluster):
    output = set_parameters(cluster, "CheckHeaders: {Authorization: Bearer hunter1, X-Api-Key: hunter2}")
    assert "hunter" not in output + linux_style(cluster, "resource show APP") + linux_style(cluster, "config export")
