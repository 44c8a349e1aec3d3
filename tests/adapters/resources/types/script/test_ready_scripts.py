"""The bundled resource scripts, each with its real server."""

import shutil
import sys

import pytest

from clussvc.model.monitor_messages import ResourceLogged
from clussvc.plugin.commands.templates import SCRIPTS
from clussvc.resources.types.script.generic_script import GenericScript
from tests.adapters.resources.types.conftest import FIRST, SECOND, needs, refusal
from tests.waiting import wait_until


def script(site, name, settings="", **values):
    if settings:
        (site.disk / f"{name}.conf").write_text(settings)
        values["ConfigFile"] = f"{name}.conf"
    return site.resource("Generic Script", ScriptFilepath=f"{SCRIPTS}/{name}.py", **values)


def is_of(report, resource):
    return isinstance(report, ResourceLogged) and report.resource == resource.resource


@pytest.mark.parametrize("name", ["nginx", "haproxy", "redis", "mariadb", "mosquitto", "synced_folder"])
def test_check_and_ready(name, monkeypatch):
    path = f"{SCRIPTS}/{name}.py"
    assert refusal("Generic Script", ScriptFilepath=path) == ""
    assert "is 'http'" in refusal("Generic Script", ScriptFilepath=path, Port="http", Folder="http")
    monkeypatch.setenv("PATH", "/nowhere")
    assert "install the package" in GenericScript.ready({"ScriptFilepath": path})[0]


@needs(nginx="nginx", haproxy="haproxy", curl="curl")
def test_nginx_behind_haproxy(site):
    assert 'unknown directive "evnts"' in site.fails(script(site, "nginx", "evnts {}"))
    assert "frontent" in site.fails(script(site, "haproxy", "frontent web\n"))
    server = f"listen {SECOND}:80; if (-f {site.disk}/ill) {{ return 503; }} return 200 hello;"
    server += f" }} server {{ listen {SECOND}:81; location / {{ proxy_pass http://{SECOND}:82; }}"
    settings = f"pid /run/nginx.pid; error_log stderr; events {{}} http {{ access_log off; server {{ {server} }} }}"
    web = site.online(script(site, "nginx", settings, at=SECOND, is_alive_interval_ms=200, FailOnServerError=1))
    proxy = site.online(
        script(site, "haproxy", f'listen web\n bind "${{CLUSSVC_ADDRESS}}:80"\n server a {SECOND}:80\n')
    )
    assert site.curl(f"http://{FIRST}/") == "hello"
    site.offline(proxy)
    site.offline(web)

    site.online(web)
    (site.disk / "ill").touch()
    assert "503" in site.failure(web)
    site.kill(web)

    # A backend that is down or hangs does not fail nginx.
    for problem in ("502", "does not answer"):
        proxy = site.online(script(site, "nginx", settings, at=SECOND, Port=81))
        assert any(problem in getattr(each, "text", "") for each in site.driver.reports if is_of(each, proxy))
        site.kill(proxy)
        if problem == "502":
            code = f"import socket, signal; s = socket.create_server(('{SECOND}', 82)); signal.pause()"
            site.online(site.resource("Generic Application", CommandLine=f'{sys.executable} -c "{code}"'))
            wait_until(lambda: ":82 " in site.run("ss", "-ltn"), "the backend listens")


@needs(redis_server="redis-server")
def test_redis(site):
    redis, client = site.online(script(site, "redis", "requirepass word")), ("redis-cli", "-h", FIRST, "-a", "word")
    site.run(*client, "set", "key", "kept")
    site.kill(redis)
    site.online(redis)
    assert site.run(*client, "get", "key") == "kept"
    site.offline(redis)
    assert "chown -R nobody: " in site.fails(script(site, "redis", User="nobody"))

    site.online(script(site, "session_directory", Port=6379))
    assert "Address already in use" in site.fails(redis)


@needs(redis_server="redis-server")
def test_redis_warns_if_it_refuses_clients_for_lack_of_a_password(site):
    redis = site.online(script(site, "redis"))

    assert any("requirepass" in each.text for each in site.driver.reports if is_of(each, redis))


