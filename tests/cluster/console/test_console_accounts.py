"""Console sign-in through PAM, with accounts and a PAM configuration that only one node of the lab sees."""

from __future__ import annotations

import json
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from cluster_cli.lab.lab import eventually
from tests.adapters.resources.types.conftest import needs

pytestmark = needs(curl="curl")
NAMES = ("alice", "bob", "carol", "erin")


@pytest.fixture
def etc(cluster, tmp_path):
    """Account files mounted over those of NODE3. carol has no password, and erin may only sign in locally."""
    node = cluster.lab[3]
    hashed = subprocess.check_output(["openssl", "passwd", "-6", "right"], text=True).strip()
    files = {
        "passwd": "root:x:0:0::/:\n" + "".join(f"{name}:x:{4001 + at}:4000::/:\n" for at, name in enumerate(NAMES)),
        "group": "root:x:0:\nclussvc:x:4000:\n",
        "shadow": "".join(f"{name}:{'' if name == 'carol' else hashed}:1::::::\n" for name in NAMES),
        "access.conf": "-:erin:ALL EXCEPT LOCAL\n",
        "pam.d/clussvc": "auth required pam_unix.so nullok\naccount required pam_unix.so\n"
        f"account required pam_access.so accessfile={tmp_path}/access.conf\n",
    }
    (tmp_path / "pam.d").mkdir()
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    mounted = ("passwd", "group", "shadow", "pam.d")
    assert node.run("readlink", "/proc/self/ns/mnt").stdout.strip() != str(Path("/proc/self/ns/mnt").readlink())
    for name in mounted:
        assert node.run("mount", "--bind", str(tmp_path / name), f"/etc/{name}").returncode == 0
    cluster.command("/priv", "ConsolePort=3345", "ConsolePasswords=1")
    yield tmp_path
    node.run("umount", *(f"/etc/{name}" for name in mounted))
    cluster.command("/priv:ConsolePort,ConsolePasswords", "/usedefault")


def test_password_sign_in_and_session_expiry(cluster, etc):
    node = cluster.lab[3]
    origin = f"https://{node.address}:3345"

    def post(path, body, visit=""):
        headers = ("-H", f"Origin: {origin}", "-H", f"Authorization: Bearer {visit}")
        args = ("curl", "-sk", "--noproxy", "*", *headers, "-d", json.dumps(body), origin + path)
        return json.loads(subprocess.run(cluster.lab.enter_client(*args), capture_output=True).stdout or "{}")

    def enter(account, password):
        return post("/enter", {"account": account, "password": password}).get("ok", {}).get("pass")

    def works(visit):
        return "ok" in post("/ask", {"ask": ["Node", "status"]}, visit)

    eventually(lambda: post("/enter", {}).get("passwords"), "the console accepts passwords")
    refused = [("carol", "whatever"), ("erin", "right"), ("hunter-typed-as-name", "x"), *[("bob", "wrong")] * 3]
    with ThreadPoolExecutor(len(refused)) as pool:
        attempts = [pool.submit(enter, *each) for each in refused]
        eventually(lambda: any(each.done() for each in attempts), "the first attempt is refused")
        alice = enter("alice", "right")
        assert works(alice)
    assert [each.result() for each in attempts] == [None] * len(refused)

    bob = enter("bob", "right")
    listed = cluster.query("/sessions", on=cluster.lab[1])["sessions"]
    assert [(each["who"], each["node"]) for each in listed] == [("alice", "NODE3"), ("bob", "NODE3")]
    (etc / "passwd").write_text((etc / "passwd").read_text().replace("alice:", "gone:"))
    assert (works(alice), works(bob)) == (False, True)
    (etc / "shadow").write_text((etc / "shadow").read_text().replace("bob:", "bob:!"))
    assert not works(bob)
    (etc / "shadow").write_text((etc / "shadow").read_text().replace("bob:!", "bob:"))
    for ending in (("/endsession:bob",), ("admincert", "bob", "/revoke")):
        bob = enter("bob", "right")
        assert works(bob)
        cluster.command(*ending, on=cluster.lab[1])
        eventually(lambda bob=bob: not works(bob), "the session ends")

    cluster.command(f"/backup:{etc}/b.zip", "/unencrypted", on=cluster.lab[2])
    history = cluster.command("events", "/limit:60", on=cluster.lab[2])
    for reported in (
        "with a password (alice)",
        "a password for erin was refused",
        "An unencrypted backup with all keys",
        "was ended",
    ):
        assert reported in history
    assert "hunter" not in history + node.log.read_text()
