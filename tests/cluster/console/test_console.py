"""Authentication and roles of the web console on real nodes. ``test_console_journey.py`` tests its pages."""

from __future__ import annotations

import json
import subprocess

import pytest

from cluster_cli.console import main
from cluster_cli.lab.lab import eventually
from tests.adapters.resources.types.conftest import needs

pytestmark = [pytest.mark.suite("services"), needs(curl="curl")]


def test_authentication_and_roles(cluster, tmp_path):
    node = cluster.lab[3]
    origin = f"https://{node.address}:3345"

    def post(path, body, *more, visit="", source=origin):
        headers = ("-H", f"Origin: {source}", "-H", f"Authorization: Bearer {visit}")
        args = ("curl", "-sk", "--noproxy", "*", *headers, "-d", json.dumps(body), *map(str, more), origin + path)
        return json.loads(subprocess.run(cluster.lab.enter_client(*args), capture_output=True).stdout or "{}")

    link = {"ticket": cluster.command("/console", on=node).strip().partition("=")[2]}
    assert "own pages" in post("/enter", link, source="https://elsewhere.example")["error"]
    root = post("/enter", link)["ok"]["pass"]
    assert "already used" in post("/enter", link)["error"]
    assert "has ended" in post("/ask", {"ask": ["Node", "status"]}, visit="guess")["error"]
    export = {"command": "config export", "values": {"file": f"{tmp_path}/x"}}
    assert "in a terminal" in post("/ask", {"commands": [export]}, visit=root)["error"]
    # This process has yet to import what they need.
    for download, values in (("config backup", {"unencrypted": True}), ("log bundle", {})):
        command = {"command": download, "values": {"file": {"name": "x.zip"}, **values}}
        assert post("/ask", {"commands": [command]}, visit=root)["ok"]["content"]
    assert "is malformed" in post("/ask", [1], visit=root)["error"]

    cluster.command("admincert", "ann", "/role:read-only", f"/folder:{tmp_path}")
    ann = post("/enter", {}, "--cert", tmp_path / "certificate.pem", "--key", tmp_path / "key.pem")["ok"]["pass"]
    assert len(post("/ask", {"ask": ["Node", "status"]}, visit=ann)["ok"]) == 3
    stop = {"command": "group stop", "values": {"group": "WEB"}}
    assert "operator" in post("/ask", {"commands": [stop]}, visit=ann)["error"]

    # Accounts that exist only on this lab node.
    hashed = subprocess.check_output(["openssl", "passwd", "-6", "right"], text=True).strip()
    accounts = {
        "passwd": "root:x:0:0::/:/bin/sh\nbob:x:4001:4001::/:/bin/sh\neve:x:4002:4002::/:\nold:x:4003:4001::/:\n",
        "group": "root:x:0:\nclussvc:x:4001:\n",
        "shadow": f"bob:{hashed}:1::::::\neve:{hashed}:1::::::\nold:{hashed}:1:::::1:\n",
    }
    for name, text in accounts.items():
        (tmp_path / name).write_text(text)
        node.run("mount", "--bind", str(tmp_path / name), f"/etc/{name}")
    try:
        assert "ok" not in post("/enter", {"account": "bob", "password": "right"})
        cluster.command("/priv", "ConsolePort=3345", "ConsolePasswords=1")
        eventually(lambda: post("/enter", {}).get("passwords"), "the console accepts passwords")
        assert post("/enter", {"account": "bob", "password": "right"})["ok"]["role"] == "operator"
        for account, password in (("bob", "wrong"), ("eve", "right"), ("old", "right")):
            assert "Sign-in failed" in post("/enter", {"account": account, "password": password})["error"]
    finally:
        node.run("umount", *(f"/etc/{name}" for name in accounts))
        cluster.command("/priv:ConsolePort,ConsolePasswords", "/usedefault")
    eventually(lambda: not any(each.runs(main.__name__) for each in node.processes()), "the console process has exited")
