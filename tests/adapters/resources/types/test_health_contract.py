"""Contract of all bundled health checks: a server that is busy, loading or locks the cluster out keeps running."""

import contextlib
import os
import re
import shutil
import signal
import subprocess
import sys
from dataclasses import replace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import OpenResource, PropertyChanged, ResourceReported, WarningChanged
from clussvc.model.resources.config_check import Remark, split_remarks
from clussvc.model.resources.data.disk_protection import PROTECTION_KEY
from clussvc.model.states import ResourceState
from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import built_in_type
from tests.adapters.resources.types.conftest import FIRST, TIMEOUT_S, needs, rejected
from tests.adapters.resources.types.script.test_ready_scripts import script
from tests.waiting import wait_until

pytestmark = pytest.mark.suite("adapters")

OFTEN = {"is_alive_interval_ms": 500}
NGINX = f"""pid /run/nginx.pid; error_log stderr; events {{ worker_connections 8; }}
http {{ access_log off; server {{ listen {FIRST}:80; return 200; }} }}"""
HAPROXY = f"listen web\n mode http\n maxconn 2\n backlog 2\n bind {FIRST}:80\n http-request return status 200\n"
MARIADB = "[mariadbd]\ninnodb_log_file_size=8M\nmax_connections=10\nconnect_timeout=600\n"
CLIENTS = """
import contextlib, select, socket, sys
held = []
while not select.select([sys.stdin], [], [], 0.02)[0]:
    with contextlib.suppress(OSError):
        if len(held) < 900:
            held.append(socket.create_connection((sys.argv[1], int(sys.argv[2])), 1))
            held[-1].sendall(sys.argv[3].encode())
"""


def with_defaults(site, type_name, **values):
    return site.resource(type_name, **complete_private(built_in_type(type_name).info, {}) | values | OFTEN)


def small_postgresql(site):
    server = site.online(with_defaults(site, "PostgreSQL", DataFolder="pg", Initialize=1))
    psql(site, "alter system set max_connections = 10")
    site.offline(server)
    return server


def small_mariadb(site):
    server = site.online(script(site, "mariadb", MARIADB, Initialize=1, **OFTEN))
    mariadb(site, "create user app")  # Otherwise it turns all hosts away at once.
    site.offline(server)
    return server


def small_nfs_server(site):
    limit = ("NFS_CORE_PARAM.RPC_Max_Connections=40",)
    return with_defaults(site, "NFS Share", ShareName="data", Path=str(site.disk), Settings=limit)


def small_broker(site):
    limits = ("connection_max = 2", "num_acceptors.tcp = 1", "handshake_timeout = 600000")
    return site.resource("Message Queuing", Password="x", Settings=limits, **OFTEN)


LIMITED = {
    "haproxy": ("haproxy", 80, lambda site: script(site, "haproxy", HAPROXY, **OFTEN)),
    "mariadb": ("mariadbd", 3306, small_mariadb),
    "mosquitto": ("mosquitto", 1883, lambda site: script(site, "mosquitto", "max_connections 3", **OFTEN)),
    "nginx": ("nginx", 80, lambda site: script(site, "nginx", NGINX, **OFTEN)),
    "redis": ("redis-server", 6379, lambda site: script(site, "redis", "requirepass a\nmaxclients 3", **OFTEN)),
    "session_directory": ("sh", 3390, lambda site: script(site, "session_directory", **OFTEN)),
    "Message Queuing": ("rabbitmqctl", 5672, small_broker),
    "NFS Share": ("ganesha.nfsd", 2049, small_nfs_server),
    "PostgreSQL": ("psql", 5432, small_postgresql),
    "Print Spooler": ("cupsd", 631, lambda site: site.resource("Print Spooler", Settings=("MaxClients 3",), **OFTEN)),
}
"""Each server's program and port, and a resource with a low connection limit."""


