"""Role-based access control, in the handlers and through both listeners."""

from __future__ import annotations

import os
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

import pytest

from clussvc import api
from clussvc.admin.checks import deploy_tokens
from clussvc.admin.client import ClusterClient, CommandRefused, connect
from clussvc.admin.handlers.registry import make_handlers
from clussvc.admin.roles import Caller, Role, caller_by_certificate, caller_by_uid, find_role, operators_gid
from clussvc.admin.server import AdminServer
from clussvc.consensus.transport.authority import Authority
from clussvc.model.errors import ClusterError
from clussvc.model.security.api_tokens import hash_of
from clussvc.resources.manifests import PACKAGES
from clussvc.service.features import HANDLERS
from tests.adapters.admin.conftest import AdminFixture
from tests.cli.fake_access import FakeAccess

OBJECT_NAMES = tuple(dict.fromkeys(declared.object for declared in PACKAGES.declarations()))

Remote = Callable[[Path], ClusterClient]


def exposed() -> list[tuple[str, str]]:
    """Return all methods that Pyro5 exposes to clients."""
    return [
        (name, method)
        for name in OBJECT_NAMES
        for method in dir(HANDLERS[name])
        if getattr(getattr(HANDLERS[name], method), "_pyroExposed", False)
    ]


def test_every_exposed_method_declares_a_role() -> None:
    """A method without a role would be open to everyone."""
    assert len(exposed()) > 50
    assert set(exposed()) == {(each.object, each.method) for each in PACKAGES.declarations()}


def test_client_and_server_agree_on_the_object_names() -> None:
    assert set(OBJECT_NAMES) >= set(make_handlers(FakeAccess(), Caller(who="ann", role=None)))


@pytest.mark.parametrize(("name", "method"), exposed())
def test_a_caller_without_a_role_gets_nothing(name: str, method: str) -> None:
    handler = HANDLERS[name](FakeAccess(), Caller(who="mallory", role=None), HANDLERS)

    answer = getattr(handler, method)("some-request-id", "x")

    assert "access-denied" == answer["report"]["code"]
    assert "mallory" in answer["report"]["message"]


@pytest.mark.parametrize(("name", "method"), exposed())
def test_each_method_is_refused_to_the_next_lower_role(name: str, method: str) -> None:
    needed: Role = api.find(name, method).role
    if needed is Role.READ_ONLY:
        return
    handler = HANDLERS[name](FakeAccess(), Caller(who="olga", role=Role(needed - 1)), HANDLERS)

    answer = getattr(handler, method)("some-request-id", "x")

    assert "access-denied" == answer["report"]["code"]
    assert needed.word in answer["report"]["message"]


OF_DEPLOY_TOKENS = {
    *(("Deployment", method) for method in ("apply", "set_properties", "roll_back")),
    ("Resource", "logs"),
    ("Operation", "cancel"),
}
"""tests/operations/deployment/test_tokens.py shows that each is limited to the token's groups."""


def test_a_deploy_token_has_only_its_five_requests_and_the_listed_queries() -> None:
    access = FakeAccess()
    console = Caller(who="root", role=Role.ADMINISTRATOR, local=True)
    handlers = {name: HANDLERS[name](access, console, HANDLERS) for name in OBJECT_NAMES}
    secret = handlers["Token"].create("ci", "deploy", groups=["Cluster Group"])["ok"]["token"]
    behalf = {"token": hash_of(secret), "address": "127.0.0.1"}
    admitted = set()

    for name, method in exposed():
        answer = getattr(handlers[name], method)("some-request-id", no_such_argument=1, behalf=behalf)
        assert answer["report"]["code"] in ("access-denied", "bad-argument")
        if answer["report"]["code"] == "bad-argument":
            admitted.add((name, method))

    queries = {(name, method) for name, methods in deploy_tokens.QUERIES.items() for method in methods}
    assert admitted == queries | OF_DEPLOY_TOKENS


def test_operators_move_and_pause_but_do_not_configure() -> None:
    of_operators = {each for each in exposed() if api.find(*each).role is Role.OPERATOR}

    assert of_operators == {
        ("Node", "clear_failures"),
        (
            "Configuration",
            "adopt",
        ),  # Its steps have the role of its author, so only an administrator sets AdoptRunning.
        ("Cluster", "change_many"),  # Each change in the batch also needs its own role.
        ("Node", "pause"),
        ("Node", "drain"),
        ("Node", "drain_avoiding"),
        ("Insight", "log"),
        ("Insight", "adoption"),
        ("Upkeep", "hold"),
        ("Node", "resume"),
        ("Group", "move"),
        ("Group", "rebalance"),
        ("Group", "online"),
        ("Group", "offline"),
        ("Group", "restart"),
        ("Group", "rolling_restart"),
        ("Resource", "rolling_restart"),
        *(("Deployment", method) for method in ("take_out", "put_back", "release")),  # Only within a rolling restart.
        ("Deployment", "check"),  # A rolling restart needs it.
        ("Patch", "run"),  # With the stored settings.
        *(("Patch", method) for method in ("hand_over", "stop_rest", "bring_back", "job")),  # Only within a run.
        ("Operation", "cancel"),  # It also needs the role of the operation.
        ("Group", "clear_failures"),
        ("Resource", "online"),
        ("Resource", "offline"),
        ("Resource", "restart"),
        ("Resource", "reload"),
        ("Resource", "logs"),
        ("Task", "run"),
        ("Application", "backups"),  # It reads the repository on a node.
        ("Fence", "test"),
        ("Nlb", "control"),
    }


