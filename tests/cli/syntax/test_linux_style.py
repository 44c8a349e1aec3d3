"""Every Linux-style command, run against the real handlers. The screens ``linux-style`` show their output."""

import contextlib
import json
import shlex
import sys
import time

import click.testing
import pytest

from clussvc.admin.client import ClusterClient
from clussvc.admin.server import AdminServer
from clussvc.api.requests import plain
from clussvc.plugin.commands.session import Session
from cluster_cli.commands import SUBJECTS, common
from cluster_cli.main import main
from cluster_cli.verbs import program
from tests.cli.fake_access import FakeAccess

TOUR = """
template list
template show application
type list --all
type show "Generic Application"
group create SHOP --template application user=web address=10.0.0.60/24 "program=/usr/bin/sleep 9" FailbackDelay=1min
group create WEB
group create OLD
group rename OLD SPARE
group add-dependency WEB SPARE --soft --local
group dependencies SPARE
group remove-dependency WEB SPARE
group set-owners WEB NODE1 NODE2
group set WEB FailoverPeriod=2d
group get WEB
group unset WEB FailoverPeriod
resource create APP --group WEB --type "Generic Application" CommandLine=/bin/app
resource create TMP --group SPARE --type "Generic Application" CommandLine=/bin/tmp
resource rename TMP HELPER
resource move HELPER WEB
group delete SPARE
resource add-dependency APP HELPER
resource dependents HELPER
resource remove-dependency APP HELPER
resource set-dependencies APP [HELPER]
resource remove-owner APP NODE3
resource add-owner APP NODE3
resource add-checkpoint APP /etc/app
resource checkpoints APP
resource remove-checkpoint APP /etc/app
resource set APP CurrentDirectory=/srv PendingTimeout=1min
resource get APP
resource unset APP CurrentDirectory
resource add-file APP /etc/app.conf old.crm --mode 0640
resource start APP --timeout 1min
resource reload APP
resource run APP --dry-run -- true
resource remove-file APP /etc/app.conf
resource restart APP
resource stop APP
resource disable APP
resource enable APP
resource list --all
resource show APP
resource explain APP
group start WEB --on NODE2
group move WEB NODE1 --wait=60
group restart WEB
rebalance --all
group clear-failures WEB
group list --all
group show WEB
group explain WEB
resource fail APP
group stop --all
resource delete APP --force
status --full
node list --all
node show NODE1
node explain NODE1
node set NODE1 Site=north
node get NODE1 Site
node unset NODE1 Site
node pause NODE2
node drain NODE2 --wait
node resume NODE2
node add NODE4 --valid-for 10min
network rename "Cluster Network 1" LAN
network list --all
network show LAN
network explain LAN
network set LAN Description=office
network get LAN
network unset LAN Description
network set-priority LAN
fence create IPMI --node NODE3 --agent fence_ipmilan ip=10.0.9.3 Timeout=30s
fence list --all
fence show IPMI
fence set IPMI Order=5
fence get IPMI Timeout
fence unset IPMI Order
fence test IPMI
fence delete IPMI
quorum set-witness witness://w --credential-file credential
quorum set-witness-credential credential
quorum show
quorum unset-witness --force
maintenance on --node NODE1 --for 2h
maintenance off --node NODE1
notification set Mail=ops@example.com
notification show
notification unset Mail
config export cluster.yaml
config schema cluster.schema.json
config set Description=changed
config get Description
config apply cluster.yaml
config set Description=again
config undo LAST
config rollback FIRST --force
config unset Description
config adopt
config import-from old.crm --force
log set --level debug --size 16MiB
events list --since 2020-01-01 --until 1min30s -n 5
availability show --since 7d
version
upgrade status
upgrade finish
rename DEMO2
clusters
lookup 1069
console
session list
certificate create anna --role operator --directory certificates
certificate list
certificate revoke anna
network priorities
interface list --node NODE1
interface set NODE1 LAN Description=uplink
interface get NODE1 LAN
interface unset NODE1 LAN Description
type nodes "Generic Application"
type set "Generic Application" IsAlivePollInterval=30s
type get "Generic Application"
type unset "Generic Application" IsAlivePollInterval
fence agents
fence agents fence_ipmilan
resource clear-failures HELPER
explain WEB --changes
simulate node NODE1 down
monitor --once
diagnose
group create MANY GroupType=parallel
resource create WORKER --group MANY --type "Generic Application" CommandLine=/bin/app
group start MANY
group restart MANY
nlb create FARM --address 10.0.0.200/24 --hosts NODE1,NODE2 --rule "All 80 TCP Multiple Single"
nlb add-rule FARM "All 443 TCP Multiple None"
nlb set-rule FARM "All 443 TCP Multiple None probe=tcp"
nlb remove-rule FARM "All 443-443 TCP"
nlb rules FARM
nlb set-weight FARM NODE2 80 25
nlb add-host FARM NODE3
nlb remove-host FARM NODE3
nlb drain FARM NODE2 --port 80
nlb stop FARM NODE2
nlb start FARM
nlb status
nlb diagnose FARM
nlb delete FARM
self-fence status
self-fence test
self-fence enable --method sysrq
self-fence disable
address set 10.0.0.99/24
address show
address remove
api enable
api status
token create ci --role operator
token list
token revoke ci
api disable
operation list
operation show 1
operation wait 1
node stop NODE3
"""

