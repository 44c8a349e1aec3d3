"""Every bundled type and script takes part in the contract test of health checks, or has a reason not to."""

import pytest

from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.plugin.types.base import ResourceType
from clussvc.resources.catalogue import BUILT_IN, built_in_type
from clussvc.resources.types.script.loader import load_script
from tests.adapters.resources.types.test_health_contract import LIMITED

DECLARE_AN_ENDPOINT = (
    *("Container", "Distributed Transaction Coordinator", "File Share", "Generic Script", "Kernel NFS Share"),
    *("File Server", "web_server"),
)
"""These have no connection limit that a test could lower."""
EXEMPT = {
    "tests/postgresql/test_hardening.py": ("PostgreSQL Copy", "PostgreSQL Leader", "PostgreSQL Reader"),
    "tests/mariadb/test_reader.py": ("MariaDB Reader",),
    "tests/mariadb/test_operation.py": ("MariaDB Primary", "MariaDB Replica"),
    "test_message_queuing.py": ("Message Trigger",),
    "checked at a private control socket": ("BGP Route", "BGP Speaker", "DHCP Service", "Network Load Balancing"),
    "the other server never fails the check": ("Network Name", "PgBouncer Control"),
    "the administrator's own check decides": (
        "Generic Application",
        "Generic Service",
        "Health Check",
        "OCF Agent",
        "Virtual Machine",
    ),
    "logs in once, and must outlast a failover of the server": ("MariaDB Database", "PostgreSQL Database"),
    "queries no server": (
        "Application Backup",
        *("IP Address", "IPv6 Address", "Leadership", "Mirror Replica", "Mirrored Disk"),
        *("Node Address", "Notify Command", "Physical Disk", "Scheduled Task", "synced_folder", "template"),
    ),
}


def test_no_type_or_script_is_left_out():
    listed = [*LIMITED, *DECLARE_AN_ENDPOINT, *(name for names in EXEMPT.values() for name in names)]
    assert sorted(listed) == sorted([*BUILT_IN, *(path.stem for path in SCRIPTS.glob("*.py"))])


@pytest.mark.parametrize("name", DECLARE_AN_ENDPOINT)
def test_a_server_declares_where_its_clients_connect(name):
    if name in BUILT_IN:
        assert built_in_type(name).client_endpoint is not ResourceType.client_endpoint
    else:
        assert "client_endpoint" in load_script(f"{SCRIPTS}/{name}.py").functions
