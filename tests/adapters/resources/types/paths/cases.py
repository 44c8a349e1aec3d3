"""The cases of the path contract. The directory ``home`` on the disk belongs to the case's user."""

import os
import shutil
import tarfile
from collections.abc import Callable
from dataclasses import dataclass, replace

import pytest

from clussvc.model.monitor_messages import CheckpointSpec, ProviderSpec
from clussvc.model.programs.task_runs import BEGUN
from clussvc.model.resources.server_tls import ServerIdentity
from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import built_in_type
from clussvc.resources.types.vm.virtual_machine import QEMU
from tests.adapters.resources.types.conftest import FIRST
from tests.lab.vm_guest import Guest
from tests.programs import usable

OFTEN = {"looks_alive_interval_ms": 40, "is_alive_interval_ms": 100}
PASSWORD = "open-sesame"
READ_ALL = "cat note * 2>&1"
NOTE = "a note of the user"

needs_root = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")


@dataclass(frozen=True, kw_only=True)
class Case:
    """Resources in the order of their dependencies, and the user who controls their files."""

    covers: tuple[str, ...]
    """Names of types and bundled scripts."""
    user: str
    make: Callable
    programs: tuple[str, ...] = ()
    client: Callable = lambda site: ""
    """Reads a file through the server, and returns the output."""
    answer: str = ""
    """What ``client`` returns if nothing is replaced."""
    is_settled: Callable = lambda resource: True
    """Whether a resource that is online has done its work, judged by its present properties."""
    is_slow: bool = False
    """A start takes many seconds, so the sweep too replaces its paths level by level."""
    runs_as_root: bool = False
    """The server runs as root, so the resource may instead refuse to start in the user's directory."""


def for_cases(names):
    """Run a test for each of these cases that this machine can run."""
    parameters = []
    for name in names:
        lacking = [program for program in ("rsync", *CASES[name].programs) if not usable(program)]
        needs_programs = pytest.mark.skipif(bool(lacking), reason=f"needs {', '.join(lacking)}, unconfined")
        parameters.append(pytest.param(CASES[name], id=name, marks=[needs_root, needs_programs]))
    return pytest.mark.parametrize("case", parameters)


def resource(site, type_name, upon=(), **values):
    private = complete_private(built_in_type(type_name).info, values)
    providers = [ProviderSpec(name=below.name, type=below.type, private=below.private) for below in upon]
    return replace(site.resource(type_name, upon=providers, **private, **OFTEN), node_name="NODE1")


def script(site, name, settings, **values):
    """Return a bundled script whose configuration file the user can edit."""
    give(site, {f"{name}.conf": settings})
    path = f"{SCRIPTS}/{name}.py"
    return [resource(site, "Generic Script", ScriptFilepath=path, ConfigFile=f"home/{name}.conf", **values)]


def give(site, files):
    """Create files in ``home`` that belong to its owner."""
    home = site.disk / "home"
    for name, text in files.items():
        (home / name).parent.mkdir(parents=True, exist_ok=True)
        (home / name).write_text(text)
    site.run("chown", "-hR", f"{home.owner()}:", home)
    return home


# --- databases --------------------------------------------------------------------------------------------------------


def postgresql(site):
    home = site.disk / "home"
    return [resource(site, "PostgreSQL", DataFolder="home/data", Initialize=1, LogFile=f"{home}/log/server.log")]


def replicated(site, replica_type, primary_type, **values):
    replica = resource(site, replica_type, Folder=f"{site.disk}/home/db", Password=PASSWORD, **values)
    identity = ServerIdentity(service=replica.name, hosts=(FIRST,), peers_have_certificates=True)
    replica = replace(replica, group="replicas", group_name="replicas", base_name=replica.name, copies=1)
    replica = replace(replica, server_identity=identity)
    return [replica, resource(site, primary_type, upon=[replica], Of=replica.name, Initialize=1)]


def replicated_postgresql(site):
    values = {"LeaderAddress": FIRST, "LogFile": f"{site.disk}/home/log/server.log"}
    replica, primary = replicated(site, "PostgreSQL Copy", "PostgreSQL Leader", **values)
    reader = resource(site, "PostgreSQL Reader", Folder=replica.private["Folder"])
    # The pooler is not a resource, and has no files that the cluster uses. The control connects to the database.
    pool = {"Poolers": (FIRST,), "Databases": ("shop",), "Account": "admin"}
    return [replica, primary, reader, resource(site, "PgBouncer Control", upon=[primary, replica], **pool)]


def replicated_mariadb(site):
    settings = ("innodb_log_file_size=4M", "innodb_buffer_pool_size=16M")
    replica, primary = replicated(site, "MariaDB Replica", "MariaDB Primary", Settings=settings)
    return [replica, primary, resource(site, "MariaDB Reader", Folder=replica.private["Folder"])]


def mariadb(site):
    settings = "[mariadbd]\ninnodb_log_file_size=4M\ninnodb_buffer_pool_size=16M\n"
    return script(site, "mariadb", settings, Folder="home/data", Initialize=1)