NEED_MORE = {
    "resource promote APP NODE2": "resource APP /forceleader:NODE2",
    "node evict N": "node N /evict",
    "node replace N": "node N /replace",
    "node start N": "node N /start",
    "node restart N": "node N /restart",
    "stop --all --force": "/shutdown /yes",
    "start --all --hosts A,B": "/startup /nodes:A,B",
    "node fence N --force": "node N /fence",
    "node confirm-down N --force": "node N /confirmdown /yes",
    "node attributes N": "node N /attributes",
    "node set-attribute N site=a --transient": "node N /setattribute:site=a /transient",
    "node delete-attribute N site": "node N /deleteattribute:site",
    "node clear-quarantine N": "node N /clearquarantine",
    "node clear-failures N": "node N /clearfailures",
    "mirror list --all": ". mirror",
    "mirror show G": "mirror G",
    "mirror wait G --timeout 1": "mirror G /wait:1",
    "mirror create G /dev/sdb --network 10.0.1.0/24 --mount /m --file-system xfs --id 1": (
        "mirror G /create /disk:/dev/sdb /network:10.0.1.0/24 /mount:/m /filesystem:xfs /id:1"
    ),
    "mirror verify G --repair": "mirror G /verify /repair",
    "mirror replace G N /dev/sdc": "mirror G /replace /node:N /disk:/dev/sdc",
    "file-server list --all": ". fileserver",
    "file-server status S": "fileserver S",
    "file-server join S --domain d.e --user U --password-file p --name N --ou O --controller a --controller b": (
        "fileserver S /join /domain:d.e /user:U /passwordfile:p /name:N /ou:O /controller:a,b"
    ),
    "file-server join S --id-mapping ad --id-range 1-2 --other-id-range 3-4 --reuse-account --remap-ids --no-dns": (
        "fileserver S /join /idmapping:ad /idrange:1-2 /otheridrange:3-4 /reuseaccount /remapids /nodns"
    ),
    "file-server leave S --keep-account": "fileserver S /leave /keepaccount",
    "file-server change-password S": "fileserver S /changepassword",
    "file-server id S anna": "fileserver S /id:anna",
    "file-server chown S anna d --mode 700 --create": "fileserver S /chown:anna /directory:d /mode:700 /create",
    "quorum set disk --path /dev/q --max-log-size 4MiB": "/quorum:disk /path:/dev/q /maxlogsize:4096",
    "quorum set --disk-lease 2s": "/quorum /hold:2000",
    "quorum set-witness /mnt/w --force": "/quorum /witness:/mnt/w /force",
    "quorum set-witness none": "/quorum /witness:none",
    "config backup b.zip --unencrypted": "/backup:b.zip /unencrypted",
    "config restore b.zip --prune": "/restore:b.zip /prune /yes",
    "config recover b.zip": "/recover:b.zip",
    "resource logs X --lines 5 --node N": "resource X /logs /lines:5 /node:N",
    "group logs X --since 2026-01-01": "group X /logs /since:2026-01-01",
    "log show --since 2min --node N": "log /span:2 /node:N",
    "log export d": "log /generate /copy:d",
    "notification test": "/testnotification",
    "create NEW --address 192.0.2.1 --node N --quorum local": "NEW /create /ipaddr:192.0.2.1 /node:N /minimum",
    "create NEW --hosts a,b": "NEW /create /nodes:a,b",
    "join clj1-x --address 192.0.2.1 --port 4000": "/join:clj1-x /ipaddr:192.0.2.1 /port:4000",
    "node force-cleanup N --force": "node N /forcecleanup",
    "quorum renew-log": "/quorum /renewlog",
    "certificate rotate-keys --dry-run": "/rotatekeys /whatif",
    "session end anna": "/endsession:anna",
    "type register T --is-alive 1min": "restype T /create /isalive:60000",
    "type unregister T": "restype T /delete",
    "type check T /s.py a=1": "restype T /check:/s.py a=1",
    "outcome 0123456789": "/outcome:0123456789",
    "validate --hosts a": "validate /nodes:a",
    "validate-timing --for 1s": "validate-timing /seconds:1",
    "stress G --for 1s --force": "stress G /seconds:1 /yes",
    "deploy history G --revision 2": "deploy G /history /revision:2",
    "deploy apply /nonexistent.yaml": "deploy nonexistent.yaml /apply",
    "deploy set APP A=1 --min-healthy 1s": "deploy APP A=1 /set /minhealthy:1s",
    "deploy rollback G --to 1": "deploy G /rollback /to:1",
    "operation abandon 7 --force": "operation 7 /abandon /yes",
    "operation cancel 7": "operation 7 /cancel",
    "patch --nodes A,B --reboot never --command c": "patch /run /nodes:A,B /reboot:never /command:c",
    "patch report 7": "patch 7 /report",
    "patch wait": "patch /wait",
    "patch cancel": "patch /cancel",
    "patch continue 7 --nodes A": "patch 7 /continue /nodes:A",
    "patch show": "patch /show",
    "patch set --lock-timeout 1min": "patch /set /locktimeout:1min",
    "patch schedule Sun 02:00 --time-zone UTC": "patch Sun 02:00 /schedule /timezone:UTC",
    "postgresql reinit G N --force": "postgresql G N /reinit /yes",
    "log bundle": "log /support",
}
"""Commands that need real machines or files, each with the cluster.exe line that must do the same."""


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    runner = click.testing.CliRunner(
        env={"CLUSSVC_SOCKET": str(tmp_path / "s"), "CLUSSVC_CONFIG": str(tmp_path / "node.toml")}
    )
    with AdminServer(access, tmp_path / "s"):
        yield lambda line, **more: runner.invoke(main, shlex.split(line), catch_exceptions=False, **more)


