"""A value means the same in both syntaxes, in a YAML file, in the console, through Pyro5 and over HTTP."""

import json

import jsonschema
import pytest
import yaml

from clussvc.admin.client import connect
from clussvc.model.user_input import units
from clussvc.resources.catalogue import built_in_declarations
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.cli.console_server.test_commands import Page, call
from tests.cli.http_api.support import served_api

__all__ = ["cluster"]

APPLICATION = "Type: Generic Application, Parameters: {CommandLine: /bin/true}"
CHECK = 'res CHECK /create /group:WEB /type:"Health Check" /priv Kind=command Target=/bin/true'


def apply(cluster, text, *options, status=0):
    return linux_style(cluster, f"config apply {cluster.file(text)} {' '.join(options)}", status)


def by_cluster_exe(cluster, name, text, private):
    cluster(f"res CHECK {'/priv' if private else '/prop'} {name}={text}")


def by_linux_style(cluster, name, text, private):
    linux_style(cluster, f"resource set CHECK {name}={text}")


def by_yaml(cluster, name, text, private):
    entry = f"Parameters: {{{name}: {text}}}" if private else f"{name}: {text}"
    apply(cluster, f"groups: {{WEB: {{Resources: {{CHECK: {{{entry}}}}}}}}}")


def by_pyro5(cluster, name, text, private):
    with connect(socket_path=cluster.socket) as client:
        assigned = [{"name": name, "text": text, "parts": [text], "format": None}]
        client.change("Resource", "set_private" if private else "set_properties", "CHECK", assigned, [])


def by_console(cluster, name, text, private):
    Page(cluster.access, cluster.socket).run(call("resource set", resource="CHECK", settings=[f"{name}={text}"]))


def by_http(cluster, name, text, private):
    with served_api(cluster.access) as server:
        route = "resource/set_private" if private else "resource/set_properties"
        assert server.with_token().post(route, {"name": "CHECK", "assigned": {name: text}}).status == 200


@pytest.mark.parametrize("enter", [by_cluster_exe, by_linux_style, by_yaml, by_pyro5, by_console, by_http])
def test_every_front_end_stores_the_same(cluster, enter):
    cluster(CHECK, "res CHECK /prop IsAlivePollInterval=9000")
    common = {"PendingTimeout": "1.5min", "RestartPeriod": "1h30min", "IsAlivePollInterval": "default", "Enabled": "no"}
    private = {"Interval": "5s", "Timeout": "0x800", "Invert": "yes"}

    for name, text in (common | private).items():
        enter(cluster, name, text, name in private)

    check = cluster.resource("CHECK")
    assert (90_000, 5_400_000) == (check.pending_timeout_ms, check.restart_period_ms)
    assert (None, False) == (check.is_alive_poll_interval_ms, check.enabled)
    assert {"Interval": 5_000, "Timeout": 2_048, "Invert": 1}.items() <= check.private.items()


@pytest.mark.parametrize("route", ["resource/create", "resource/set_private", "configuration/apply"])
def test_json_values_mean_what_they_do_in_yaml(cluster, route):
    script = {"ScriptFilepath": "/s.py", "Items": ["x,y", "z", 7], "Flag": True, "Count": 3, "Line": "a,b"}
    application = {"CommandLine": ["/bin/sh", "-c", "exec sleep infinity"]}

    def document(name, type_, values):
        return {"groups": {"WEB": {"Resources": {name: {"Type": type_, "Parameters": values}}}}}

    with served_api(cluster.access) as server:
        client = server.with_token()
        for name, type_, values in (("S", "Generic Script", script), ("A", "Generic Application", application)):
            apply(cluster, json.dumps(document(f"{name}-yaml", type_, values)))
            body = {"name": name, "type": type_, "group": "WEB", "private": values}
            if route == "resource/set_private":
                cluster(f'res {name} /create /group:WEB /type:"{type_}"')
                body = {"name": name, "assigned": values}
            elif route == "configuration/apply":
                body = {"document": document(name, type_, values)}
                body["digest"] = client.post("configuration/compare", body).body["result"]["digest"]

            assert client.post(route, body).status == 200
            assert cluster.resource(f"{name}-yaml").private == cluster.resource(name).private


