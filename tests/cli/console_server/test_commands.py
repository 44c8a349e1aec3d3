"""What pages can make the console do: its commands, their equivalents, and its limits. No browser is needed."""

import ast
import base64
import contextlib
import gzip
import io
import os
import shlex
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

import pytest

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.admin.console_sessions import LINK
from clussvc.admin.handlers.base import Handler
from clussvc.admin.roles import Caller, Role
from clussvc.admin.server import AdminServer
from clussvc.api.requests import QueryType
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands import declaration, kinds
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import CommandFailed
from clussvc.resources.manifests import PACKAGES
from cluster_cli import routing
from cluster_cli.commands.catalogue import all_commands, commands_of
from cluster_cli.console import confinement
from cluster_cli.console.api import answer, call_service
from cluster_cli.console.calls import Call, key_of
from cluster_cli.verbs import program
from tests.cli.fake_access import FakeAccess
from tests.test_layers import MODULES

pytestmark = pytest.mark.suite("exhaustive")

REFUSALS = (CommandFailed, CommandRefused, ClusterError)


def call(words, **values):
    return {"command": words, "values": {key.rstrip("_").replace("_", "-"): value for key, value in values.items()}}


class Page:
    """Sends requests as a page does."""

    def __init__(self, access, socket_path):
        self.access, self.socket = access, socket_path
        self.sign_in(Role.ADMINISTRATOR)

    def sign_in(self, role):
        sessions = self.access.console_sessions()
        link = sessions.begin(Caller(who="ann", role=role), LINK)
        self.session = call_service(self.socket, "sign_in", "127.0.0.1", link=link.id)["session"]

    def send(self, request):
        return answer(self.socket, self.session, "127.0.0.1", request)

    def run(self, *commands, **options):
        reply = self.send({"commands": [*commands], **options})
        while "following" in reply:
            time.sleep(0.01)
            reply = self.send({"result": reply["following"]})
        return reply

    def refusal(self, *commands, **options):
        with pytest.raises(REFUSALS) as refused:
            self.run(*commands, **options)
        return refused.value.report


@pytest.fixture
def page():
    with tempfile.TemporaryDirectory(prefix="console-") as name:
        access, address = FakeAccess(), Path(name) / "admin.sock"
        with AdminServer(access, address):
            page = Page(access, str(address))
            settings = ["program=a", "user=web", "address=10.0.0.50/24"]
            page.run(call("group create", group="APP", template="application", settings=settings))
            page.run(call("group start", group="APP"))
            yield page
            assert [path.name for path in Path(name).glob("transfer-*")] == []


def usual_value(parameter):
    if parameter.kind is None:
        return True
    if isinstance(parameter.kind, kinds.LocalFile):
        return {"name": "file", "text": "text"}
    if isinstance(parameter.kind, kinds.Number | kinds.Amount):
        return str(max(parameter.kind._minimum, 1))
    names = {"group": "APP", "resource": "APP Program", "node": "NODE2", "name=value": "Description=x"}
    return parameter.kind.choices[0] if parameter.kind.choices else names.get(parameter.kind.name, "x")


def usual_call(command, /, **others):
    values = {key_of(parameter): usual_value(parameter) for parameter in command.parameters if parameter.required}
    return {"command": " ".join(command.path), "values": values | others}


@pytest.fixture(scope="session")
def file_events():
    """Return a dict whose entry for a thread collects the arguments of the events that the console has let through."""
    by_thread = {}

    def record(event, arguments):
        if by_thread and event.startswith(("open", "os.", "socket.connect")):
            is_command = threading.current_thread().name == "command"  # It runs on behalf of the test's thread.
            for thread, events in [*by_thread.items()]:
                if is_command or thread == threading.get_ident():
                    events.append(repr(arguments))

    with confinement.confined("", None):  # Hooks run in the order of their installation.
        pass
    sys.addaudithook(record)
    return by_thread


