"""A newcomer's first guess works or leads to the right command, and the help fits one screen."""

import re
import shlex

import pytest

from cluster_cli.commands import SUBJECTS, details
from cluster_cli.commands.catalogue import all_commands
from cluster_cli.verbs import help_page, program, vocabulary
from tests.cli.syntax.test_linux_style import access, run

__all__ = ["access", "run"]

WINDOWS_WORDING = re.compile(r"System error|0x0000|[ ']/(\?|[a-z]+\b(?![/.-]))|admincert")

WORKING = """
history -> events list
cluster status -> status
cluster node list -> node list
events -n 2 -> events list -n 2
availability WEB --since 2026-01-01 --until 2026-01-02 -> availability show WEB --since 2026-01-01 --until 2026-01-02
template -> template list
template application -> template show application
quorum -> quorum show
group WEB -o json -> group show WEB -o json
reload APP --dry-run -> resource reload APP --dry-run
postgresql -> postgresql --help
deploy -> deploy --help
group WEB --help -> group --help
help --all -> --help --all
"""

LEADING = """
get pods -> resource list
get services -> group list
get -> group list
describe APP -> resource show APP
describe pod APP -> resource show APP
describe NODE1 -> node show NODE1
top -> monitor
top nodes -> monitor
exec APP -- ls -> resource run APP COMMAND
scale WEB --replicas 3 -> template show farm
rollout status WEB -> status WEB
rollout undo WEB -> deploy rollback WEB
rollout restart WEB -> group restart WEB
rollout history WEB -> deploy history WEB
edit WEB -> config export
label node NODE1 a=b -> node set-attribute NODE1 NAME=VALUE
taint NODE1 -> node pause NODE1
cluster-info -> status
create service X -> group create X
set -> resource set RESOURCE
set --help -> group set GROUP
set APP Port=1 -> resource set APP ...
start APP -> resource start APP
restart APP -> resource restart APP
restart APP --dry-run -> resource restart APP --dry-run
status APP -> resource show APP
status NODE1 -> node show NODE1
status --watch -> monitor
enable WEB -> group start WEB
disable WEB -> group stop WEB
mask APP -> resource disable APP
is-failed WEB -> status WEB
cat WEB -> config export
list -> group list
ls -> group list
list-dependencies WEB -> group dependencies WEB
list-timers -> task list
daemon-reload -> config apply FILE
kill APP -> resource stop APP
reboot NODE1 -> node drain NODE1
poweroff -> stop --all
shutdown -> stop --all
journal WEB -> group logs WEB
tail WEB -> group logs WEB
log WEB -> logs WEB
node logs NODE1 -> log show NODE1
info -> status
stats -> monitor
down WEB -> group stop WEB
service ls -> group list
service logs WEB -> group logs WEB
container ls -> resource list
swarm init -> create NAME --hosts HOST,...
join-token -> node add NAME
leave NODE3 -> node evict NODE3
pause NODE1 -> node pause NODE1
resume NODE1 -> node resume NODE1
patch resume -> patch continue
login -> console
cluster setup DEMO -> create NAME --hosts HOST,...
resource ban APP NODE1 -> resource remove-owner APP NODE1
resource clear APP -> resource clear-failures APP
resource move WEB NODE2 -> group move WEB NODE2
resource unmanage APP -> maintenance on
constraint location WEB prefers NODE1 -> group set-owners WEB NODE1
stonith fence NODE1 -> node fence NODE1
stonith confirm NODE1 -> node confirm-down NODE1
fence NODE1 -> node fence NODE1
node maintenance NODE1 -> maintenance on --node NODE
maintenance enable -> maintenance on
maintenance status -> status
quorum device add -> quorum set-witness LOCATION
alert test -> notification test
switchover -> group move GROUP
switchover WEB --candidate NODE2 -> group move WEB NODE
switchover WEB candidate=NODE2 -> group move WEB NODE
switchover WEB NODE2 --dry-run -> group move WEB NODE2 --dry-run
postgresql switchover SQL --candidate NODE3 -> group move SQL NODE
farm create SHOP -> group create SHOP --template farm
create farm SHOP -> template show farm
logs NODE1 -> log show --node NODE1
node add 192.0.2.12 -> node add NAME --address 192.0.2.12
config export web -> group get web
failover WEB to NODE2 -> group move WEB NODE2
group failover -> group move GROUP
group failover WEB -> group move WEB
reinit SQL NODE2 -> postgresql rebuild SQL NODE2
topology -> node list
show-config -> config export
edit-config -> config apply FILE
query SQL -> mariadb client SQL
remove NODE3 -> node evict NODE3
add NODE4 -> node add NODE4
backup -> config backup FILE
backup SQL -> postgresql backup SQL
restore SQL -> mariadb restore SQL
postgres status SQL -> postgresql status SQL
mysql backup SQL -> mariadb backup SQL
postgresql SQL -> postgresql status SQL
postgresql switchover SQL -> group move SQL
postgresql restart SQL -> group restart SQL
uptime -> availability show
events WEB -> events list --object WEB
import --help -> config import-from FILE
update -> patch run
patch nodes -> patch run
node NODE1 drain -> node drain NODE1
node reboot NODE1 -> node drain NODE1
WEB start -> group start WEB
WEB status -> status WEB
group WEB move NODE2 -> group move WEB NODE2
group Cluster Group -> group show 'Cluster Group'
dashboard -> console
doctor -> validate
why WEB -> explain WEB
statsu -> status
Status -> status
maint on -> maintenance on
swichover WEB -> group move WEB
"""