def test_flags_among_the_settings_of_the_cluster_take_words(cluster):
    linux_style(cluster, "config set HttpApi=yes ConsolePasswords=off")

    assert ["1", "0"] == [cluster.access.config().setting(name) for name in ("HttpApi", "ConsolePasswords")]


@pytest.mark.parametrize(("value", "warns"), [("3600", True), ("86400", True), ("30s", False), ("600000", False)])
def test_a_number_that_is_round_only_in_seconds_gets_a_warning(cluster, value, warns):
    output = apply(cluster, f"groups: {{WEB: {{Resources: {{APP: {{RestartPeriod: {value}}}}}}}}}")

    assert warns == ("it is in milliseconds" in output)


def test_a_list_of_one_item_is_one_word(cluster):
    output = apply(cluster, "groups: {WEB: {Resources: {APP: {Parameters: {CommandLine: [/opt/my app/run]}}}}}")

    assert "'/opt/my app/run'" == cluster.resource("APP").private["CommandLine"]
    assert "is one word" in output


def test_a_file_may_end_with_a_separator(cluster):
    apply(cluster, "---\ngroups: {WEB: {Priority: 7}}\n---\n# end\n")

    assert 7 == cluster.group("WEB").priority


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ("Priority: [", "line 1"),
        ("Priorty: 1", "There is no common property 'Priorty' of group 'WEB'. Did you mean 'Priority'?"),
        ("Rack: 1", "under Parameters in a file"),
        ("FailoverPeriod: 21600", "21600 is outside 0..1193 hours"),
        ("Resources: {APP: {PendingTimeout: 0}}", "0 is outside 10..4294967295 milliseconds"),
    ],
)
def test_a_mistake_in_a_file_is_a_usage_error_with_a_remedy(cluster, entry, problem):
    assert problem in apply(cluster, f"groups: {{WEB: {{{entry}}}}}", status=2)


@pytest.mark.parametrize(("setting", "what"), [("HttpApi=1", "HTTP API"), ("ConsolePort=8443", "web console")])
def test_going_back_warns_if_it_turns_off_the_api_or_the_console(cluster, setting, what):
    exported = cluster("/export")
    linux_style(cluster, f"config set {setting}")

    assert f"turns off the {what}" in linux_style(cluster, "config undo last --dry-run")
    assert f"turns off the {what}" in apply(cluster, exported, "--prune")


def test_a_token_needs_a_unit_for_a_short_life_and_is_named_when_revoked(cluster):
    assert "write 30d" in linux_style(cluster, "token create ci --valid-for 30", status=2)
    linux_style(cluster, "token create ci --valid-for 30d")

    assert "Token ci is revoked" in linux_style(cluster, "token revoke ci")


def test_settings_of_the_cluster_and_a_group_take_units(cluster):
    text = "cluster: {TimingProfile: 3sec, Parameters: {ClusterLogSize: 1GiB}}\ngroups: {WEB: {FailoverPeriod: 1d}}"

    apply(cluster, text)

    config = cluster.access.config()
    assert ("3000ms", "1024") == (config.timing.setting, str(config.private["ClusterLogSize"]))
    assert 24 == cluster.group("WEB").failover_period_h
    cluster(f"/apply:{cluster.file(text)} /yes", status=3)


@pytest.mark.parametrize(
    ("assignment", "problem"),
    [
        ("/prop PendingTimeout=5GiB", "'5GiB' is not a duration"),
        ("/prop PendingTimeout=0.5ms", "not a multiple of 1ms"),
        ("/priv Interval=5lightyears", "is not a duration"),
        ("/priv Fall=5s", "must be a number"),
    ],
)
def test_a_wrong_unit_is_refused(cluster, assignment, problem):
    cluster(CHECK)

    assert problem in cluster(f"res CHECK {assignment}", status=87)


