"""The servers' own configuration checkers, which run when a property is set."""

import platform
import tempfile
from pathlib import Path

import pytest

from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.resources.types.script.generic_script import GenericScript
from tests.adapters.resources.types.conftest import needs, rejected
from tests.programs import usable

SCOPE = "10.77.0.0/24 10.77.0.120-10.77.0.129"
GUEST = {"Disks": ("a.qcow2",), "Accelerator": "tcg"}
TYPES = [
    (
        "kea-dhcp4",
        "DHCP Service",
        {"Scopes": (f"{SCOPE} routers=10.77.0.1",)},
        {"Scopes": (f"{SCOPE} router=10.77.0.1",)},
        "router",
    ),
    ("kea-dhcp4", "DHCP Service", {"Scopes": (SCOPE,)}, {"Settings": '{"authoritativ": true}'}, "authoritativ"),
    ("cupsd", "Print Spooler", {"Settings": ("MaxJobs 5",)}, {"Settings": ("MaxJob 5",)}, "Unknown directive MaxJob"),
    ("rabbitmqctl", "Message Queuing", {"Settings": ("heartbeat = 5",)}, {"Settings": ("hartbeat = 5",)}, "hartbeat"),
    ("rabbitmqctl", "Message Queuing", {}, {"Settings": ("heartbeat = soon",)}, "heartbeat"),
    ("testparm", "File Share", {"ShareName": "a", "Path": "/srv"}, {"Path": "b", "disk": "/srv/a  b"}, "two spaces"),
    (
        f"qemu-system-{platform.machine()}",
        "Virtual Machine",
        {**GUEST, "Options": "-cpu max -vnc :1"},
        {"Options": "-cpu Skylak"},
        "Skylak",
    ),
    (f"qemu-system-{platform.machine()}", "Virtual Machine", GUEST, {"Options": "-vcn :1"}, "-vcn"),
    (f"qemu-system-{platform.machine()}", "Virtual Machine", GUEST, {"Machine": "q53"}, "machine type"),
]
NGINX = "pid {0}/pid; events {{}} http {{ access_log {0}/log; server {{ listen 192.0.2.1:80; }} }}"
SCRIPT_FILES = [
    ("nginx", "nginx", NGINX, "evnts {{}}", "evnts"),
    ("haproxy", "haproxy", 'listen web\n bind "${{CLUSSVC_ADDRESS}}:80"\n', "frontent web\n", "frontent"),
    ("redis-server", "redis", "requirepass word\ndaemonize yes\nlogfile /dev/null", "requirepas word", "requirepas"),
    (
        "mariadbd",
        "mariadb",
        "[mysqld]\nmax_connections=50\nserver_audit_logging=1",
        "[mysqld]\nmax_conections=5",
        "max_conections",
    ),
    ("mosquitto", "mosquitto", "allow_anonymous true", "allow_anonymus true", "allow_anonymus"),
]


@pytest.fixture
def disk():
    with tempfile.TemporaryDirectory() as name:
        Path(name).chmod(0o755)
        yield Path(name)


@pytest.mark.parametrize(("program", "type_name", "good", "bad", "said"), TYPES, ids=[each[-1] for each in TYPES])
def test_types(program, type_name, good, bad, said):
    if not usable(program):
        pytest.skip(f"needs {program}")
    assert rejected(type_name, **good) == ""
    assert said in rejected(type_name, **{**good, **bad})


@pytest.mark.parametrize(
    ("program", "name", "good", "bad", "said"), SCRIPT_FILES, ids=[each[1] for each in SCRIPT_FILES]
)
def test_scripts(disk, program, name, good, bad, said):
    if not usable(program):
        pytest.skip(f"needs {program}")
    values = {"ScriptFilepath": f"{SCRIPTS}/{name}.py", "ConfigFile": "my.conf"}
    assert rejected("Generic Script", disk=disk, **values) == "", "the disk may not be mounted"
    assert "my.conf" in rejected("Generic Script", disk=disk, online=True, **values)
    (disk / "my.conf").write_text(good.format(disk))
    assert rejected("Generic Script", disk=disk, **values) == ""
    assert not (disk / "log").exists()
    (disk / "my.conf").write_text(bad.format(disk))
    problem = rejected("Generic Script", disk=disk, **values)
    assert said in problem and "word" not in problem.split()
    assert "no file /etc/none.conf" in GenericScript.ready({**values, "ConfigFile": "/etc/none.conf"})[0]


@pytest.mark.parametrize(
    ("type_name", "values"),
    [
        ("File Share", {"ShareName": "a", "Path": "typo"}),
        ("File Server", {"StateFolder": "typo/.samba"}),
        ("NFS Share", {"ShareName": "a", "Path": ".", "FurtherShares": ("b=typo",)}),
        ("Kernel NFS Share", {"Path": "typo"}),
        ("Message Queuing", {"Folder": "typo/queues"}),
        ("Virtual Machine", {"Disks": ("typo",)}),
    ],
)
def test_a_running_resource_is_not_given_a_path_that_does_not_exist(disk, type_name, values):
    assert f"{disk}/typo" in rejected(type_name, disk=disk, online=True, **values)


@needs(rabbitmqctl="rabbitmq-server")
def test_a_file_that_may_come_with_the_disk_is_not_refused():
    with pytest.raises(ClusterError, match="may come with the group's disk"):
        rejected("Message Queuing", Settings=("ssl_options.certfile = /srv/MQ/cert.pem",))
