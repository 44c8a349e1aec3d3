"""The variables, arguments and configuration files of a program, in YAML and on the command line."""

import json

import jsonschema
import pytest
import yaml

from clussvc.model.user_input.config_files import files_in
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.inputs import documents
from cluster_cli.inputs.local_files import for_remote_user
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.properties.test_values import apply
from tests.cli.configuration.test_restore import cluster

__all__ = ["cluster"]

ODD = '\ufeff  a,"b" \t\r\n\x85\n---\n# é\u00a0: \n\n'


def set_parameters(cluster, text, status=0):
    indented = "".join(f"          {line}\n" for line in text.splitlines())
    return apply(
        cluster, f"groups:\n  WEB:\n    Resources:\n      APP:\n        Parameters:\n{indented}", status=status
    )


def files(cluster):
    return {file.path: file for _, file in files_in(cluster.resource("APP").private)}


def test_arguments_and_variables_are_kept_as_typed(cluster):
    set_parameters(
        cluster,
        """CommandLine: [echo, "a b", 'c,"d"', 1.10, 007, ~, no, ""]
ReadinessCheck: [test, -e, a b]
Environment: {PORT: 8000, http_proxy: a, HTTP_PROXY: b, LIST: "x,Y=z", ON: no, N: null, EMPTY: }
MemoryLimit: 0.5GiB
CpuLimit: 1.5
StopTimeout: 2min""",
    )
    assert cluster.resource("APP").private == {
        "CommandLine": """echo 'a b' 'c,"d"' 1.10 007 '~' no ''""",
        "ReadinessCheck": "test -e 'a b'",
        "Environment": ("PORT=8000", "http_proxy=a", "HTTP_PROXY=b", "LIST=x,Y=z", "ON=no", "N=null", "EMPTY="),
        "MemoryLimit": 512,
        "CpuLimit": "1.5",
        "StopTimeout": 120,
    }


def test_one_variable_is_set_or_removed_alone(cluster):
    linux_style(cluster, "resource set APP Environment=A=1,B=x,y")
    linux_style(cluster, "resource set APP Environment.C=p,Q=r environment.A=2 Environment.a=3")
    linux_style(cluster, "resource unset APP Environment.B")
    assert cluster.resource("APP").private["Environment"] == ("A=2", "C=p,Q=r", "a=3")
    assert "there are: A, C, a" in linux_style(cluster, "resource unset APP Environment.B", 2)


def test_secrets_are_never_shown_and_survive_an_export(cluster):
    secret = cluster.file("hunter-one\n")
    output = linux_style(cluster, f"resource set APP --secret-file SecretEnvironment.DB={secret}")
    output += linux_style(cluster, f"resource add-file APP /run/key {secret} --secret")
    output += set_parameters(cluster, "SecretEnvironment: {DB: hunter-two}")
    output += linux_style(cluster, "resource set APP SecretEnvironment.X=hunter-three --dry-run")
    output += linux_style(cluster, "resource set APP SecretEnvironment=hunter-four", 2)
    before, export = cluster.resource("APP").private, linux_style(cluster, "config export")
    apply(cluster, export, "--prune")

    output += export + "".join(linux_style(cluster, line) for line in ("resource show APP", "events list"))
    assert "hunter" not in output
    assert before == cluster.resource("APP").private and before["SecretEnvironment"] == ("DB=hunter-two",)


def test_files_survive_export_apply_and_restore_byte_for_byte(cluster):
    (cluster.directory / "odd").write_bytes(ODD.encode())
    set_parameters(cluster, "ConfigFiles:\n  /etc/a b: {source: odd, owner: 7, mode: 640}\n  /etc/c: |\n    x,\n     y")
    linux_style(cluster, f"resource add-file APP '/etc/a b' {cluster.directory}/odd --owner www:adm")
    cluster(f"res APP /addfile:/etc/d,{cluster.directory}/odd,,0600")
    before, export, backup = files(cluster), linux_style(cluster, "config export"), cluster.backup()
    assert [ODD, "x,\n y\n", ODD] == [file.content for file in before.values()]
    assert {"owner": "www", "group": "adm", "mode": "0640"} == before["/etc/a b"].options
    assert "content: |\n" in export
    jsonschema.validate(yaml.safe_load(export), json.loads(linux_style(cluster, "config schema")))

    for restore in (lambda: apply(cluster, export), lambda: cluster(f"/restore:{backup} /yes")):
        linux_style(cluster, "resource remove-file APP /etc/d")
        assert "/etc/d" not in files(cluster)
        restore()
        assert before == files(cluster)