@pytest.mark.parametrize(
    "line", ["/hold:1.5h", "group WEB /online /wait:1min", "events /since:1.5h", "/addnodes:NODE4 /validfor:1d"]
)
def test_options_of_cluster_exe_take_units(cluster, line):
    cluster(line)


@pytest.mark.parametrize("name", ["RestartPeriod", "RetryPeriodOnFailure"])
def test_a_bare_number_keeps_its_meaning_with_a_warning_if_it_is_implausible(cluster, name):
    output = apply(cluster, f"groups: {{WEB: {{Resources: {{APP: {{{name}: 300}}}}}}}}")

    assert "for 300 seconds write 300s" in output
    assert "300ms" == linux_style(cluster, f"resource get APP {name}").strip()


def test_a_pending_timeout_of_less_than_a_second_needs_its_unit_and_is_exported_with_it(cluster):
    assert "write 30s or 30ms" in apply(cluster, "groups: {WEB: {Resources: {APP: {PendingTimeout: 30}}}}", status=2)

    linux_style(cluster, "resource set APP PendingTimeout=30ms")

    assert "PendingTimeout: 30ms" in linux_style(cluster, "config export")


def test_an_implausible_timeout_of_a_type_gets_the_warning_too(cluster):
    agent = "Type: OCF Agent, Parameters: {Agent: 'ocf:example:NotInstalled', StartTimeout: 120, StopTimeout: 2min}"

    output = apply(cluster, f"groups: {{WEB: {{Resources: {{D: {{{agent}}}}}}}}}")

    assert ["StartTimeout"] == [name for name in ("StartTimeout", "StopTimeout") if f"Property {name} " in output]


def test_a_list_for_a_command_line_gives_the_arguments(cluster):
    text = "groups: {WEB: {Resources: {APP: {Parameters: {CommandLine: [/bin/sh, -c, 'echo a, b', 77]}}}}}"

    apply(cluster, text)

    assert "/bin/sh -c 'echo a, b' 77" == cluster.resource("APP").private["CommandLine"]
    cluster(f"/apply:{cluster.file(text)} /yes", status=3)


def test_a_line_for_a_list_is_split_unless_its_items_may_contain_commas(cluster):
    name = (
        "N: {Type: Network Name, Parameters: {Name: web, DnsSuffix: example.com, DnsServers: '192.0.2.1, 192.0.2.2'}}"
    )
    container = "C: {Type: Container, Parameters: {Image: web, Environment: 'OPTIONS=-Da=1,b=2'}}"
    disk = "D: {Type: Physical Disk, Parameters: {MountOptions: [noatime, nodev]}}"

    apply(cluster, f"groups: {{WEB: {{Resources: {{{name}, {container}, {disk}}}}}}}")

    assert ("192.0.2.1", "192.0.2.2") == cluster.resource("N").private["DnsServers"]
    assert ("OPTIONS=-Da=1,b=2",) == cluster.resource("C").private["Environment"]
    assert "noatime,nodev" == cluster.resource("D").private["MountOptions"]


def test_merge_keys_fill_in_what_an_entry_lacks(cluster):
    apply(
        cluster,
        f"""
x-application: &application {{{APPLICATION}, RestartThreshold: 1, Description: first}}
x-patient: &patient {{PendingTimeout: 10min, Description: second}}
groups:
  WEB:
    Resources:
      A: {{<<: [*application, *patient], restartthreshold: 7}}
""",
    )

    merged = cluster.resource("A")
    assert (7, "first", 600_000) == (merged.restart_threshold, merged.description, merged.pending_timeout_ms)


def test_objects_in_a_list_are_refused_with_the_right_form(cluster):
    assert "Resources: {APP: {Type" in apply(cluster, "groups: {WEB: {Resources: [{Name: y}]}}", status=2)


