"""Servers and bundled scripts do not let another user direct what root reads, writes or runs."""

import os
import pwd
import shutil
import socket
from dataclasses import replace

import pytest

from tests.adapters.resources.types.conftest import FIRST, needs, rejected
from tests.adapters.resources.types.script.test_ready_scripts import script
from tests.waiting import wait_until

USER = "daemon"


def users_directory(path, user=USER):
    path.mkdir(0o755)
    shutil.chown(path, user)
    return path


def users_link(link, target, user=USER):
    link.symlink_to(target)
    os.lchown(link, pwd.getpwnam(user).pw_uid, -1)


@pytest.fixture
def key(site):
    """A file that only root can read, alone in its directory."""
    path = site.disk / "roots/key"
    path.parent.mkdir(0o755)
    path.touch(0o600)
    path.write_text("requirepass MARK\n")
    return path


@needs(cupsd="cups", lpstat="cups-client")
@pytest.mark.parametrize("given", ["spool", "spool/settings"])
def test_the_spooler_refuses_a_directory_of_another_user(site, given):
    (site.disk / given).parent.mkdir(exist_ok=True)
    users_directory(site.disk / given)

    assert f"{given} belongs to another user" in site.fails(site.resource("Print Spooler"))


def test_the_coordinator_refuses_a_directory_of_another_user(site, key):
    users_link(users_directory(site.disk / "transactions") / "log.db", key.with_name("new"))
    values = {"Databases": ("a=postgresql://127.0.0.1/a",), "Token": "open-sesame"}

    detail = site.fails(site.resource("Distributed Transaction Coordinator", **values))

    assert "log.db is a symbolic link of the user" in detail
    assert not key.with_name("new").exists()


def test_the_session_directory_refuses_a_directory_of_another_user(site, key):
    users_link(users_directory(site.disk / "sessions") / "token", key.with_name("new"))

    assert "sessions belongs to another user" in site.fails(script(site, "session_directory"))
    assert not key.with_name("new").exists()


@needs(nginx="nginx", haproxy="haproxy")
@pytest.mark.parametrize("name", ["nginx", "haproxy"])
def test_a_server_of_root_refuses_the_configuration_of_another_user(site, name):
    resource = script(site, name, "invalid\n")
    shutil.chown(site.disk / f"{name}.conf", USER)

    assert f"{name}.conf belongs to another user" in site.fails(resource)
    assert f"{name}.conf belongs to another user" in rejected("Generic Script", disk=site.disk, **resource.private)


@needs(redis_server="redis-server")
def test_redis_has_no_file_of_root_renamed(site, key):
    folder = users_directory(site.disk / "redis", "redis")
    (folder / "appendonly.aof").touch()
    users_link(folder / ".snapshot-at-offline", "none", "redis")

    assert "must be a file name" in site.fails(script(site, "redis", f"dbfilename {key}\n"))
    assert [key] == list(key.parent.iterdir())


@needs(redis_server="redis-server")
def test_redis_has_no_file_of_root_read(site, key):
    assert f"{key} was chosen by the user redis" in site.fails(script(site, "redis", f"include {key}\n"))


@needs(mariadbd="mariadb-server")
def test_root_does_not_log_in_at_the_socket_of_another_server(site, key):
    settings = "[mariadbd]\ninnodb_log_file_size=8M\n"
    server = site.online(script(site, "mariadb", settings, Initialize=1, is_alive_interval_ms=200))
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(key.with_name("socket")))
        key.with_name("socket").chmod(0o777)
        users_link(site.disk / "mariadb/link", key.with_name("socket"), "mysql")
        (site.disk / "mariadb/link").replace(site.disk / "mariadb/mariadb.sock")

        assert "is not a socket of the user mysql" in site.failure(server)


@needs(curl="curl")
def test_the_web_server_serves_only_what_the_owner_of_a_link_can_read(site, key):
    home = users_directory(site.disk / "home")
    release = users_directory(home / "1")
    users_link(home / "current", "1")
    (release / "index.html").write_text("hello")
    users_link(release / "key", key)
    users_link(users_directory(release / "inner") / "index.html", key)
    os.mkfifo(release / "fifo")
    (users_directory(release / "plain") / "note.txt").touch()
    site.online(script(site, "web_server", Address=FIRST, DocumentRoot=f"{home}/current"))

    def get(path):
        return site.curl("--max-time", "20", "--location", "--include", f"http://{FIRST}/{path}")

    assert get("").endswith("hello")
    assert "text/html" in get("index.html")
    assert "note.txt" in get("plain")
    assert ["404"] * 3 == [get(path).split()[1] for path in ("key", "inner/", "fifo")]


def test_the_template_does_not_write_through_a_link(site, key):
    state = users_directory(site.disk / "home") / "state"
    users_link(state, key)

    template = site.online(script(site, "template", StateFile=str(state)))
    state.unlink()
    state.parent.rmdir()
    users_link(state.parent, key.parent)
    key.with_name("state").touch()
    site.offline(template)

    assert "MARK" in key.read_text()
    assert key.with_name("state").exists()


@needs(rsync="rsync")
def test_a_folder_of_a_user_is_synced_as_that_user(site, key):
    here, there = users_directory(site.disk / "A"), users_directory(site.disk / "B")
    (here / ".synced").touch()
    (there / "old").touch()
    users_link(there / ".replaced", key.parent)

    def synced(**values):
        values |= {"Folder": str(here), "Nodes": "A, B", "Target": f"{site.disk}/{{node}}"}
        return replace(script(site, "synced_folder", **values), node_name="A")

    assert "Set User" in site.fails(synced())
    site.offline(site.online(synced(User=USER)))
    assert [key] == list(key.parent.iterdir())

    (there / ".replaced").unlink()
    resource = site.online(synced(User=USER))
    wait_until((there / ".synced").exists, "a round is over")
    assert USER == (there / ".synced").owner()
    (here / ".synced").unlink()
    site.offline(resource)


def test_a_fifo_as_the_ca_file_fails_a_health_check(site):
    fifo = users_directory(site.disk / "home") / "ca.pem"
    os.mkfifo(fifo)
    site.online(script(site, "web_server", Address=FIRST))
    values = {"Kind": "http", "Target": f"https://{FIRST}:80/", "CaFile": str(fifo), "StartPeriod": 0, "Fall": 1}

    assert "not a regular file" in site.fails(site.resource("Health Check", **values))