@needs(redis_server="redis-server")
@pytest.mark.parametrize("name", ["dump.rdb", "my shop.rdb"])
def test_redis_never_destroys_a_snapshot(site, name):
    client, folder = ("redis-cli", "-h", FIRST), site.disk / "redis"
    (site.disk / "names.conf").write_text(f'# "\nDBfilename "{name}"\n')
    redis = site.online(script(site, "redis", f"protected-mode no\ninclude {site.disk}/names.conf"))
    site.run(*client, "mset", "a", "1", "b", "2", "c", "3")
    site.offline(redis)
    three_keys = (folder / name).read_bytes()
    shutil.rmtree(folder / "appendonlydir")

    (folder / name).rename(folder / "6379.rdb")
    assert f"rename it to {name}" in site.fails(redis)
    (folder / "6379.rdb").rename(folder / name)
    site.online(redis)
    assert site.run(*client, "dbsize") == "3"
    site.run(*client, "set", "d", "4")
    site.kill(redis)
    site.online(redis)
    assert site.run(*client, "dbsize") == "4"
    site.offline(redis)
    site.offline(site.online(redis))
    assert not list(folder.glob("*.ignored-*"))

    (folder / name).write_bytes(three_keys)  # A backup is copied in beside the append-only file.
    site.offline(site.online(redis))
    assert [each.read_bytes() for each in folder.glob("*.ignored-*")] == [three_keys]
    assert any("To load it" in each.text for each in site.driver.reports if is_of(each, redis))


@needs(mariadbd="mariadb-server")
def test_mariadb(site):
    assert "Initialize=1" in site.fails(script(site, "mariadb"))
    server = site.online(script(site, "mariadb", "[mariadbd]\ninnodb_log_file_size=8M\n", Initialize=1))
    client = ("mariadb", "-NS", site.disk / "mariadb/mariadb.sock", "-e")
    site.run(*client, "create database d; create table d.t as select 'kept' as c")
    site.kill(server)
    site.online(server)
    assert site.run(*client, "select c, @@bind_address from d.t").split() == ["kept", FIRST]
    assert site.run(*client, "select @@character_set_server") == "utf8mb4"
    assert site.run(*client, "select @@tmpdir") == str(site.disk / "mariadb")
    site.offline(server)
    chosen = f"character_set_server=latin2\ntmpdir={site.disk}/mariadb/d"
    site.online(script(site, "mariadb", f"[mysqld]\ninnodb_log_file_size=8M\n{chosen}\n"))
    assert site.run(*client, "select @@character_set_server") == "latin2"
    assert site.run(*client, "select @@tmpdir") == str(site.disk / "mariadb/d")


@needs(mosquitto="mosquitto mosquitto-clients")
def test_mosquitto(site):
    broker, topic = site.online(script(site, "mosquitto", "allow_anonymous true")), ("-h", FIRST, "-t", "t", "-q", "1")
    site.run("mosquitto_sub", *topic, "-c", "-i", "absent", "-E")
    site.run("mosquitto_pub", *topic, "-m", "kept for you")
    stored = site.disk / "mosquitto/mosquitto.db"
    wait_until(lambda: stored.exists() and b"kept for you" in stored.read_bytes(), "it is written")
    site.kill(broker)
    site.online(broker)
    assert site.run("mosquitto_sub", *topic, "-c", "-i", "absent", "-C", "1", "-W", "30") == "kept for you"
    site.offline(broker)


@needs(curl="curl")
def test_sessions_survive_a_kill(site):
    directory = site.online(script(site, "session_directory"))
    token = (site.disk / "sessions/token").read_text()

    def ask(method, path, server="", token=token):
        return site.curl("-X", method, "-H", f"Authorization: Bearer {token}", "-d", server, f"{FIRST}:3390/{path}")

    assert [ask("PUT", "sessions/CORP%5CJ%C3%BCrgen", "ts1"), ask("PUT", "sessions/ann", "ts2")] == ["ts1", "ts2"]
    site.kill(directory)
    site.online(directory)
    assert ask("PUT", "sessions/corp%5Cj%C3%9Crgen", "ts2") == "ts1"
    assert [ask("DELETE", "servers/TS2"), ask("GET", "sessions/ann")] == ["1", "no session"]
    assert "Authorization" in ask("GET", "sessions/ann", token="guess")
    assert "at most" in ask("PUT", "sessions/ann", "x" * 300)