def test_root_and_the_service_user_are_administrators_and_others_have_no_role() -> None:
    assert caller_by_uid(0, 0).role is Role.ADMINISTRATOR
    assert caller_by_uid(os.geteuid(), os.getegid()).role is Role.ADMINISTRATOR
    if operators_gid() is None:
        assert caller_by_uid(4_000_000, 4_000_000).role is None
        assert "uid 4000000" == caller_by_uid(4_000_000, 4_000_000).who


@pytest.mark.parametrize(
    ("uri", "role"),
    [
        ("clussvc://c1/admin/read-only/ann", Role.READ_ONLY),
        ("clussvc://c1/admin/operator/ann", Role.OPERATOR),
        ("clussvc://c1/admin/administrator/ann%20lee", Role.ADMINISTRATOR),
        ("clussvc://c1/admin/emperor/ann", None),
        ("clussvc://c2/admin/administrator/ann", None),
        ("clussvc://c1/node/2", None),
        ("clussvc://c1/admin/administrator/ann/more", None),
        ("https://c1/admin/administrator/ann", None),
    ],
)
def test_only_an_admin_uri_of_this_cluster_gives_a_role(uri: str, role: Role | None) -> None:
    caller = caller_by_certificate({"subjectAltName": (("URI", uri),)}, "c1")

    assert role == caller.role
    if role is Role.ADMINISTRATOR:
        assert "ann lee" == caller.who


def test_a_missing_certificate_or_name_gives_no_role() -> None:
    assert caller_by_certificate({}, "c1").role is None
    assert caller_by_certificate(None, "c1").role is None
    assert find_role("READ-ONLY") is Role.READ_ONLY


def test_a_remote_administrator_can_make_changes(place: AdminFixture, remote: Remote) -> None:
    client = remote(place.administrator("administrator"))

    client.change("Group", "create", "SQL")

    assert place.access.config().group_named("SQL") is not None


def test_the_event_history_records_the_author(place: AdminFixture, local: ClusterClient, remote: Remote) -> None:
    """A remote author is recorded by certificate and address, a local one by account and node."""
    remote(place.administrator("administrator")).change("Group", "create", "FAR", reason=" CHG-17\n(urgent) ")
    local.change("Group", "create", "NEAR")

    events = local.call("EventStream", "newest", 2, only={"kind": "group.created"})["events"]
    assert [(each["who"], each["place"], each["reason"]) for each in events] == [
        ("ann", "127.0.0.1", "CHG-17 (urgent)"),
        (caller_by_uid(os.getuid(), os.getgid()).who, "NODE1", ""),
    ]
    with pytest.raises(CommandRefused, match="at most 500"):
        local.change("Group", "create", "X", reason="x" * 501)


def test_a_remote_read_only_user_cannot_make_changes(place: AdminFixture, remote: Remote) -> None:
    """Queries work. The refusal names the required role, and nothing is proposed."""
    client = remote(place.administrator("read-only"))
    before = len(place.access.executed)

    assert 3 == len(client.call("Node", "status"))
    with pytest.raises(CommandRefused, match="operator") as refused:
        client.change("Group", "online", "Cluster Group")

    assert "access-denied" == refused.value.report.code
    assert 5 == refused.value.report.status
    assert before == len(place.access.executed)


def test_a_node_certificate_gives_no_access(place: AdminFixture, remote: Remote) -> None:
    """A stolen node key must not be an administrator's key."""
    client = remote(place.node())
    with pytest.raises(CommandRefused, match="node/2") as refused:
        client.call("Cluster", "status")
    assert "access-denied" == refused.value.report.code


def test_a_certificate_of_another_authority_is_refused(place: AdminFixture, remote: Remote) -> None:
    """It is refused even if it names the same cluster."""
    stranger = Authority.create(cluster_id=place.access.config().cluster, cluster_name="DEMO")

    with pytest.raises(ClusterError, match="certificate"):
        remote(place.administrator("administrator", stranger)).call("Cluster", "status")


def test_the_client_rejects_a_server_of_another_authority(place: AdminFixture, remote: Remote) -> None:
    directory = place.administrator("administrator")
    stranger = Authority.create(cluster_id="other", cluster_name="OTHER")
    (directory / "ca.pem").write_bytes(stranger.pair.certificate)

    with pytest.raises(ClusterError, match="could not be verified"):
        remote(directory)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_another_user_is_refused_on_the_socket() -> None:
    """The socket's file mode keeps other users out. If it were open, the peer credentials would."""
    program = (
        "import os, sys, Pyro5.client, clussvc.admin.roles\n"
        "from clussvc.admin.client import connect\n"
        "os.setgroups([]); os.setgid(65534); os.setuid(65534)\n"
        "try:\n"
        "    print(connect(socket_path=sys.argv[1]).call('Cluster', 'status'))\n"
        "except Exception as problem:\n"
        "    print(type(problem).__name__, problem)\n"
    )

    def as_nobody(path: Path) -> str:
        command = [sys.executable, "-c", program, str(path)]
        return subprocess.run(command, check=True, capture_output=True, text=True, timeout=60).stdout

    with tempfile.TemporaryDirectory() as directory:
        Path(directory).chmod(0o755)
        path = Path(directory) / "admin.sock"
        with AdminServer(FakeAccess(), path):
            assert as_nobody(path).startswith("ClusterError Permission denied for")
            path.chmod(0o666)
            output = as_nobody(path)

    assert output.startswith("CommandRefused"), output
    assert "is not permitted to do this" in output


def test_a_second_server_does_not_take_over_a_live_socket(place: AdminFixture) -> None:
    with pytest.raises(ClusterError, match="already answers"):
        AdminServer(place.access, place.socket).start()

    with connect(socket_path=place.socket) as client:
        assert "DEMO" == client.call("Cluster", "status")["name"]