@pytest.fixture
def machine(monkeypatch, tmp_path, file_events):
    """Yield a file, and afterwards check that neither it, standard input nor a program was used."""
    file, programs, stdin = tmp_path / "private.yaml", [], io.TextIOWrapper(io.BytesIO(b"the service's orders"))
    file.write_text("Groups: {}")

    def start(*arguments, **_):
        programs.append(arguments[0])
        raise PermissionError

    monkeypatch.setattr(subprocess, "_fork_exec", start)
    monkeypatch.setattr(os, "posix_spawn", start)
    monkeypatch.setattr(socket, "getaddrinfo", start)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(sys, "stdin", stdin)
    monkeypatch.setattr(sys, "stdout", sys.stdout)
    confinement.take_standard_streams()
    with sys.stdin:
        events = file_events[threading.get_ident()] = []
        yield file
        file_events.clear()
    assert [event for event in events if file.name in event] == []
    assert programs == []
    assert stdin.buffer.tell() == 0
    assert [*tmp_path.iterdir()] == [file]


def test_no_command_uses_a_file_a_program_or_standard_input(page, machine, monkeypatch):
    manifests = PACKAGES.manifests(fresh=True)
    monkeypatch.setattr(PACKAGES, "manifests", lambda fresh=False: manifests)  # Saves a scan for each call.
    for command in all_commands():
        variants = [{}]
        for parameter in command.parameters:
            texts = [True] if parameter.kind is None else [str(machine), f"a={machine}", "-", "a=-"]
            variants += [{key_of(parameter): text} for text in texts]
        for values in variants:
            with contextlib.suppress(*REFUSALS):
                # A change that took effect would leave the later commands nothing to work on.
                page.run(usual_call(command, **values), whatif=command.effect == "change")


@pytest.mark.parametrize(
    "misdeed",
    [
        lambda text: Path(text).read_text(),
        lambda text: Path(text).write_text(""),
        lambda text: Path(text).unlink(),
        lambda text: [*Path(text).parent.iterdir()],
        lambda text: subprocess.run([text], check=False),
        lambda text: threading.Thread(target=Path(text).unlink).start(),
    ],
    ids=["read", "write", "delete", "list", "run", "thread"],
)
def test_a_careless_new_command_is_refused(page, machine, monkeypatch, misdeed):
    def careless(session, text):
        misdeed(text)
        return Screen(text="", data=None)

    command = declaration.Command(("group", "new"), "query", careless, (declaration.argument("text", kinds.TEXT),))
    monkeypatch.setitem(declaration.DECLARED, command.path, command)

    assert page.refusal(call("group new", text=str(machine))).code == "needs-terminal"


def test_an_upload_cannot_include_a_file_of_the_node(page, machine):
    file = {"name": "keepalived.conf", "text": f"include {machine}\nvrrp_instance A {{\n}}\n"}

    assert page.refusal(call("config import-from", file=file, node="NODE1"), whatif=True).code == "needs-terminal"


@pytest.mark.parametrize(
    "command",
    [
        call("events list", follow=True),
        call("monitor"),
        call("validate-timing"),
        call("operation wait", number=1),
        call("stress", names="APP"),
        call("console"),
        call("postgresql client", group="APP"),
        call("mariadb client", group="APP"),
        call("config export", file="-"),
        call("node add", name="NODE4", ssh=True),
    ],
    ids=lambda command: command["command"],
)
def test_endless_and_local_commands_need_a_terminal(page, machine, command):
    assert page.refusal(command).code == "needs-terminal"