def test_every_command_works_and_a_dry_run_changes_nothing(run, access, tmp_path):
    (tmp_path / "old.crm").write_text("primitive imported systemd:nginx")
    (tmp_path / "credential").write_text("for-the-witness")
    cursors = []
    for typed in TOUR.strip().splitlines():
        if "config set" in typed or "LAST" in typed:
            cursors.append(json.loads(run("events list -o json").stdout)["cursor"])
        line = typed.replace("FIRST", str(cursors[:1])[1:-1]).replace("LAST", str(cursors[-1:])[1:-1])
        if program.split(shlex.split(line)).command.declared.effect == "change":
            before = access.config()
            preview = run(f"{line} --dry-run")
            assert (0, before) == (preview.exit_code, access.config()), f"{line}: {preview.output}"
        result = run(line)
        assert 0 == result.exit_code, f"{line}: {result.output}"
        assert result.stdout.strip(), line
        assert "4294967295" not in result.output and "System error" not in result.output, line


@pytest.mark.parametrize("line", NEED_MORE)
def test_both_syntaxes_call_a_command_with_the_same_values(line, run, monkeypatch):
    """Compare what leaves the process, up to the first change or program."""
    sent = []

    class Stop(BaseException):
        pass

    def stop(*args, **_):
        sent.append([value for value in args if not isinstance(value, Session)])
        raise Stop

    def record(client, request, **options):
        sent.append(plain(request))
        return send(client, request, **options)

    send = ClusterClient.send
    monkeypatch.setattr(ClusterClient, "send", record)
    monkeypatch.setattr(Session, "change", stop)
    monkeypatch.setattr(common, "service_program", stop)
    monkeypatch.setattr("time.sleep", stop)
    monkeypatch.setattr("cluster_cli.commands.diagnosis.logs._logs", stop)
    if line.startswith("log "):  # An age becomes a time.
        now_ns = time.time_ns()
        monkeypatch.setattr("time.time_ns", lambda: now_ns)
    monkeypatch.setattr("cluster_cli.commands.administration.backups.passphrase_in", stop)
    monkeypatch.setattr("cluster_cli.commands.nodes.whole_cluster._start", lambda hosts: "unreachable")
    monkeypatch.setattr("cluster_cli.commands.nodes.provisioning.survey", stop)
    monkeypatch.setattr("cluster_cli.remote.survey.survey", stop)
    outcomes = []
    for typed in (line, NEED_MORE[line]):
        with contextlib.suppress(Stop):
            answer = json.loads(run(f"--output json {typed}").stdout)
            sent.append(answer["error"]["code"] if "error" in answer else answer)
        outcomes.append([*sent])
        sent.clear()

    assert outcomes[0] == outcomes[1]
    assert outcomes[0] not in (["bad-syntax"], ["bad-argument"])