@pytest.mark.parametrize("mode", ["0640", '"0640"', "640", "0o640"])
def test_a_mode_is_octal(cluster, mode):
    set_parameters(cluster, f"ConfigFiles: [{{path: /etc/a, content: '', mode: {mode}}}]")
    assert "0640" == files(cluster)["/etc/a"].mode


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("ConfigFiles: {/a: {content: x, mode: 416}}", "four octal digits"),
        ("ConfigFiles: {/a: {content: x, mode: 4755}}", "four octal digits"),
        ("ConfigFiles: {/a: {text: x}}", "unknown key 'text'"),
        ("ConfigFiles: {/a/../b: x}", "without '..'"),
        ("ConfigFiles: {/a: {source: nowhere}}", "cannot be read"),
        ("ConfigFiles: [/a]", "resource add-file"),
        ("ConfigFiles: {/a: x}\nSecretConfigFiles: {/a: y}", "declared twice"),
        pytest.param(f"ConfigFiles: {{/a: {'x' * 262_145}}}", "256 KiB", id="large"),
        ("Environment: [{A: 1}]", "NAME=VALUE"),
        ("Environment: {A-B: 1}", "only letters"),
        ("ReadinessCheck: localhost:8000", "tcp://HOST:PORT"),
        ("LivenessCheck: curl x | grep y", "no shell"),
        ("StopSignal: SIGNONE", "give a signal"),
        ("CpuLimit: 1,5", "cores"),
        ("Environmemt: {A: b}", "'APP': Environmemt is not a property of its type; you may mean Environment"),
        ("SecretEnviroment: {A: b}", "you may mean SecretEnvironment"),
        ("healthcheck: {test: x}", "use ReadinessCheck and LivenessCheck"),
        ("User: {name: x}", "resource 'APP': User has nested entries"),
        ("CheckInterval: 5", "CheckInterval is 5ms; it must be in the range 100ms..1h"),
        ("Environment: {A: x}\nSecretEnvironment: {A: y}", "A is in Environment too"),
    ],
)
def test_a_mistake_is_refused_with_a_remedy(cluster, text, problem):
    assert problem in set_parameters(cluster, text, 2)


def test_keys_of_compose_and_systemd_get_hints_and_the_properties_are_listed_once(cluster):
    error = set_parameters(cluster, "working_dir: /\nExecStart: x\nMemoryMax: 1\nrestart: always\nfoo: 1\nbar: 2", 2)
    for hint in ("(use CurrentDirectory)", "(use CommandLine)", "(use MemoryLimit)", "restarted by default"):
        assert hint in error
    assert 1 == error.count("UseNetworkName")


@pytest.mark.parametrize(
    ("text", "problem"),
    [
        ("version: '3'\nservices: {web: {image: x, ports: ['80:80']}}", "looks like a Compose file"),
        ("groups: {WEB: {Resources: {APP: {Environment: {A: b}}}}}", "put it under Parameters"),
        ("groups: {WEB: {Resources: {APP: {Parameterz: {A: b}}}}}", "you may mean Parameters"),
        ("groups: {G: {Resources: {R: {Type: Generic Application, User: x}}}}", "'R'. If it is a private property"),
    ],
)
def test_a_file_of_the_wrong_shape_gets_one_remedy(cluster, text, problem):
    error = apply(cluster, text, status=2)
    assert problem in error