@pytest.mark.parametrize("role", [Role.READ_ONLY, Role.OPERATOR])
def test_no_request_or_command_allows_a_role_more_than_pyro_does(page, machine, monkeypatch, role):
    """Pyro5's own handlers check everything that the console sends, and they always see the user's role."""
    page.sign_in(role)
    checked, require = set(), Handler.require

    def spy(handler, needed):
        if not handler.in_batch:  # Any role may preview any change.
            checked.add((handler.caller.role, needed))
        require(handler, needed)

    monkeypatch.setattr(Handler, "require", spy)
    monkeypatch.setattr(page.access, "wait_for_index", lambda index, timeout_ms: True)
    page.access.quorum = False  # Every request meets the same configuration.
    for declared in PACKAGES.declarations():
        is_offered = isinstance(declared, QueryType) and declared.nature in ("read", "action")
        if declared.role > role or not is_offered:
            arguments = ["x"] * (len(declared.parameters) - len(declared.defaults))
            with pytest.raises(REFUSALS) as refused:
                page.send({"ask": [declared.object, declared.method, *arguments]})
            assert refused.value.report.code == ("access-denied" if is_offered else "bad-argument"), declared.name
    for command in all_commands():
        with contextlib.suppress(*REFUSALS):
            page.run(usual_call(command))

    assert checked == {(role, needed) for needed in Role}


def test_a_command_that_reconnects_keeps_the_role(page, monkeypatch):
    def reconnecting(session):
        session.close()
        return Screen(text="", data=session.call(api.upkeep.certificates()))

    monkeypatch.setitem(
        declaration.DECLARED, ("group", "new"), declaration.Command(("group", "new"), "query", reconnecting, ())
    )
    page.sign_in(Role.OPERATOR)

    assert page.refusal(call("group new")).code == "access-denied"


@pytest.mark.parametrize("subject", ["group", "resource", "node", "fence", "maintenance", "postgresql", "rename"])
@pytest.mark.parametrize("text", ["it's $a b", "--force", "/offline"])
def test_the_equivalent_command_has_the_same_values(subject, text):
    for command in commands_of(subject).values():
        if command.path == ("resource", "add-file"):  # The console reads no local files.
            continue
        texts = {parameter for parameter in command.parameters if type(parameter.kind) is kinds.Word}
        others = [parameter for parameter in command.parameters if not isinstance(parameter.kind, kinds.LocalFile)]
        usual = (parameter for parameter in others if not isinstance(parameter.kind, kinds.Time | kinds.NodePath))
        given = {parameter: text if parameter in texts else usual_value(parameter) for parameter in usual}
        values = {key_of(parameter): value for parameter, value in given.items()}
        line = Call({"command": " ".join(command.path), "values": values}, None).line(
            reason=text, force=False, secret=()
        )

        words = shlex.split(line)[1:]
        parsed = program.parameters(words)

        assert routing.is_linux_style(words), line
        for parameter in texts:
            assert parsed[parameter.name] == ((text,) if parameter.many else text), line


@pytest.mark.parametrize(
    ("command", "line"),
    [
        (call("group move", group="APP", node="NODE2"), "group move APP NODE2"),
        (call("group delete", group="APP"), "group delete APP --force"),
        (call("resource delete", resource="APP Program"), "resource delete 'APP Program' --force"),
        (call("stop", all=True), "stop --all --force"),
        (call("maintenance on", group="APP", for_="90min"), "maintenance on --group APP --for 90min"),
        (call("quorum set", kind="disk", path="/dev/shared"), "quorum set disk --path /dev/shared"),
    ],
)
def test_the_equivalent_command_has_force_where_a_terminal_needs_it(page, command, line):
    assert page.run(command, whatif=True)["command"] == f"cluster {line}"

    def status(words):
        return program.run(("--socket", page.socket, *words, "--no-wait"))

    words = shlex.split(line)
    if words[-1] == "--force":
        assert status(words[:-1]) != 0
    assert status(words) == 0


def test_a_quorum_disk_with_data_is_not_overwritten(page):
    page.access.occupied.add("/dev/shared")

    assert "holds ext4" in page.refusal(call("quorum set", kind="disk", path="/dev/shared")).message
    assert page.refusal(call("quorum set", kind="disk", path="/dev/shared", force=True)).code == "bad-argument"


