"""Mistakes in properties are refused when they are typed, and validation reports those that are stored."""

import pytest

from clussvc.admin.server import AdminServer
from clussvc.model.records import Author
from clussvc.state.updates import SetClusterProperties
from cluster_cli.lab.cluster import run_cli
from tests.cli.fake_access import FakeAccess

APP = ("res", "A", "/create", "/group:Cluster Group", "/type:Generic Application")


@pytest.fixture
def access():
    return FakeAccess()


@pytest.fixture
def run(access, tmp_path):
    with AdminServer(access, str(tmp_path / "admin.sock")):
        yield lambda *words: run_cli(tmp_path / "admin.sock", words)


REFUSED = [
    (("/priv", "NotifyEvents=eror"), "the nearest is 'error'"),
    (("/priv", "NotifyEvents=error,group.move"), "the nearest is 'group.moved'"),
    (("/priv", "NotifyEvents=node"), "the nearest is 'node.*'"),
    (("/priv", "NotifyEvents=critical"), "matches no event"),
    (("/priv", "NotifyEvent=error"), "use NotifyEvents"),
    (("/priv", "NotifyMial=ops@example.com"), "use NotifyMail"),
    (("/priv", "NotifyMail=ops@"), "not a mail address"),
    (("/priv", "NotifyMailServer=smtp://relay"), "HOST:PORT"),
    (("/priv", "NotifyWebhook=hooks.example.test"), "starts with http://"),
    (("/priv", "NotifyProgram=cat >> /tmp/x"), "no shell is run"),
    (("/priv", "MetricsPort=abc"), "not a number"),
    (("/priv", "metricsport=70000"), "not a number"),
    (("/priv", "MetricsPort=7400"), "used by the cluster service"),
    (("/priv", "MetricsPort=9000", "ConsolePort=9000"), "used by"),
    (("/priv", "ConsolePasswords=maybe"), "not one of 0, 1"),
    (("/priv", "ConsoleCertificate=cert.pem"), "absolute path"),
    (("/priv", "EventLog=journal"), "not one of"),
    (("/priv", "FencingRequired=1"), "common property FencingRequired"),
    (("node", "NODE1", "/priv", "Stie=North"), "use Site"),
    (("node", "NODE1", "/priv", "MetricsPort=9345"), "setting of the cluster"),
    (("network", "Cluster Network 1", "/priv", "PingTarget=10.0.0.9"), "use PingTargets"),
    (("group", "Cluster Group", "/priv", "FailoverThreshold=3"), "common property FailoverThreshold"),
    ((*APP, "/priv", "CommandLine=server --name 'x"), "cannot be split"),
    ((*APP, "/priv", "CommandLine=server >/var/log/x 2>&1"), "no shell is run"),
    ((*APP, "/priv", "CommandLine=PORT=80 server"), "no shell is run"),
    ((*APP[:-1], "/type:Scheduled Task", "/priv", "CommandLine=dump | gzip"), "no shell is run"),
    ((*APP[:-1], "/type:Generic Service", "/priv", "ServiceName=x", "StartupParameters=it's"), "cannot be split"),
]


def test_mistakes_are_refused_and_change_nothing(run, access):
    before = access.config()
    for words, reason in REFUSED:
        done = run(*words)
        assert (done.returncode, reason in done.stderr) == (87, True), (words, done.stderr)
    assert access.config() is before


def test_correct_values_and_custom_properties_are_accepted_silently(run):
    for words in (
        (
            "/priv",
            "NotifyEvents=error,node.*,1641",
            "NotifyMail=Ops <ops@example.com>; a@localhost",
            "EventLog=none",
        ),
        ("/priv", "NotifyWebhook=https://u:p@[::1]:8443/a?b=c", "NotifyMailServer=relay:587", "MetricsPort=0"),
        ("/priv", "CostCentre=17", "Owner=ops", "NotifyMail="),
        ("node", "NODE1", "/priv", "Site=North", "Size=large", "Rack=7"),
        (*APP, "/priv", r"CommandLine=sh -c 'a | b > c' '>' \; --x=a\|b"),
    ):
        done = run(*words)
        assert (done.returncode, done.stderr) == (0, ""), words


