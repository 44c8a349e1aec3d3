"""Kerberos: a client logs in to a virtual server with one ticket from a real KDC, before and after a failover."""

import os
import shutil
import subprocess

import pytest

from cluster_cli.lab.cluster import run_cli
from cluster_cli.lab.lab import NETWORK, eventually

ADDRESS, KEYTAB = f"{NETWORK}.231", "/run/shop.keytab"
SETTINGS = """
[libdefaults]
default_realm = LAB.TEST
dns_canonicalize_hostname = false
dns_lookup_kdc = false
default_ccache_name = {directory}/tickets
default_rcache_name = none:
[realms]
LAB.TEST = {{
kdc = {kdc}
database_name = {directory}/principals
key_stash_file = {directory}/stash
}}
"""

pytestmark = pytest.mark.skipif(
    not all(map(shutil.which, ("krb5kdc", "kadmin.local", "gss-server"))), reason="MIT Kerberos is not installed"
)


def test_the_identity_follows_the_name(cluster, tmp_path):
    first, second, third = cluster.lab.nodes
    settings = tmp_path / "krb5.conf"
    settings.write_text(SETTINGS.format(directory=tmp_path, kdc=third.address))
    env = {**os.environ, "KRB5_CONFIG": str(settings), "KRB5_KDC_PROFILE": str(settings)}

    def sh(line, enter=cluster.lab.enter_client):
        return (
            subprocess.run(enter("sh", "-ec", line), env=env, capture_output=True, timeout=60, check=False).returncode
            == 0
        )

    for node in (first, second):
        assert sh(f"mount --bind {settings} /etc/krb5.conf", node.enter)
    assert sh(
        "kdb5_util create -s -P master; kadmin.local ank -pw word ann; kadmin.local ank -randkey host/shop.lab.test"
    )
    assert sh(f"kadmin.local ktadd -k {KEYTAB} host/shop.lab.test", first.enter)
    assert sh("krb5kdc -P /run/kdc.pid", third.enter)
    cluster.command("group", "KRB", "/create")
    cluster.command("group", "KRB", "/setowners:NODE1,NODE2")
    resources = {
        "KRB IP": ("IP Address", f"Address={ADDRESS}", "SubnetMask=255.255.255.0"),
        "KRB Name": ("Network Name", "Name=SHOP", f"Keytab={KEYTAB}", "RequireKerberos=1"),
        "KRB Server": ("Generic Application", f"CommandLine=gss-server -keytab {KEYTAB} host@shop.lab.test"),
    }
    for name, (kind, *values) in resources.items():
        cluster.command("res", name, "/create", "/group:KRB", f"/type:{kind}", "/priv", *values)
    cluster.command("res", "KRB Name", "/adddep:KRB IP")
    cluster.command("res", "KRB Server", "/adddep:KRB Name")
    cluster.command("res", "KRB Name", f"/addcryptocheckpoints:{KEYTAB}")
    cluster.command("group", "KRB", "/on:NODE1", "/wait:60")
    log_in = f"timeout 5 gss-client {ADDRESS} host@shop.lab.test hello"
    assert not sh(log_in)
    assert sh("echo word | kinit ann")
    eventually(lambda: sh(log_in), "ann logs in")
    eventually(lambda: "NODE1" in cluster.command("res", "KRB Name", "/cryptochk"), "the keys are saved")

    first.crash()
    eventually(lambda: sh(log_in), "ann logs in at the next node", timeout_s=60)

    assert sh("kadmin.local cpw -randkey host/shop.lab.test")
    cluster.command("res", "KRB Name", "/prop", "RestartAction=0", on=second)
    cluster.command("res", "KRB Name", "/off", "/wait:60", on=second)
    assert "the realm does not accept the keys" in run_cli(second.socket, ["res", "KRB Name", "/on", "/wait:60"]).stdout
    cluster.command("group", "KRB", "/off", "/wait:60", on=second)
    for args in (*(("res", name) for name in reversed(resources)), ("group", "KRB")):
        cluster.command(*args, "/delete", on=second)
    assert sh("kill $(cat /run/kdc.pid)", third.enter)
    assert sh("umount /etc/krb5.conf", second.enter)
