"""Built-in types pass the contract tests that run a resource, each in a network namespace."""

import os
import subprocess
import sys
import tempfile

import pytest

from clussvc.plugin.testing import ProviderSpec, ResourceContract
from cluster_cli.lab.lab import Holder
from tests.adapters.resources.types.conftest import FIRST, MACHINE, needs

pytestmark = [
    pytest.mark.suite("adapters"),
    pytest.mark.root,
    pytest.mark.namespaces,
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
]

CLIENT = """
import socket, sys
connection = socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=2)
connection.sendall(bytes.fromhex(sys.argv[3]))
sys.exit(not connection.recv(1))
"""
HTTP_REQUEST = b"GET / HTTP/1.0\r\n\r\n"


@pytest.fixture(scope="module")
def monitor_prefix(tmp_path_factory):
    holder = Holder(("--net", "--mount", "--ipc"), ("cat",), tmp_path_factory.mktemp("machine") / "holder.out")
    try:
        inside = ("nsenter", "-t", str(holder.pid), "-n", "-m", "-i", "--")
        subprocess.run([*inside, "sh", "-ec", MACHINE], check=True)
        yield inside
    finally:
        holder.stop()


class ServerContract(ResourceContract):
    """A server on a disk and an address, which answers ``request`` at ``port``."""

    port = 0
    request = HTTP_REQUEST
    test_this_machine_is_ready = None  # It would look at the ports of the host, not at those of the namespace.
    test_only_the_public_interface_is_imported = None

    @pytest.fixture
    def providers(self, harness):
        with tempfile.TemporaryDirectory(prefix="disk-", ignore_cleanup_errors=True) as disk:
            os.chmod(disk, 0o755)
            yield (
                ProviderSpec(name="D", type="Physical Disk", private={"MountPoint": disk}),
                ProviderSpec(name="IP", type="IP Address", private={"Address": FIRST}),
            )
            harness.monitor.stop()

    @pytest.fixture
    def is_serving(self, monitor_prefix):
        client = [*monitor_prefix, sys.executable, "-SIc", CLIENT, FIRST, str(self.port), self.request.hex()]
        return lambda: subprocess.run(client, capture_output=True, check=False).returncode == 0


class TestGenericApplication(ServerContract):
    type_name = "Generic Application"
    port = 8080

    @pytest.fixture
    def values(self):
        line = f"{sys.executable} -m http.server --bind {FIRST} 8080"
        return {"CommandLine": line, "ReadinessCheck": f"tcp://{FIRST}:8080"}


@needs(psql="postgresql")
class TestPostgreSQL(ServerContract):
    type_name = "PostgreSQL"
    port = 5432
    request = bytes.fromhex("0000000804d2162f")  # SSLRequest

    @pytest.fixture
    def values(self):
        return {"DataFolder": "pg", "Initialize": 1}


@needs(cupsd="cups-daemon")
class TestPrintSpooler(ServerContract):
    type_name = "Print Spooler"
    port = 631

    @pytest.fixture
    def values(self):
        return {}