def test_doubtful_values_get_a_note(run):
    for words, note in (
        (("/priv", "NotifySms=123"), "does not read it"),
        ((*APP, "/prop", "PendingTimeout=60"), "write 60s"),
        (("group", "Cluster Group", "/prop", "FailbackWindowStart=22"), "until FailbackWindowEnd is set"),
    ):
        done = run(*words)
        assert (done.returncode, note in done.stderr) == (0, True), (words, done.stderr)


def test_a_file_is_checked_too(run, tmp_path):
    (tmp_path / "c.yaml").write_text("cluster:\n  Parameters:\n    NotifyEvents: eror\n")
    assert "matches no event" in run(f"/apply:{tmp_path}/c.yaml", "/yes").stderr


def test_validate_names_stored_mistakes_and_they_can_be_removed(run, access):
    access.execute(SetClusterProperties(private={"NotifyMial": "a@b", "ConsolePasswords": "maybe"}))
    done = run("validate")
    assert done.returncode
    assert "NotifyMial" in done.stdout and "ConsolePasswords" in done.stdout
    assert run("/priv", "Other=1").returncode == 0
    assert run("/priv:NotifyMial,ConsolePasswords", "/usedefault").returncode == 0
    assert "NotifyMial" not in run("validate").stdout


def test_a_restore_accepts_a_stored_mistake(run, access):
    access.execute(SetClusterProperties(private={"ConsolePasswords": "maybe"}), author=Author(who="an older release"))
    cursor = access.history(after=0, limit=1_000)[-1].cursor
    assert run("/priv", "ConsolePasswords=0").returncode == 0
    done = run(f"/restore:{cursor}", "/yes")
    assert (done.returncode, "restored anyway" in done.stderr) == (0, True)
    assert access.config().setting("ConsolePasswords") == "maybe"


@pytest.mark.parametrize(
    ("type_name", "name", "text", "items", "noted"),
    [
        ("Container", "Environment", "A=x,NO_PROXY=a, b,C=1", ("A=x", "NO_PROXY=a, b", "C=1"), True),
        ("Container", "Environment", "A=x,JAVA=-Da=1,b=2", ("A=x", "JAVA=-Da=1", "b=2"), True),
        ("Container", "Environment", '"A=x","JAVA=-Da=1,b=2"', ("A=x", "JAVA=-Da=1,b=2"), False),
        ("Container", "Environment", "A=x,B=y", ("A=x", "B=y"), False),
        ("PostgreSQL Copy", "Settings", "search_path=a,b,work_mem=8MB", ("search_path=a,b", "work_mem=8MB"), True),
        ("PostgreSQL Copy", "Access", "local a,b c peer,local d e peer", ("local a,b c peer", "local d e peer"), False),
        (
            "DHCP Service",
            "Scopes",
            "10.0.0.0/24 10.0.0.9-10.0.0.99 domain-name-servers=10.0.0.2,10.0.0.3,10.1.0.0/24 10.1.0.9-10.1.0.99",
            ("10.0.0.0/24 10.0.0.9-10.0.0.99 domain-name-servers=10.0.0.2,10.0.0.3", "10.1.0.0/24 10.1.0.9-10.1.0.99"),
            False,
        ),
    ],
)
def test_commas_inside_the_items_of_a_list(run, access, type_name, name, text, items, noted):
    done = run(*APP[:-1], f"/type:{type_name}", "/priv", f"{name}={text}")
    assert done.returncode == 0, done.stderr
    assert access.config().resource_named("A").private[name] == items
    assert ("was read as a list" in done.stderr) == noted