def test_a_misspelt_common_property_does_not_become_a_private_one(run):
    run("group create WEB")
    run("resource create S --group WEB --type 'Generic Script' ScriptFilepath=/s.py")

    refused = run("resource set S RestartTreshold=5")

    assert refused.exit_code and "did you mean 'RestartThreshold'" in refused.output
    assert not run("resource set S RestartTreshold=5 --private").exit_code
    assert not run("resource set S RestartTreshold=6").exit_code


def test_the_dependents_of_a_resource_are_listed_in_both_syntaxes(run):
    run("group create WEB --template application user=web address=10.0.0.60/24 program=/bin/app")

    for line in ("resource dependents 'WEB IP' -o json", "res 'WEB IP' /listdependents --output json"):
        assert ["Generic Application"] == [row["type"] for row in json.loads(run(line).stdout)]


def test_an_export_does_not_replace_a_backup(run, tmp_path):
    backup = tmp_path / "b.age"
    backup.write_bytes(b"age-encryption.org/v1\n")

    assert "is a backup" in run("config export b.age").output
    assert backup.read_bytes() == b"age-encryption.org/v1\n"


def test_a_preview_of_a_shutdown_does_not_blame_the_quorum(run):
    assert "No node would be left running" in run("stop --all --dry-run").output


OF_DATABASES = (
    *(f"{verb} WEB" for verb in ("backup", "backups", "promote", "update", "slot-list")),
    *("slot-create WEB s", "slot-drop WEB s", "reinit WEB NODE1"),
    *("setup-backups WEB --repository /r", "restore WEB --latest", "upgrade WEB --to 18"),
    *("slot-sync WEB on", "adopt WEB --rollback", "follow WEB --address 192.0.2.1/24 --source host=a"),
)
"""tests/postgresql runs these commands with real databases."""
OF_REPLICAS = (
    *(f"{verb} WEB" for verb in ("status", "durability", "kept", "ca")),
    *("test-restore WEB --node NODE1", "setup-restore-tests WEB --schedule never"),
    *("configure-node WEB NODE1 --never-promoted", "rebuild WEB NODE1", "discard WEB label"),
)
OF_REPLICATED_SERVICES = (
    *(f"postgresql {line}" for line in OF_DATABASES),
    *(f"{subject} {line}" for subject in ("replica", "postgresql", "mariadb") for line in OF_REPLICAS),
    *("mariadb adopt WEB --rollback", "mariadb client WEB", "postgresql psql WEB"),
    *(f"mariadb {verb} WEB" for verb in ("backup", "backups")),
    *("mariadb setup-backups WEB --repository /r", "mariadb restore WEB --latest"),
)


@pytest.mark.parametrize("line", OF_REPLICATED_SERVICES)
def test_a_database_command_refuses_a_group_of_another_kind(line, run, access):
    run("group create WEB")
    before = access.config()

    refused = run(line)

    assert refused.exit_code and "WEB" in refused.output and "Usage" not in refused.output
    assert before.resources == access.config().resources