def redis(site):
    home = give(site, {"included.conf": "requirepass word\n"})
    return script(site, "redis", f"include {home}/included.conf\n", Folder="home/data")


def mosquitto(site):
    return script(site, "mosquitto", "allow_anonymous true\n", Folder="home/data")


def queue(site):
    broker = resource(site, "Message Queuing", Folder="home/queues", Password=PASSWORD)
    values = {"Queue": "orders", "CommandLine": "cat", "User": "rabbitmq", "Password": PASSWORD}
    return [broker, resource(site, "Message Trigger", upon=[broker], **values)]


# --- programs ---------------------------------------------------------------------------------------------------------


def release(site):
    """Return the link ``current`` of an application's account."""
    (site.disk / "home/current").symlink_to("releases/1")
    return give(site, {"releases/1/note": NOTE}) / "current"


def application(site):
    current = release(site)
    home = give(site, {"releases/1/state.conf": "state", "spool/jobs/1": "a job"})
    values = {
        "CommandLine": f"sh -c '{READ_ALL}; echo started >>{home}/app.log; exec sleep 999'",
        "CurrentDirectory": str(current),
        "User": "nobody",
        "ConfigFiles": (f"{home}/etc/app.conf\nport = 1",),
        "SecretConfigFiles": (f"{home}/key\nsecret",),
        "ReadinessCheck": "head -c99 note",
        "CheckInterval": 100,
    }
    give(site, {"etc/other.conf": ""})
    checkpoints = (
        CheckpointSpec(id="file", path=f"{current}/state.conf"),
        CheckpointSpec(id="directory", path=f"{home}/spool"),
    )
    return [replace(resource(site, "Generic Application", **values), checkpoints=checkpoints)]


def task(site):
    values = {"Schedule": "every 99999d", "LastRun": "1999-01-01T00:00:00+00:00 succeeded", "TimeLimit": 2}
    command = f"sh -c '{READ_ALL}'"
    return [
        resource(
            site, "Scheduled Task", CommandLine=command, User="nobody", CurrentDirectory=str(release(site)), **values
        )
    ]


def has_run(task):
    last_run = task.private["LastRun"]
    return not last_run.startswith("1999") and not last_run.endswith(BEGUN)


def commands(site):
    program = give(site, {"bin/program": "#!/bin/sh\n"}) / "bin/program"
    program.chmod(0o755)
    return [
        resource(site, "Notify Command", OnOnline=str(program), OnOffline=str(program), User="nobody"),
        resource(site, "Health Check", Kind="command", Target=str(program), User="nobody", Interval=100, StartPeriod=0),
    ]


def container(site):
    give(site, {"volume/note": NOTE})
    with tarfile.open(site.disk / "image.tar", "w", dereference=True) as archive:
        archive.add(shutil.which("busybox"), "busybox")
    site.run("podman", "import", site.disk / "image.tar", "tiny")
    values = {
        "CommandLine": "/busybox sh -c 'trap exit TERM; /busybox cat /data/*; /busybox sleep 999 & wait'",
        "Volumes": ("home/volume:/data", "home/new:/new"),
        "User": str((site.disk / "home").stat().st_uid),
        "ConfigFiles": ("/data/app.conf\nport = 1",),
    }
    return [resource(site, "Container", Image="localhost/tiny", **values)]


def virtual_machine(site):
    images = give(site, {"images/note": NOTE}) / "images"
    disk = Guest(images).disk
    give(site, {})
    return [resource(site, "Virtual Machine", Disks=(str(disk),), MemoryMB=16, Accelerator="tcg", ShutdownTimeout=1)]


# --- servers that run as root -----------------------------------------------------------------------------------------


def file_share(site, **server_values):
    give(site, {"data/note": NOTE, "data/ann/note": NOTE})
    server = resource(site, "File Server", **server_values)
    values = {"ShareName": "data", "Path": "home/data", "ShareSubDirs": 1, "Guest": 1}
    return [server, resource(site, "File Share", upon=[server], **values)]


def smb_client(site):
    command = ("smbclient", "-N", "-t2", "-c", "get note -")
    return "".join(site.run(*command, f"//{FIRST}/{share}", check=False) for share in ("ann", "data"))


def nfs_share(site, **values):
    give(site, {"data/note": NOTE})
    return [resource(site, "NFS Share", ShareName="data", Path="home/data", GracePeriod=0, **values)]


def nfs_client(site):
    return site.run("timeout", "10", "nfs-cat", f"nfs://{FIRST}/data/note?version=4", check=False)


def spooler(site, directory):
    return [resource(site, "Print Spooler", DefaultSpoolDirectory=directory)]


def dhcp(site):
    return [
        resource(site, "DHCP Service", Scopes=("10.77.0.0/24 10.77.0.120 - 10.77.0.129",), DatabasePath="home/dhcp")
    ]


