"""Every built-in type passes the contract tests that start nothing."""

import sys
from pathlib import Path

import pytest

from clussvc.plugin.testing import DeclarationContract
from clussvc.resources.catalogue import BUILT_IN, built_in_type

SAMPLES = {
    "Address": "192.0.2.50",
    "SubnetMask": "24",
    "Neighbors": ("192.0.2.1",),
    "LocalAS": 64513,
    "Scopes": ("192.0.2.0/24 192.0.2.100-192.0.2.199",),
    "CommandLine": f"{sys.executable} -V",
    "ScriptFilepath": str(Path(__file__).parents[2] / "resource_scripts/template.py"),
    "Schedule": "0 3 * * *",
    "ClusterIPAddress": "192.0.2.50",
    "Repository": "/mnt/backups/app",
    "Token": "0123456789abcdef0123",
}
"""Values for required properties, by name. The others get a path."""
BY_TYPE = {
    "IPv6 Address": {"Address": "2001:db8::50"},
    "Health Check": {"Kind": "tcp", "Target": "127.0.0.1:80"},
    "Distributed Transaction Coordinator": {"Databases": ("a=postgresql://127.0.0.1/a",)},
    "Mirror Replica": {
        "Disks": ("NODE1=/dev/sdb", "NODE2=/dev/sdb"),
        "Addresses": ("NODE1=192.0.2.1", "NODE2=192.0.2.2"),
        "MirrorId": "0123abcd",
        "Secret": "0123456789abcdef",
    },
    "Network Load Balancing": {"HostParameters": ("NODE1 priority=1",)},
}


@pytest.mark.parametrize("type_name", BUILT_IN)
class TestDeclarations(DeclarationContract):
    test_only_the_public_interface_is_imported = None

    @pytest.fixture(autouse=True)
    def _choose_type(self, type_name):
        self.type_name = type_name

    @pytest.fixture
    def values(self, type_name):
        required = [known for known in built_in_type(type_name).info.private if known.required]
        samples = {known.name: SAMPLES.get(known.name, plain_value(known)) for known in required}
        return samples | BY_TYPE.get(type_name, {})


def plain_value(known):
    text = "/srv/data" if known.name.endswith(("Path", "Folder", "MountPoint", "Disk", "Disks")) else "data"
    return (text,) if known.kind == "M" else text