def test_no_command_is_left_untested():
    lines = [*TOUR.splitlines(), *NEED_MORE, *OF_REPLICATED_SERVICES, "nlb explain"]  # In the screen nlb-linux-style.
    lines += ["task list", "task show Job", "task run Job"]  # In tests/cli/next_steps/test_tasks.py.
    # In tests/cli/mirror/test_volumes.py.
    lines += [f"volume {verb}" for verb in ("list", "create", "resize", "rebuild", "kept", "discard")]
    verbs = ("backup", "backups", "restore", "test-restore")
    lines += [f"application {verb} WEB" for verb in verbs]  # In tests/cli/next_steps/test_application_backups.py.
    lines += [f"mariadb {line}" for line in OF_DATABASES]  # In test_database_verbs.py.
    tested = {program.split(shlex.split(line)).path for line in lines}

    assert [] == [path for path, _ in program.all_commands() if path not in tested]


def test_the_help_cuts_no_summary(run):
    for word in SUBJECTS:
        assert "...\n" not in run(f"{word} --help").stdout.partition("Commands:")[2], word


GUESSES = {
    "group list": "group list --all",
    "group ls": "group list --all",
    "get groups": "group list --all",
    "get group WEB": "group list WEB",
    "group status": "group list --all",
    "resource list --group WEB": "resource list --all --group WEB",
    "ps": "resource list --all",
    "node list": "node list --all",
    "node status": "node list --all",
    "network list": "network list --all",
    "fence list": "fence list --all",
    "stonith status": "fence list --all",
    "type list": "type list --all",
    "describe node NODE2": "node show NODE2",
    "inspect WEB": "group show WEB",
    "config show": "config export",
    "resource config APP": "resource get APP",
    "resource update APP Description=x --dry-run": "resource set APP Description=x --dry-run",
    "resource cleanup APP --dry-run": "group clear-failures WEB --dry-run",
    "logs -n 5 APP": "resource logs APP --lines 5",
    "logs": "log show",
    "resource config": "config export",
    "logs WEB": "group logs WEB",
    "start WEB --dry-run": "group start WEB --dry-run",
    "delete group WEB --dry-run": "group delete WEB --dry-run",
    "apply -f cluster.yaml": "config apply cluster.yaml",
    "node cordon NODE2 --dry-run": "node pause NODE2 --dry-run",
    "node standby NODE2 --dry-run": "node drain NODE2 --dry-run",
    "drain NODE2 --dry-run": "node drain NODE2 --dry-run",
}


def test_the_verbs_of_other_tools_work_in_scripts(run):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Application' CommandLine=/bin/app")
    run("config export cluster.yaml")

    for guess, meant in GUESSES.items():
        guessed, expected = run(guess), run(meant)
        assert (0, expected.stdout) == (guessed.exit_code, guessed.stdout), f"{guess}: {guessed.output}"
    assert run("group list --output json").stdout == run("group list --all -o json").stdout


@pytest.mark.parametrize("name", ["/node.yaml", "x is not a text.yaml", "cluster group A /online"])
def test_the_name_of_a_file_is_not_rewritten(run, name):
    assert f"Error: {name} cannot be read" in run(f"config apply '{name}'").stderr


def test_a_secret_is_read_from_standard_input_and_never_shown(run):
    created = run(
        "fence create IPMI --node NODE3 --agent fence_ipmilan ip=10.0.9.3 --secret-file password=-", input="hunter2\n"
    )
    mistaken = run("fence set IPMI password=two hunter2")

    assert (0, 2) == (created.exit_code, mistaken.exit_code)
    assert "***\n" == run("fence get IPMI password").stdout
    assert "hunter2" not in created.output + mistaken.output


def test_a_request_that_the_answering_node_lacks_is_not_supported(run, monkeypatch):
    monkeypatch.setattr("clussvc.admin.client.ClusterClient.send", lambda client, *_, **__: client.unknown_method)

    result = run("fence agents -o json")

    assert result.exit_code == 1
    assert "not-supported" in result.output