def wanted(cluster):
    return {resource.name for resource in cluster.access.config().resources.values() if resource.persistent_state}


@pytest.mark.parametrize("state", ["1", "online", "true"])
def test_resources_inherit_the_desired_state_of_their_group(cluster, state):
    others = f"B: {{{APPLICATION}, PersistentState: offline}}, C: {{{APPLICATION}, Enabled: no}}"
    text = f"groups: {{Y: {{PersistentState: {state}, Resources: {{A: {{{APPLICATION}}}, {others}}}}}}}"

    apply(cluster, text)

    assert {"A"} == wanted(cluster)
    assert "Online" in cluster("res A")
    cluster(f"/apply:{cluster.file(text)} /yes", status=3)


def test_the_desired_state_alone_starts_and_stops_a_group(cluster):
    apply(cluster, "groups: {WEB: {PersistentState: online}}")
    assert {"APP"} == wanted(cluster)

    apply(cluster, "groups: {WEB: {PersistentState: offline}}", "--force")
    assert set() == wanted(cluster)


@pytest.mark.parametrize("options", ["", "/nodefaults"])
def test_an_export_does_not_start_resources_that_were_added_since(cluster, options):
    cluster("group WEB /online", "group EMPTY /create", "group EMPTY /online")
    exported = cluster(f"/export {options}")
    for group in ("WEB", "EMPTY"):
        cluster(f'res {group}2 /create /group:{group} /type:"Generic Application" /priv CommandLine=/bin/true')

    cluster(f"/apply:{cluster.file(exported)} /yes", status=3)


@pytest.fixture
def validator(cluster):
    return jsonschema.Draft7Validator(json.loads(linux_style(cluster, "config schema")))


def test_the_schema_is_valid_and_the_same_in_both_syntaxes(cluster, validator):
    jsonschema.Draft7Validator.check_schema(validator.schema)

    assert validator.schema == json.loads(cluster("/export /schema"))


def test_the_schema_accepts_exports(cluster, validator):
    cluster(CHECK, "res CHECK /adddep:APP", "group WEB /setowners:NODE1", "group WEB /prop Uses=slots=1")
    cluster("fence BMC /create /node:NODE1 /agent:fence_ipmilan /priv ip=bmc.test password=secret")
    cluster('restype "Generic Application" /prop IsAlivePollInterval=9000', "res APP /addcheckpoints:/etc/app.conf")
    linux_style(cluster, "node set-attribute NODE1 rack=1")

    for options in ("", "/nodefaults"):
        validator.validate(yaml.safe_load(cluster(f"/export {options}")))


def test_the_schema_accepts_the_defaults_of_every_type_with_and_without_units(validator):
    for info in built_in_declarations():
        defaults = {known.name: known.default for known in info.private}
        plain = json.loads(json.dumps(defaults))
        shown = {
            known.name: units.Quantity(info.unit_of(known)).shown(known.default)
            for known in info.private
            if isinstance(known.default, int)
        }
        resources = {"A": {"Type": info.name, "Parameters": plain}, "B": {"Type": info.name, "Parameters": shown}}

        validator.validate({"groups": {"G": {"Resources": resources}}, "x-anchors": [1]})


@pytest.mark.parametrize(
    "entry",
    [
        "Typ: Health Check",
        "Type: Helth Check",
        "PendingTimeout: 5GiB",
        "PersistentState: running",
        "Type: Health Check, Parameters: {Intervall: 5s}",
        "Type: Health Check, Parameters: {Fall: 5s}",
    ],
)
def test_the_schema_flags_what_apply_refuses(cluster, validator, entry):
    text = f"groups: {{WEB: {{Resources: {{NEW: {{{entry}}}}}}}}}"
    typed = text if "Typ" in entry else text.replace("NEW", "APP")

    assert not validator.is_valid(yaml.safe_load(typed))
    cluster(f"/apply:{cluster.file(typed)} /yes", status=214 if "Helth" in entry else 87)