def warnings_of(site, resource):
    """Return the present warnings by key, and check that the resource has never failed."""
    with contextlib.suppress(ClusterError):
        site.driver.next(lambda report: False, 0.01)
    reports = [report for report in site.driver.reports if getattr(report, "resource", "") == resource.resource]
    assert not [one for one in reports if isinstance(one, ResourceReported) and one.state is ResourceState.FAILED]
    texts = {report.key: report.text for report in reports if isinstance(report, WarningChanged)}
    return {key: text for key, text in texts.items() if text and key != PROTECTION_KEY}


def warning(site, resource, key):
    wait_until(lambda: key in warnings_of(site, resource), f"it warns of {key}", limit_s=TIMEOUT_S / 3)
    return warnings_of(site, resource)[key]


def recovers(site, resource, key):
    wait_until(lambda: key not in warnings_of(site, resource), f"{key} has ended", limit_s=TIMEOUT_S / 3)


@contextlib.contextmanager
def clients(site, port, request=""):
    argv = [*site.inside, sys.executable, "-c", CLIENTS, FIRST, str(port), request]
    with subprocess.Popen(argv, stdin=subprocess.PIPE):
        yield


def psql(site, *queries, user="postgres"):
    commands = [word for query in queries for word in ("-c", query)]
    argv = ["psql", "-XAtq", "-h", site.disk / "pg", "-U", user, "-d", "postgres", *commands]
    return site.run("runuser", "-u", "postgres", "--", *argv, cwd="/")


def mariadb(site, query):
    return site.run("mariadb", "-pword", "-NS", site.disk / "mariadb/mariadb.sock", "-e", query)


def redis(site, *words):
    return site.run("redis-cli", "-h", FIRST, "-a", "a word", *words)


@pytest.mark.parametrize("name", [pytest.param(name, marks=needs(**{row[0]: row[0]})) for name, row in LIMITED.items()])
def test_a_server_at_its_connection_limit_is_busy(site, name):
    _, port, make = LIMITED[name]
    server = site.online(make(site))

    with clients(site, port, "GET /" if port == 80 else ""):
        warning(site, server, "server-busy")

    recovers(site, server, "server-busy")


@needs(mosquitto="mosquitto")
def test_a_stopped_server_is_dead_although_it_has_clients(site):
    server = site.online(LIMITED["mosquitto"][2](site))
    with clients(site, 1883):
        warning(site, server, "server-busy")

        os.kill(int(re.findall(r"pid=(\d+)", site.run("ss", "-ltnp", "sport", "1883"))[0]), signal.SIGSTOP)

        assert "is_alive of the script failed" in site.failure(server)


@needs(mariadbd="mariadb-server")
def test_mariadb_settings_and_lockout(site):
    key = "durability:innodb_flush_log_at_trx_commit"
    server = site.online(script(site, "mariadb", MARIADB + "innodb-flush-log-at-trx-commit=0", Initialize=1, **OFTEN))
    assert [key] == list(warnings_of(site, server))

    mariadb(site, "alter user root@localhost identified by 'word'; set global innodb_flush_log_at_trx_commit = 1")
    recovers(site, server, key)
    mariadb(site, "drop user mysql@localhost; set global innodb_flush_log_at_trx_commit = 2")
    text = warning(site, server, "server-locked-out")
    assert "Access denied" in text

    mariadb(site, text.rpartition(": ")[2])
    recovers(site, server, "server-locked-out")
    assert "is 2" in warning(site, server, key)


@needs(redis_server="redis-server")
def test_redis_settings_scripts_and_lockout(site):
    settings = 'requirepass "a word"\nno-appendfsync-on-rewrite yes\nlua-time-limit 50'
    server = site.online(script(site, "redis", settings, **OFTEN))
    assert ["durability:no-appendfsync-on-rewrite"] == list(warnings_of(site, server))
    redis(site, "config", "set", "appendonly", "no")
    warning(site, server, "durability:appendonly")

    with clients(site, 6379, 'AUTH "a word"\r\nEVAL "while true do end" 0\r\n'):
        assert "-BUSY" in warning(site, server, "server-busy")
    wait_until(lambda: "NOTBUSY" in redis(site, "script", "kill"), "no script runs")
    recovers(site, server, "server-busy")

    (site.disk / "redis/dump.rdb").mkdir()
    redis(site, "bgsave")
    assert "MISCONF" in warning(site, server, "refuses")

    redis(site, "config", "set", "requirepass", "other")
    assert "WRONGPASS" in warning(site, server, "server-locked-out")
    defaults = {"Folder": "redis", "Port": 6379, "Program": "redis-server", "User": "redis"}
    site.driver.send(OpenResource(spec=replace(server, private={**defaults, **server.private, "Password": "other"})))
    recovers(site, server, "server-locked-out")