def test_a_short_duration_needs_a_unit_and_events_show_it(run):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Application' CommandLine=/bin/app")
    refused = run("resource set APP RestartPeriod=15")
    assert (2, "Error: RestartPeriod: 15 needs a unit; write 15s or 15ms.\n") == (refused.exit_code, refused.stderr)
    assert "write 15s." in run("resource set APP RestartPeriod=15ms").stderr
    assert "RestartPeriod from 15min to 15ms" in run("events list").stdout


def test_the_built_in_group_is_listed_once_it_has_a_resource(run):
    assert "Cluster Group" not in run("group list --all").stdout
    assert "Cluster Group" in run("group list 'Cl*'").stdout
    run("resource create APP --group 'Cluster Group' --type 'Generic Application' CommandLine=/bin/app")
    assert "Cluster Group" in run("group list --all").stdout


def test_explain_recommends_linux_style_commands(run, access):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Application' CommandLine=/bin/app")
    access.failing.add("APP")
    run("group start WEB --no-wait")
    assert "cluster group start WEB" in run("explain WEB").stdout
    assert "cluster group WEB /" not in run("group explain WEB").stdout


def test_a_group_is_deleted_with_its_resources_but_a_running_one_needs_force(run, access):
    run("group create WEB --template application user=web address=10.0.0.60/24 program=/bin/app")
    run("group start WEB")
    before = access.config()
    assert "group WEB (running)" in run("group delete WEB --dry-run").stdout
    assert (7, before) == (run("group delete WEB").exit_code, access.config())

    assert "Deleted group 'WEB' with its resources: WEB Program, WEB IP." in run("group delete web --force").stdout

    assert not access.config().resources
    assert 0 == run("config undo last").exit_code
    run("group stop WEB")
    assert 0 == run("group delete WEB").exit_code
    assert access.config().group_named("WEB") is None


def test_a_parallel_group_is_deleted_after_its_instances(run, access):
    run("group create SQL --template postgresql-ha address=10.0.0.60/24")
    run("group start --all")
    assert "each node has its own instance of SQL Replicas" in run("node drain NODE1 --dry-run").stdout
    assert "also delete group 'SQL Replicas'" in run("group delete SQL --force").stderr
    assert "once its instances have stopped" in run("group delete 'SQL Replicas' --dry-run").stderr

    assert 0 == run("group delete 'SQL Replicas' --force").exit_code

    assert not [each for each in access.config().groups.values() if each.name.startswith("SQL Replicas")]


def test_followed_events_look_like_listed_ones(run, monkeypatch):
    run("group create WEB FailbackDelay=1min")
    listed = run("events list").stdout
    monkeypatch.setattr("clussvc.admin.client.ClusterClient.follow", lambda *_, **__: map(sys.exit, [0]))

    assert listed == run("events list --follow").stdout
    assert listed.split()[:5] == ["EVENT", "TIME", "(UTC)", "ID", "LEVEL"]
    assert "to 1min" in listed


def test_set_confirms_the_new_values_but_no_secret(run):
    run("group create WEB")
    assert "Changed group 'WEB': FailoverThreshold is now 5.\n" == run("group set WEB failoverthreshold=5").stdout
    confirmed = run("group set WEB --private Password=hunter22").stdout
    assert "Password is now" in confirmed and "hunter22" not in confirmed


@pytest.fixture
def set_replica(run):
    run("group create SQL --template postgresql-ha address=192.0.2.50/24")

    def set_replica(assignment):
        result = run(f"resource set 'SQL Replica' {assignment}")
        assert result.exit_code == 0, result.output
        return result.output

    return set_replica


def test_a_new_archive_command_in_settings_is_accepted_with_the_safer_way(set_replica):
    assert "setup-backups" not in set_replica("Settings=work_mem=8MB")
    assert "setup-backups SQL --command" in set_replica("Settings=Archive_Command=/bin/archive")
    assert "setup-backups" not in set_replica("Settings=Archive_Command=/bin/archive,work_mem=8MB")


def test_a_delay_names_the_wal_that_is_kept_for_it(set_replica):
    assert "KeepMB (1024) must hold" in set_replica("Delays=NODE3=3600")
    assert "KeepMB" not in set_replica("Delays=")
