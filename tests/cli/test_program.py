"""The commands as separate processes: exit codes, output streams, remote targets and start-up cost."""

from __future__ import annotations

import importlib.util
import json
import os
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.admin.server import AdminServer
from clussvc.admin.serving.tls_port import TlsSettings
from clussvc.consensus.transport.authority import Authority, new_signing_request
from clussvc.setup.bootstrap import service_lock
from tests.cli.fake_access import FakeAccess

pytestmark = pytest.mark.suite("exhaustive")

HEAVY = (
    "rich",
    "sqlalchemy",
    "msgspec",
    "cryptography",
    "asyncio",
    "structlog",
    "pysyncobj",
    "clussvc.system.codec",
    "clussvc.model.monitor_messages",
    "Pyro5.server",
)
"""Modules that a status command must not import. Its start-up budget is 0.3 s on a slow machine."""


def run(*words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run ``cluster`` with these arguments."""
    return subprocess.run(
        [sys.executable, "-m", "cluster_cli", *words],
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_output_streams_and_exit_codes(tmp_path: Path) -> None:
    """Results go to stdout and failures to stderr. The exit code is the low eight bits of the status."""
    socket = str(tmp_path / "admin.sock")
    with AdminServer(FakeAccess(), socket):
        good = run("group", "--socket", socket)
        bad = run("group", "NOTHING", CLUSSVC_SOCKET=socket)

    assert (0, "") == (good.returncode, good.stderr)
    assert "Cluster Group        NODE1" in good.stdout
    assert (5013 & 0xFF, "") == (bad.returncode, bad.stdout)
    assert bad.stderr.startswith("Error: There is no group 'NOTHING'")


def test_without_a_service_the_message_names_the_socket_and_the_remedy(tmp_path: Path) -> None:
    result = run("node", CLUSSVC_SOCKET=str(tmp_path / "none.sock"))

    assert 1753 & 0xFF == result.returncode
    assert "none.sock" in result.stderr
    assert "clussvc run" in result.stderr


def test_click_handles_version_and_output_options() -> None:
    assert run("--version").stdout.startswith("cluster, version ")
    assert 2 == run("group", "--output", "xml").returncode


def test_a_closed_pipe_is_not_an_error(tmp_path: Path) -> None:
    socket = str(tmp_path / "admin.sock")
    with AdminServer(FakeAccess(), socket):
        command = f"{sys.executable} -m cluster_cli.main --socket {socket} events | head -c 1"
        result = subprocess.run(["sh", "-c", command], capture_output=True, text=True, timeout=60, check=True)

    assert "" == result.stderr


def test_a_remote_cluster_by_name_and_by_address(tmp_path: Path) -> None:
    """``cluster NAME ...`` finds the certificate directory, tries each address in it, and is limited by the role."""
    access = FakeAccess()
    authority = Authority.create(cluster_id=access.config().cluster, cluster_name="DEMO")
    key, request = new_signing_request("NODE1")
    files = {"certificate.pem": authority.sign_node_request(request, node_id=1, node_name="NODE1"), "key.pem": key}
    for name, content in {**files, "ca.pem": authority.pair.certificate}.items():
        (tmp_path / name).write_bytes(content)
    tls = TlsSettings(
        host="127.0.0.1",
        port=0,
        certificate=tmp_path / "certificate.pem",
        key=tmp_path / "key.pem",
        authority=tmp_path / "ca.pem",
    )
    directory = tmp_path / "clussvc" / "DEMO"
    directory.mkdir(parents=True)
    pair = authority.issue_administrator(name="olga", role="operator")
    (directory / "certificate.pem").write_bytes(pair.certificate)
    (directory / "key.pem").write_bytes(pair.key)
    (directory / "ca.pem").write_bytes(authority.pair.certificate)
    with AdminServer(access, tmp_path / "admin.sock", tls) as server:
        # Nothing listens on the first address; port 1 is reserved.
        (directory / "addresses").write_text(f"127.0.0.1:1\n127.0.0.1:{server.tcp_port}\n")
        moved = run("DEMO", "group", "Cluster Group", "/moveto:NODE2", XDG_CONFIG_HOME=str(tmp_path))
        denied = run("DEMO", "group", "X", "/create", "--output", "json", XDG_CONFIG_HOME=str(tmp_path))
        by_address = run(f"127.0.0.1:{server.tcp_port}", "node", XDG_CONFIG_HOME=str(tmp_path))

    assert 0 == moved.returncode, moved.stderr
    assert "NODE2" in moved.stdout
    assert 5 == denied.returncode
    assert "access-denied" == json.loads(denied.stdout)["error"]["code"]
    assert 0 == by_address.returncode, by_address.stderr


def nlb(*words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run ``nlb`` with these arguments."""
    return subprocess.run(
        [sys.executable, "-m", "cluster_cli.nlb_main", *words],
        env={**os.environ, **environment},
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )


def test_nlb_from_another_machine(tmp_path: Path) -> None:
    """The certificate's role decides: a read-only user cannot stop a host, even with a password."""
    access = FakeAccess()
    authority = Authority.create(cluster_id=access.config().cluster, cluster_name="DEMO")
    key, request = new_signing_request("NODE1")
    files = {"certificate.pem": authority.sign_node_request(request, node_id=1, node_name="NODE1"), "key.pem": key}
    for name, content in {**files, "ca.pem": authority.pair.certificate}.items():
        (tmp_path / name).write_bytes(content)
    tls = TlsSettings(
        host="127.0.0.1",
        port=0,
        certificate=tmp_path / "certificate.pem",
        key=tmp_path / "key.pem",
        authority=tmp_path / "ca.pem",
    )
    socket = str(tmp_path / "admin.sock")
    with AdminServer(access, socket, tls) as server:
        made = nlb("create", "WEB", "/ip:10.0.0.200", "/mask:24", "/hosts:NODE1,NODE2", CLUSSVC_SOCKET=socket)
        for role in ("read-only", "operator"):
            directory = tmp_path / role
            directory.mkdir()
            pair = authority.issue_administrator(name="olga", role=role)
            (directory / "certificate.pem").write_bytes(pair.certificate)
            (directory / "key.pem").write_bytes(pair.key)
            (directory / "ca.pem").write_bytes(authority.pair.certificate)
        target = f"/cluster:127.0.0.1:{server.tcp_port}"
        looked = nlb("query", "WEB", target, CLUSSVC_CERTS=str(tmp_path / "read-only"))
        denied = nlb("stop", "WEB:2", target, "/PASSW", "secret", CLUSSVC_CERTS=str(tmp_path / "read-only"))
        stopped = nlb("stop", "WEB:2", target, "--output", "json", CLUSSVC_CERTS=str(tmp_path / "operator"))
        edited = nlb("rule", "WEB", "remove", "All 0-65535 Both", target, CLUSSVC_CERTS=str(tmp_path / "operator"))

    assert 0 == made.returncode, made.stderr
    assert 0 == looked.returncode, looked.stderr
    assert 5 == denied.returncode
    assert "operator" in denied.stderr
    assert "secret" not in denied.stdout + denied.stderr
    assert [{"node": "NODE2", "id": 2, "status": 1000}] == json.loads(stopped.stdout)[0]["hosts"]
    assert 5 == edited.returncode
    resource = access.config().resource_named("WEB")
    assert resource is not None
    assert ("NODE1 start", "NODE2 stop") == resource.private["HostStates"]


@pytest.mark.parametrize(
    ("line", "unneeded"),
    [
        ("group", ("click", "cluster_cli.verbs.program", "clussvc.model.properties.common")),
        ("status", ("cluster_cli.commands.services.group", "cluster_cli.commands.properties")),
        (
            "group list --all",
            ("cluster_cli.commands.services.resource", "clussvc.plugin.commands.output.health", "difflib", "locale"),
        ),
        ("node list", ("clussvc.admin.operations.client",)),
        ("config get", ("clussvc.admin.operations.client", "clussvc.model.config")),
    ],
)
def test_a_status_command_imports_nothing_heavy(tmp_path: Path, line: str, unneeded: tuple[str, ...]) -> None:
    assert all(map(importlib.util.find_spec, unneeded)), "a module has moved, so it would never be found"
    socket = str(tmp_path / "admin.sock")
    program = (
        "import atexit, os, sys\n"
        "from cluster_cli.__main__ import start\n"
        f"atexit.register(lambda: print([name for name in {(*HEAVY, *unneeded, 'Pyro5')!r} if name in sys.modules]))\n"
        f"sys.argv[1:], os.environ['CLUSSVC_SOCKET'] = {line.split()!r}, {socket!r}\n"
        "start()\n"
    )
    with AdminServer(FakeAccess(), socket):
        result = subprocess.run([sys.executable, "-c", program], capture_output=True, text=True, timeout=60, check=True)

    assert "[]" == result.stdout.splitlines()[-1]


def made_node(directory: Path) -> Path:
    """Create a node without starting it, and return its configuration file."""
    config = directory / "node.toml"
    words = ["create", "--cluster", "T", "--node", "NODE1", "--address", "127.0.0.1", "--quorum", "majority"]
    places = ["--config", str(config), "--data", str(directory / "data"), "--socket", str(directory / "s")]
    subprocess.run(
        [sys.executable, "-m", "clussvc.service.main", *words, *places], check=True, capture_output=True, timeout=60
    )
    return config


def test_forcecleanup_resets_a_node(tmp_path: Path) -> None:
    """No service is needed. Another node's name is refused, and a second clean-up finds nothing."""
    config = made_node(tmp_path)
    where = {"CLUSSVC_SOCKET": str(tmp_path / "s"), "CLUSSVC_CONFIG": str(config)}
    other = run("node", "NODE2", "/force", **where)
    assert 1 == other.returncode
    assert "this machine is node NODE1" in other.stderr and "cluster node evict NODE2" in other.stderr
    assert config.exists()

    done = run("node", "node1", "/force", "/wait:5", **where)
    assert done.returncode == 0 and "would be deleted" in done.stderr
    lines = done.stdout.splitlines()
    assert f"Removed {config}" in lines and f"Removed {tmp_path / 'data' / 'keys'}" in lines
    assert "The cluster T had no other node, so it is gone." in lines
    assert "NODE1 is no longer a node, and can join any cluster." == lines[-1]

    again = run("--output", "json", "node", "/forcecleanup", **where)
    assert 0 == again.returncode
    assert {"done": ["No cluster state was found on this machine, and nothing was removed."]} == json.loads(
        again.stdout
    )
    assert made_node(tmp_path).exists()


def test_forcecleanup_is_refused_while_the_service_runs(tmp_path: Path) -> None:
    """A process that holds the lock on the data directory counts as running, even if it does not answer."""
    config = made_node(tmp_path)
    with service_lock(tmp_path / "data"):
        refused = run("node", "/forcecleanup", CLUSSVC_SOCKET=str(tmp_path / "s"), CLUSSVC_CONFIG=str(config))
    assert 1 == refused.returncode
    assert "the cluster service runs on this node" in refused.stderr and "systemctl stop clussvc" in refused.stderr
    assert config.exists()


def test_without_a_service_a_command_word_is_not_taken_for_a_name(tmp_path: Path) -> None:
    socket = str(tmp_path / "none.sock")
    result = run("node", "list", CLUSSVC_SOCKET=socket)

    assert (6, "Error:") == (result.returncode, result.stderr.split()[0])
    assert 1753 & 0xFF == run("node", "NODE2", CLUSSVC_SOCKET=socket).returncode
