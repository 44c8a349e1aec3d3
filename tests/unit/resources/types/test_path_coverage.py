"""Every bundled type and script takes part in the contract test of paths, or has a reason not to."""

import inspect
import re

import pytest

from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.resources.catalogue import BUILT_IN, built_in_type
from tests.adapters.resources.types.paths.cases import CASES

WITHOUT_USER = (
    *("BGP Route", "IP Address", "IPv6 Address", "Leadership", "Mirror Replica"),
    *("Network Load Balancing", "Network Name", "Node Address", "Physical Disk", "template"),
    *("MariaDB Database", "PostgreSQL Database"),
)
"""These run nothing under another account, and let no client write files."""
EXEMPT = {
    "Application Backup": "only its jobs reach files, and tests/postgresql gives them a user's links",
    "BGP Speaker": "BIRD's account can only read the directory with its configuration",
    "Generic Script": "the cases of the bundled scripts cover it",
    "Generic Service": "systemd or the init script starts the service, and the type does not know its files",
    "Kernel NFS Share": "it runs only in the emulated machine of the suite kernels",
    "Mirrored Disk": "it starts only on emulated machines; test_volume_storage.py gives its functions a user's links",
    "OCF Agent": "the agent runs as root, and chooses its files itself",
    "haproxy": "its only path is ConfigFile, which the server reads as root",
    "nginx": "its only path is ConfigFile, which the server reads as root",
}


def test_no_type_or_script_is_left_out():
    covered = [name for case in CASES.values() for name in case.covers]

    assert sorted([*covered, *WITHOUT_USER, *EXEMPT]) == sorted([*BUILT_IN, *(p.stem for p in SCRIPTS.glob("*.py"))])


@pytest.mark.parametrize("name", WITHOUT_USER)
def test_a_type_that_gets_a_user_needs_a_case(name):
    if name in BUILT_IN:
        kind = built_in_type(name)
        assert not [declared.name for declared in kind.info.private if re.search("User|Owner", declared.name)]
        source = inspect.getsource(inspect.getmodule(kind))
    else:
        source = (SCRIPTS / f"{name}.py").read_text()

    assert not re.findall(r"\buser=|\.User\b|\bgive_to\(", source)
