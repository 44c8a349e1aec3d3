"""smbtorture: what passes on a Samba server configured by hand also passes on a clustered share after a move.

Run with ``-s`` to see the counts.
"""

from __future__ import annotations

import re
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

import pytest

from cluster_cli.lab.lab import NETWORK, eventually
from tests.adapters.resources.types.conftest import needs
from tests.file_servers.samba_cluster import ADDRESS, PASSWORD, samba_cluster

pytestmark = needs(smbd="samba", smbclient="smbclient", smbtorture="samba-testsuite")

SUITES = (
    *("connect", "tcon", "read", "rw", "create", "mkdir", "dir", "rename", "getinfo", "setinfo", "lock", "streams"),
    *("acls", "sharemode", "delete-on-close-perms", "maximum_allowed", "fileid", "winattr", "timestamps", "compound"),
)
PLAIN_ADDRESS, PLAIN = f"{NETWORK}.211", "/srv/plain"
PLAIN_SETTINGS = f"""
[global]
interfaces = {PLAIN_ADDRESS}
bind interfaces only = yes
private dir = {PLAIN}/run
state directory = {PLAIN}/run
lock directory = {PLAIN}/run
cache directory = {PLAIN}/run
pid directory = {PLAIN}/run
ncalrpc dir = {PLAIN}/run/ncalrpc
log file = {PLAIN}/run/log
""" + "".join(
    f"""
[{suite}]
path = {PLAIN}/disk/{suite}
read only = no
vfs objects = streams_xattr acl_xattr
map acl inherit = yes
"""
    for suite in SUITES
)
"""The usual settings for ACLs and streams. Writing through is left off, so that a failure which it causes shows."""


@pytest.fixture(scope="module")
def files(directory):
    """Both servers, on one node and on ext4. Each suite has its own share, so that its leftovers harm no other."""
    with samba_cluster(directory, "ext4") as made:
        for suite in SUITES:
            made.shell(f"install -d -o anna -m 777 /srv/FILES/torture/{suite}")
        made.share("torture", "ShareSubDirs=1", "WindowsAcls=1", "Streams=1")
        made.move()
        (directory / "plain.conf").write_text(PLAIN_SETTINGS)
        made.shell(f"mkdir -p {PLAIN}/run {PLAIN}/disk; mount -o loop {made.image('plain', 'ext4')} {PLAIN}/disk")
        made.shell(f"cd {PLAIN}/disk; install -d -o anna -m 777 {' '.join(SUITES)}")
        made.shell(f"ip address add {PLAIN_ADDRESS}/24 dev eth0")
        made.add_user("anna", str(directory / "plain.conf"))
        made.shell(f"setsid smbd --daemon -s {directory}/plain.conf </dev/null >/dev/null 2>&1")
        probe = ("smbclient", f"//{PLAIN_ADDRESS}/connect", "-U", f"anna%{PASSWORD}", "-c", "ls")
        eventually(lambda: "blocks available" in made.run(*probe), "plain Samba responds")
        yield made


@pytest.fixture(scope="module")
def totals():
    counts = {"plain": Counter(), "clustered": Counter()}
    yield counts
    print(f"\nall suites: {counts}")


def torture(files, address, suite):
    """Return the outcome of each subtest, and the output."""
    words = ("smbtorture", f"//{address}/{suite}", "-U", f"anna%{PASSWORD}", "--seed=1", f"smb2.{suite}")
    output = files.run(*words, timeout_s=800)
    found = re.findall(r"^(success|failure|error|skip): (.*?)(?: \[)?$", output, re.MULTILINE)
    return {name: outcome for outcome, name in found}, output


@pytest.mark.parametrize("suite", SUITES)
def test_what_passes_on_plain_samba_passes_on_a_clustered_share(files, totals, suite):
    with ThreadPoolExecutor() as pool:
        (plain, said), (ours, output) = pool.map(lambda at: torture(files, at, suite), (PLAIN_ADDRESS, ADDRESS))
    totals["plain"].update(plain.values())
    totals["clustered"].update(ours.values())
    print(f"smb2.{suite}: plain {dict(Counter(plain.values()))}, clustered {dict(Counter(ours.values()))}")

    assert plain and "Establishing SMB2 connection failed" not in said, said
    assert [] == [name for name in plain if plain[name] == "success" and ours.get(name) != "success"], output
    assert files.owner.name == files.cluster.group("FILES", on=files.owner).node