def pairs(table):
    return [tuple(line.split(" -> ")) for line in table.strip().splitlines()]


@pytest.fixture
def web(run):
    run("group create WEB")
    run("resource create APP --group WEB --type 'Generic Application' CommandLine=/bin/app")
    return run


def test_guesses_that_work(web):
    for typed, meant in pairs(WORKING):
        result, expected = web(typed), web(meant)
        assert (expected.exit_code, expected.output) == (result.exit_code, result.output), typed


def test_other_guesses_lead_to_the_command_and_change_nothing(web, access):
    before = access.config()
    wrong = []
    for typed, meant in pairs(LEADING):
        result = web(typed)
        is_one_line = result.output.count("\n") == 1 and not WINDOWS_WORDING.search(result.output)
        if not (result.exit_code and is_one_line and f"'cluster {meant}'" in result.stderr):
            wrong.append((typed, result.output))

    assert [] == wrong
    assert before == access.config()


@pytest.mark.parametrize("command", ["logs WEB", "log show", "events"])
def test_an_option_of_another_program_leads_to_its_synonym(run, command):
    assert "Did you mean '--search'?" in run(f"{command} --grep version").stderr


def test_a_synonym_that_the_command_lacks_is_not_suggested(run):
    assert "--search" not in run("group list --grep WEB").stderr


def test_an_export_to_the_name_of_a_group_needs_a_path(web, tmp_path):
    assert "./WEB" in web("config export WEB").stderr
    assert not (tmp_path / "WEB").exists()

    assert 0 == web("config export ./WEB").exit_code
    assert (tmp_path / "WEB").exists()


def test_every_verb_alone_leads_to_a_command_with_that_verb(run):
    verbs = {command.path[1] for command in all_commands() if command.path[1:]}
    unknown = sorted(verb for verb in verbs if not program.split([verb, "NAME"]).path)

    assert len(unknown) > 50
    assert [] == [verb for verb in unknown if "did you mean" not in run(f"{verb} NAME").stderr]


def test_the_vocabulary_names_only_commands_that_exist():
    verbs = {command.path[-1] for command in all_commands()}
    entries = (*vocabulary.TASKS, *vocabulary.WITHOUT_VERB.values(), *details.OF_COMMANDS)
    lines = [text.format("NAME") for alternatives in entries for text in alternatives.split("|")]

    assert set(vocabulary.NOUNS) <= set(SUBJECTS)
    assert set(vocabulary.VERBS) <= verbs
    assert [] == [text for text in lines if not program.split(text.split()).is_complete]


@pytest.mark.parametrize(
    ("line", "exit_code"),
    [
        ("group NOTHING", 149),
        ("res NOTHING", 143),
        ("validate NOTHING", 149),
        ("events --limit 0", 87),
        ("group WEB --online --offline", 87),
        ("group WEB -moveto:NODE9", 178),
        ("PROD group", 217),
        ("PROD", 217),
        ("group --socket missing", 217),
        ("switchover", 2),
        ("frobnicate WEB", 2),
        ("group WEB --bogus", 2),
        ("--bogus", 2),
    ],
)
def test_only_a_slash_option_brings_windows_wording(web, line, exit_code):
    result = web(line)

    assert exit_code == result.exit_code
    assert result.stderr.startswith("Error: ") and not WINDOWS_WORDING.search(result.stderr)


def test_a_slash_option_keeps_windows_wording(run):
    assert run("group NOTHING /status").stderr.startswith("System error 5013 has occurred")


@pytest.mark.parametrize(
    "line", ["set APP Password=hunter2", "pasword hunter2 --x", "jion hunter2", "res APP x=hunter2"]
)
def test_a_suggestion_does_not_repeat_what_may_be_a_secret(web, line):
    assert "hunter2" not in web(line).output


@pytest.mark.parametrize("line", ["", "--help", "-h", "help"])
def test_the_help_fits_one_screen_and_begins_with_the_everyday_commands(run, line):
    lines = run(line).stdout.splitlines()

    assert len(lines) < 24 and max(map(len, lines)) <= 80
    everyday = [line.split()[0] for line in lines[3:11]]
    assert ["status", "logs", "events", "explain", "deploy", "group", "resource", "node"] == everyday


def test_the_full_help_has_every_subject(run):
    lines = run("--help --all").stdout.splitlines()

    assert {*SUBJECTS, "logs"} == {line.split()[0] for line in lines if re.match(r"  \S", line)}


def test_the_commands_that_the_help_names_exist():
    texts = (*details.OF_COMMANDS.values(), *(subject.details for subject in SUBJECTS.values()))
    named = [*help_page.TASKS.values(), *(line for text in texts for line in re.findall("'(cluster [^']*)'", text))]

    for text in named:
        line = program.split(shlex.split(text)[1:])
        assert line.is_complete or (line.path and line.rest in ((), ("--help",))), text


def test_the_example_in_the_help_of_deploy_creates_an_application_with_its_database(run, access, tmp_path):
    example = re.search(r"^    groups:\n(?:      .*\n)+", run("deploy --help").stdout, re.MULTILINE)
    (tmp_path / "shop.yaml").write_text(example[0])

    result = run("config apply shop.yaml")

    assert 0 == result.exit_code, result.output
    types = {resource.type for resource in access.config().resources.values()}
    assert {"Generic Application", "PostgreSQL Database", "PostgreSQL Leader"} <= types
