"""Kerberos for an NFS Share, with a real KDC."""

import socket
import sys

import pytest

from tests.adapters.resources.types.conftest import FIRST, needs
from tests.adapters.resources.types.shares.test_nfs_exports import change
from tests.file_servers.nfs_site import *  # noqa: F403
from tests.file_servers.nfs_site import ANNA, client, pid_of, real, running, share, warnings, write_file
from tests.lab.nfs_client import socket_in
from tests.waiting import wait_until

pytestmark = [real, needs(krb5kdc="krb5-kdc", kinit="krb5-user", **{"kadmin.local": "krb5-admin-server"})]
HOST, ANONYMOUS = "files.lab.test", "4294967294:4294967294"
KRB5_CONF = """
[libdefaults]
default_realm = LAB.TEST
dns_canonicalize_hostname = false
[realms]
LAB.TEST = {{
kdc = 127.0.0.1
database_name = {0}/principal
key_stash_file = {0}/stash
}}
"""


@pytest.fixture
def kdc(site, tmp_path):
    write_file(site, "/etc/krb5.conf", KRB5_CONF.format(tmp_path))
    write_file(site, "/etc/hosts", f"127.0.0.1 localhost\n127.0.1.1 {HOST} {socket.gethostname()}\n")
    site.run("sh", "-ec", "rm -f /etc/krb5kdc/kdc.conf; echo anna:x:2001:2000::/:/bin/sh >>/etc/passwd")
    site.run("kdb5_util", "create", "-s", "-P", "master")
    users = "".join(f"ank -pw word {name}\n" for name in ("anna", "stranger", "host/client"))
    site.run("kadmin.local", input=f"{users}ank -randkey nfs/{HOST}\n")
    with running(site, "krb5kdc", "-n") as process:
        wait_until(lambda: "127.0.0.1:88" in site.run("ss", "-lun").replace("0.0.0.0", "127.0.0.1"), "the KDC runs")
        yield process


def new_keys(site):
    site.run("kadmin.local", "ktadd", "-k", site.disk / "new", f"nfs/{HOST}")
    (site.disk / "new").replace(site.disk / "keytab")


def rights(site, user, *, log_in=True):
    tickets = ("env", f"KRB5CCNAME={site.disk}/{user.replace('/', '-')}.tickets")
    if log_in:
        site.run(*tickets, "kinit", user, input="word\n")
    return site.run(*tickets, sys.executable, "-m", "tests.lab.nfs_kerberos_client", FIRST, HOST, "/data")


def test_users_are_mapped_whatever_the_node_is_set_to_and_keys_can_be_replaced(site, kdc):
    write_file(site, "/etc/idmapd.conf", "[General]\nDomain = other\n[Translation]\nMethod = static\n")
    new_keys(site)
    nfs = site.online(share(site, Keytab="keytab", SecurityFlavors=("krb5",)))
    assert [rights(site, user) for user in ("anna", "stranger", "host/client")] == ["2001:2000", ANONYMOUS, ANONYMOUS]
    assert (client(site).rights("/data"), warnings(site, nfs)) == ("none", {})
    new_keys(site)
    assert rights(site, "anna") == "2001:2000"
    change(site, nfs, ShareAccess=(f"data {ANNA}(ro,sec=sys) *(rw,sec=krb5p)",))
    wait_until(lambda: client(site).rights("/data") == "read", "the new flavors apply")
    assert rights(site, "anna") == "none"


def test_the_server_starts_and_serves_without_the_kdc(site, kdc):
    new_keys(site)
    nfs = site.online(share(site, Keytab="keytab", SecurityFlavors=("krb5",)))
    assert rights(site, "anna") == "2001:2000"
    site.kill(nfs)
    kdc.kill()
    kdc.wait()
    with socket_in(pid_of(site), "127.0.0.1", socket.SOCK_DGRAM) as silent:
        silent.bind(("127.0.0.1", 88))
        site.online(nfs)
        change(site, nfs, FurtherShares=("hr=hr",))  # Ganesha handles signals only after its whole start.
        assert rights(site, "anna", log_in=False) == "2001:2000"
        silent.setblocking(False)
        with pytest.raises(BlockingIOError):
            silent.recv(1)


def test_a_missing_keytab_is_a_warning(site, kdc):
    access = (f"data {ANNA}(ro) *(rw,sec=krb5)",)
    nfs = site.online(share(site, Keytab="keytab", ShareAccess=access, is_alive_interval_ms=200))
    assert (rights(site, "anna"), client(site).rights("/data")) == ("refused", "read")
    assert "cannot be read" in warnings(site, nfs)["keytab"]
    new_keys(site)
    site.offline(nfs)
    site.online(nfs)
    assert rights(site, "anna") == "2001:2000"