@needs(redis_server="redis-server")
def test_redis_is_pending_for_as_long_as_its_loading_advances(site):
    settings = 'requirepass "a word"\nkey-load-delay 20000\nloading-process-events-interval-bytes 1024'
    server = site.online(script(site, "redis", settings))
    redis(site, "eval", "for n = 1, 500 do redis.call('set', n, redis.sha1hex(n)) end", "0")
    redis(site, "bgrewriteaof")
    wait_until(lambda: "aof_rewrite_in_progress:0" in redis(site, "info"), "the file is rewritten")
    site.offline(server)

    site.online(replace(server, pending_timeout_ms=6_000))

    assert redis(site, "dbsize") == "500"
    assert not warnings_of(site, server)


def test_session_directory_with_a_changed_token(site):
    server = site.online(script(site, "session_directory", **OFTEN))

    (site.disk / "sessions/token").write_text("new")

    assert "401" in warning(site, server, "server-locked-out")


@needs(psql="postgresql")
def test_postgresql_settings_and_lockout(site):
    values = {
        "DataFolder": "pg",
        "Initialize": 1,
        "HealthQuery": "select pg_sleep(0.3)",
        "looks_alive_interval_ms": 700,
    }
    server = site.online(with_defaults(site, "PostgreSQL", **values))
    unsafe = ("alter system set fsync = off", "alter system set synchronous_commit = off", "select pg_reload_conf()")
    psql(site, *unsafe, "alter role postgres set statement_timeout = 200")
    warning(site, server, "durability:fsync")
    warning(site, server, "durability:synchronous_commit")

    psql(site, "set statement_timeout = 0", "alter role postgres nologin")

    assert "not permitted to log in" in warning(site, server, "server-locked-out")
    site.offline(server)
    site.online(server)


@needs(mariadbd="mariadb-server", redis_server="redis-server")
@pytest.mark.parametrize(
    ("name", "text", "named"),
    [
        ("mariadb", "[mysqld]\nskip-innodb-doublewrite\nlog-bin", "sync_binlog is 0"),
        ("redis", "no-appendfsync-on-rewrite yes", "rewrite is yes"),
    ],
)
def test_an_unsafe_configuration_file_is_accepted_with_a_warning(site, name, text, named):
    (site.disk / "conf").write_text(text + "\n")

    result = rejected("Generic Script", disk=site.disk, ScriptFilepath=f"{SCRIPTS}/{name}.py", ConfigFile="conf")

    assert named in split_remarks([result])[1][Remark.UNSAFE]


@needs(rabbitmqctl="rabbitmq-server")
def test_rabbitmq_records_its_disabled_feature_flags(site):
    if built_in_type("Message Queuing").fingerprint({}) != "3.10":
        pytest.skip("later versions require this flag")
    (site.disk / "queues").mkdir()
    shutil.chown(site.disk / "queues", "rabbitmq")
    (site.disk / "queues/rabbitmq-env.conf").write_text("FEATURE_FLAGS=quorum_queue\n")
    broker = site.online(site.resource("Message Queuing", Password="x", **OFTEN))

    assert "stream_queue" in warning(site, broker, "flags")
    recorded = {report.name: report.value for report in site.driver.reports if isinstance(report, PropertyChanged)}
    assert "stream_queue" in recorded["DisabledFeatureFlags"]
    assert recorded["Version"] == "3.10"