def coordinator(site):
    values = {"Databases": (f"a=postgresql://app@{FIRST}/a",), "Token": PASSWORD, "LogPath": "home/transactions"}
    return [resource(site, "Distributed Transaction Coordinator", **values)]


def session_directory(site):
    return [resource(site, "Generic Script", ScriptFilepath=f"{SCRIPTS}/session_directory.py", Folder="home/sessions")]


def web_server(site):
    values = {"DocumentRoot": str(give(site, {"www/note": NOTE}) / "www"), "Address": FIRST}
    return [resource(site, "Generic Script", ScriptFilepath=f"{SCRIPTS}/web_server.py", **values)]


def web_client(site):
    return site.run("curl", "--silent", "--max-time", "2", "--noproxy", "*", f"http://{FIRST}/note", check=False)


def synced_folder(site, **values):
    home = give(site, {"NODE1/.synced": "", "NODE1/pages/note": NOTE})
    # Both copies are equally deep. A trial replaces one level, and a round copies its links to the other node.
    site.run("install", "-d", "-o", "nobody", site.disk / "peers/NODE2")
    values |= {"Folder": f"{home}/NODE1", "Nodes": "NODE1, NODE2", "Target": f"{site.disk}/peers/{{node}}"}
    return [resource(site, "Generic Script", ScriptFilepath=f"{SCRIPTS}/synced_folder.py", **values)]


SMB = {"user": "nobody", "programs": ("smbd", "smbclient"), "client": smb_client, "answer": NOTE}
NFS = {"user": "nobody", "programs": ("ganesha.nfsd", "nfs-cat"), "client": nfs_client, "answer": NOTE}
POSTGRESQL = {
    "postgresql": Case(covers=("PostgreSQL",), user="postgres", make=postgresql, programs=("psql",)),
    "postgresql-ha": Case(
        covers=("PostgreSQL Copy", "PostgreSQL Leader", "PostgreSQL Reader", "PgBouncer Control"),
        user="postgres",
        make=replicated_postgresql,
        programs=("psql",),
    ),
}
MARIADB = {
    "mariadb-ha": Case(
        covers=("MariaDB Replica", "MariaDB Primary", "MariaDB Reader"),
        user="mysql",
        make=replicated_mariadb,
        programs=("mariadbd",),
    ),
    "mariadb": Case(covers=("mariadb",), user="mysql", make=mariadb, programs=("mariadbd",)),
}
OTHERS = {
    "redis": Case(covers=("redis",), user="redis", make=redis, programs=("redis-server",)),
    "mosquitto": Case(covers=("mosquitto",), user="mosquitto", make=mosquitto, programs=("mosquitto",)),
    "queue": Case(
        covers=("Message Queuing", "Message Trigger"),
        user="rabbitmq",
        make=queue,
        programs=("rabbitmqctl",),
        is_slow=True,
    ),
    "application": Case(covers=("Generic Application",), user="nobody", make=application),
    "task": Case(covers=("Scheduled Task",), user="nobody", make=task, is_settled=has_run),
    "commands": Case(covers=("Notify Command", "Health Check"), user="nobody", make=commands),
    "container": Case(covers=("Container",), user="nobody", make=container, programs=("podman", "busybox")),
    "virtual-machine": Case(
        covers=("Virtual Machine",), user="nobody", make=virtual_machine, programs=(QEMU,), runs_as_root=True
    ),
    "smb": Case(covers=("File Server", "File Share"), make=file_share, **SMB),
    "smb-state": Case(
        covers=(), make=lambda site: file_share(site, StateFolder="home/.samba"), runs_as_root=True, **SMB
    ),
    "nfs": Case(covers=("NFS Share",), make=nfs_share, **NFS),
    "nfs-state": Case(covers=(), make=lambda site: nfs_share(site, StateFolder="home/.nfs"), runs_as_root=True, **NFS),
    "spooler": Case(
        covers=("Print Spooler",), user="lp", make=lambda site: spooler(site, "spool"), programs=("cupsd",)
    ),
    "spooler-state": Case(
        covers=(), user="lp", make=lambda site: spooler(site, "home/spool"), programs=("cupsd",), runs_as_root=True
    ),
    "dhcp": Case(covers=("DHCP Service",), user="nobody", make=dhcp, programs=("kea-dhcp4",), runs_as_root=True),
    "coordinator": Case(
        covers=("Distributed Transaction Coordinator",), user="nobody", make=coordinator, runs_as_root=True
    ),
    "session-directory": Case(covers=("session_directory",), user="nobody", make=session_directory, runs_as_root=True),
    "web-server": Case(
        covers=("web_server",),
        user="nobody",
        make=web_server,
        programs=("curl",),
        client=web_client,
        answer=NOTE,
        runs_as_root=True,
    ),
    "synced-folder": Case(covers=("synced_folder",), user="nobody", make=synced_folder, runs_as_root=True),
    "synced-folder-user": Case(covers=(), user="nobody", make=lambda site: synced_folder(site, User="nobody")),
}
CASES = POSTGRESQL | MARIADB | OTHERS