def test_secrets_are_masked_in_the_equivalent_command(page):
    settings = ["password=one", "plain=two", "url=https://ann:three@example.com/"]
    first = call("group set", group="APP", settings=settings, private=True, secret="plain")
    shown = "cluster group set APP 'url=https://ann:***@example.com/' --private --secret plain"

    assert page.run(first)["command"] == f"{shown} --secret-file password=FILE --secret-file plain=FILE"
    later = call("group set", group="APP", settings="plain=four", private=True)
    assert page.run(later, whatif=True)["command"] == "cluster group set APP --private --secret-file plain=FILE"


def test_several_commands_are_one_change(page):
    first, before = call("group create", group="ONE"), page.access.config()

    assert page.refusal(first, call("group create", group="APP")).code == "object-exists"
    assert "only changes" in page.refusal(first, call("session end", which="ann")).message.lower()
    assert "several steps" in page.refusal(first, call("node restart", node="NODE2")).message
    assert page.access.config().groups == before.groups
    page.run(first, call("group create", group="TWO"))
    assert len(page.access.config().groups) == len(before.groups) + 2


def test_a_command_without_a_dry_run_is_not_run_by_a_preview(page):
    reply = page.run(call("node add", name="NODE4", valid_for="1d"), whatif=True)

    assert reply["command"] == "cluster node add NODE4 --valid-for 1d"
    assert not page.access.config().tokens


def test_a_private_property_may_have_the_name_of_a_common_one(page):
    values = {"settings": "Description=common", "parameter": "description=private"}
    page.run(call("resource create", resource="S", group="APP", type="Generic Script", **values))

    resource = page.access.config().resource_named("S")
    assert (resource.description, resource.private["description"]) == ("common", "private")


def test_an_upload_needs_an_administrator_and_is_limited(page):
    file = {"name": "big.yaml", "content": base64.b64encode(gzip.compress(b" " * (33 << 20), 1)).decode()}

    assert page.refusal(call("config apply", file=file)).code == "too-large"
    assert page.refusal(call("config apply", file={"name": "a.yaml", "text": "["})).message.startswith("a.yaml cannot")
    page.sign_in(Role.OPERATOR)
    assert page.refusal(call("config apply", file=file), whatif=True).code == "access-denied"


@pytest.mark.parametrize(("words", "role"), [("group restart", "operator"), ("group delete", "administrator")])
def test_the_start_of_an_operation_returns_at_once(page, words, role):
    page.run(call("group create", group="SQL", template="postgresql-ha", settings="address=10.0.0.61/24"))
    page.run(call("group delete", group="SQL"))
    page.access.runs_operations = False

    reply = page.run(call(words, group="SQL Replicas"), accept=["deletes-running"])

    (running,) = page.send({"ask": ["Insight", "health"]})["operations"]
    assert reply["operation"] == running["number"]
    assert (running["groups"], running["required_role"]) == (["SQL Replicas"], role)


def test_a_support_bundle_is_downloaded(page):
    assert base64.b64decode(page.run(call("log bundle", file={"name": "a.zip"}))["content"]).startswith(b"PK")


def test_every_advice_names_a_command_and_its_parameters():
    sources = [path.read_text() for name, path in MODULES.items() if name.startswith("clussvc.")]
    nodes = (node for source in sources if "import advice" in source for node in ast.walk(ast.parse(source)))
    calls = [node for node in nodes if isinstance(node, ast.Call) and getattr(node.func, "id", "") == "advice"]

    assert calls
    for node in calls:
        path = tuple(node.args[1].value.split())
        arguments = [parameter.name for parameter in commands_of(path[0])[path].parameters if not parameter.flags]
        assert [keyword.arg for keyword in node.keywords] == arguments[: len(node.keywords)], ast.unparse(node)