def test_a_variable_must_leave_the_environment_to_become_secret(cluster):
    linux_style(cluster, "resource set APP Environment.DSN=first-value")
    error = linux_style(cluster, "resource set APP SecretEnvironment.DSN=second-value", 2)
    assert "cluster resource unset APP Environment.DSN. Earlier events" in error
    linux_style(cluster, "resource unset APP Environment.DSN")
    linux_style(cluster, "resource set APP SecretEnvironment.DSN=second-value")
    assert "DSN is in SecretEnvironment too" in linux_style(cluster, "resource set APP Environment.DSN=x", 2)


def test_doubtful_values_get_a_note(cluster):
    assert "leave out all of Environment" in linux_style(cluster, "resource set APP Environment.DB_PASSWORD=x1")
    assert "leave out all of ConfigFiles" in set_parameters(cluster, "ConfigFiles: {/a: 'password = x1'}")
    assert "for 30000 ms write 30s" in set_parameters(cluster, "StartTimeout: 30000")
    assert " ms write" not in set_parameters(cluster, "StartTimeout: 5h")


def test_a_diff_has_units_and_only_the_variables_and_lines_that_differ(cluster):
    def diff(resource, **parameters):
        entry = {"Type": "Generic Application", "Parameters": parameters}
        document = {"groups": {"WEB": {"Resources": {resource: entry}}}}
        output = linux_style(cluster, f"config apply {cluster.file(yaml.safe_dump(document))} --dry-run")
        return [line.strip() for line in output.splitlines() if line.startswith("    ")]

    set_parameters(cluster, 'Environment: {A: 1, B: 2, C: 3}\nConfigFiles: {/a: "same\\nv=1\\n", /b: x, /c: x, /e: x}')
    contents = {"/a": "same\nv=2\n", "/c": {"content": "x", "mode": "0600"}, "/d": "new\n" * 2_000, "/e": "x"}
    assert diff("APP", Environment={"A": 1, "B": 4, "D": 5}) == [
        "Environment.B: 2 -> 4",
        "Environment.C: 3 -> (removed)",
        "Environment.D: 5",
    ]
    assert diff("APP", ConfigFiles=contents) == [
        *("ConfigFiles /a: changed", "- line 2: v=1", "+ line 2: v=2"),
        "ConfigFiles /b: (removed)",
        "ConfigFiles /c: changed, mode (default) -> 0600",
        *("ConfigFiles /d: new", *["+ new"] * 5, "+ ..."),
    ]
    for resource in ("APP", "NEW"):
        lines = diff(resource, MemoryLimit="512m", CheckInterval="500ms", StopTimeout="1m30s")
        assert {"MemoryLimit: 512MiB", "CheckInterval: 500ms", "StopTimeout: 90s"} <= set(lines)


def test_the_console_reads_no_file_that_a_document_names(tmp_path):
    (tmp_path / "a.yaml").write_text(
        "groups: {G: {Resources: {R: {Parameters: {ConfigFiles: {/a: {source: a.yaml}}}}}}}"
    )
    with for_remote_user(), pytest.raises(CommandFailed, match="console cannot read"):
        documents.from_file(str(tmp_path / "a.yaml"))


def test_a_reload_needs_a_signal_and_a_running_program_and_is_not_exported(cluster):
    assert "has no ReloadSignal" in linux_style(cluster, "resource reload APP", 2)
    linux_style(cluster, "resource set APP ReloadSignal=HUP")
    assert "is not running" in linux_style(cluster, "resource reload APP", 2)
    linux_style(cluster, "group start WEB")
    cluster("res APP /reload")
    linux_style(cluster, "resource reload APP")
    assert 2 == cluster.resource("APP").private["ReloadRequest"]
    assert "ReloadRequest" not in linux_style(cluster, "config export")


def test_the_template_sets_only_what_is_given(cluster):
    values = "program=/bin/true address=192.0.2.50/24 user=nobody environment=A=1,B=2 memory_limit=1GiB"
    linux_style(cluster, f"group create T --template application {values} privileged_ports=yes")
    expected = {"User": "nobody", "Environment": ("A=1", "B=2"), "MemoryLimit": 1024, "PrivilegedPorts": 1}
    assert cluster.resource("T Program").private == {"CommandLine": "/bin/true", "CurrentDirectory": "/", **expected}
