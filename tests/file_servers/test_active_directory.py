"""File Servers that are joined to a real Active Directory domain, on a cluster of two nodes."""

from __future__ import annotations

import time
from collections.abc import Iterator

import pytest

from cluster_cli.lab.lab import Lab, eventually
from tests.file_servers.joined_server import WAIT_S, JoinedServer
from tests.lab.cluster import Cluster
from tests.lab.domain_controller import BRANCH, PASSWORD, TICKETS, USERS, DomainController

OUTAGE = "new logins of domain users may fail"


@pytest.fixture(scope="module")
def cluster(domain_lab: Lab) -> Cluster:
    cluster = Cluster(domain_lab)
    cluster.form("vm")
    domain_lab[1].run("mkdir", "/srv/shared/witness")
    cluster.command("/quorum", "/witness:/srv/shared/witness", "/force")
    return cluster


@pytest.fixture
def server(cluster: Cluster, dc: DomainController) -> Iterator[JoinedServer]:
    server = JoinedServer(cluster)
    yield server
    server.remove()


def owner_of(server: JoinedServer, path: str) -> int:
    return int(server.shell(f"stat -c %u {server.mount}/data/{path}"))


def is_frozen(server: JoinedServer, pid: int) -> bool:
    return server.shell(f"cat /proc/{pid}/wchan") in ("do_freezer_trap", "get_signal")


def keytab_works(server: JoinedServer) -> bool:
    """Return whether the domain accepts the keytab's newest key, and the keytab decrypts a new ticket."""
    script = (
        f"export KRB5_CONFIG={server.state}/krb5.conf KRB5CCNAME=/run/test-tickets; keytab={server.state}/krb5.keytab;"
        f" kinit -kt $keytab '{server.name}$' && kvno -k $keytab nfs/{server.host} cifs/{server.host}"
    )
    return not server.owner.run("sh", "-c", script).returncode


def key_version(server: JoinedServer) -> int:
    return int(server.shell(f"klist -k {server.state}/krb5.keytab | awk 'NR == 4 {{ print $1 }}'"))


def test_users_keep_their_access_and_ids_through_password_changes_and_a_crash(server, cluster, dc):
    server.join()
    eventually(
        lambda: dc.query(server.host) == [server.address], "only the group's address is registered", timeout_s=WAIT_S
    )
    server.kinit("anna")
    assert (server.smb("mkdir anna1"), server.smb("mkdir otto1", ntlm="otto")) == ("ok", "ok")
    anna = server.data("file-server", "id", server.name, "AD\\anna")
    assert owner_of(server, "anna1") == anna["id"] == 1_000_000 + int(anna["sid"].rpartition("-")[2])
    assert server.data("file-server", "id", server.name, str(anna["id"])) == anna
    assert keytab_works(server)
    assert not server.shell(f"grep -rlF {PASSWORD} /var/lib/clussvc /var/log /run/clussvc {server.state} || true")

    # The timer of winbindd changes the password without telling anybody, as wbinfo does.
    version = key_version(server)
    server.shell(f"nsenter -m -t {server.pids('smbd')[0]} wbinfo --change-secret")
    eventually(lambda: key_version(server) == version + 1, "the keytab follows", timeout_s=WAIT_S)
    assert keytab_works(server)

    # Shutting the file system down discards what is not on the disk, as a power failure would.
    lose_cache = f"import fcntl, os; fcntl.ioctl(os.open('{server.mount}', 0), 0x8004587D, bytes([2, 0, 0, 0]))"
    server.shell(f'nsenter -m -t {server.pids("smbd")[0]} wbinfo --change-secret; python3 -c "{lose_cache}"')
    crashed, server.owner = server.owner, server.lab[2]
    crashed.crash()
    eventually(lambda: server.smb("mkdir anna2") == "ok", "the old ticket works on the other node", timeout_s=WAIT_S)
    server.kinit("anna")
    assert (server.smb("mkdir anna3"), server.smb("mkdir otto2", ntlm="otto")) == ("ok", "ok")
    assert {owner_of(server, name) for name in ("anna2", "anna3")} == {anna["id"]}
    eventually(lambda: key_version(server) == version + 2, "the keytab follows", timeout_s=WAIT_S)
    crashed.boot()
    crashed.start_service()
    cluster.wait_all_up()

    server.ok("file-server", "change-password", server.name)
    assert key_version(server) == version + 3
    assert keytab_works(server)
    server.ok("file-server", "leave", server.name, *server.login())
    assert (dc.query(server.host), f"{server.name}$" in dc.tool("computer", "list")) == ([], False)
    assert (server.pids("winbindd"), server.smb("ls", ntlm="otto") == "ok") == ([], False)
    assert "MACHINE_PASSWORD" not in server.shell(f"tdbtool {server.state}/private/secrets.tdb keys")
    assert "Unix IDs" in server.refused(*server.join_words("--id-range", "50000-60000"))

    server.ok(*server.join_words())
    eventually(lambda: dc.query(server.host) == [server.address], "the new account registers", timeout_s=WAIT_S)
    assert server.smb("mkdir otto3", ntlm="otto") == "ok"
    assert owner_of(server, "otto3") == owner_of(server, "otto1")


def test_the_first_session_after_a_start_has_its_groups(server, dc):
    """No login is repeated and no account is looked up, because either would fill Samba's cache of IDs."""
    server.join()
    server.ok("file-server", "chown", server.name, "AD\\staff", "data", "--mode", "2770")
    server.kinit("anna")

    server.move()
    assert server.smb("mkdir moved") == "ok"

    dc.stop()
    server.move()
    server.wait_for_warning(OUTAGE)
    server.wait_for_winbindd()
    assert server.smb("mkdir during") == "ok"

    # The end of an outage empties the cache.
    dc.restore()
    server.wait_for_warning(OUTAGE, present=False)
    assert server.smb("mkdir after") == "ok"


def test_names_without_a_domain_are_refused_or_explained(server):
    share = f"{server.name} Share"
    server.ok(*server.join_words())

    assert "write DOMAIN\\anna" in server.refused("resource", "set", share, "Security=anna,grant,C")
    values = ("ShareName=team", "Path=data", "Security=Everyone,grant,C,@staff,deny,F")
    done = server.run("resource", "create", "Team", "--group", server.name, "--type", "File Share", *values)
    assert (done.returncode, "@DOMAIN\\staff" in done.stdout + done.stderr) == (7, True)


@pytest.mark.parametrize("fault", ["stop", "mute"])
def test_an_outage_of_the_domain_only_degrades_the_group(server, dc, fault):
    share = f"{server.name} Share"
    if "auditors" not in dc.tool("group", "list"):
        dc.tool("group", "add", "auditors")
        dc.tool("group", "addmembers", "auditors", "vera")
    server.join()
    assert "no account AD\\nobody" in server.refused("resource", "set", share, "Security=AD\\nobody,grant,C")
    server.ok("resource", "set", share, "Security=@AD\\Domain Users,grant,C,@AD\\staff,deny,F")
    server.kinit("anna")
    eventually(lambda: "ACCESS_DENIED" in server.smb("ls"), "staff is denied", timeout_s=WAIT_S)
    server.client(f"cp {TICKETS} {TICKETS}.anna")
    server.kinit("vera")
    assert server.smb("mkdir before") == "ok"
    server.ok("file-server", "chown", server.name, "AD\\auditors", "data", "--mode", "770")

    server.ok("resource", "set", server.resource, "IsAlivePollInterval=1000")
    getattr(dc, fault)()
    begin_s = time.monotonic()
    server.move()
    print(f"the move took {time.monotonic() - begin_s:.1f} s")
    assert "goes online without it" not in server.ok("log", "show", "--node", server.owner.name)
    server.wait_for_warning(OUTAGE)
    assert OUTAGE in " ".join(server.run("validate").stdout.split())
    eventually(lambda: server.smb("pwd") == "ok", "a ticket is enough", timeout_s=WAIT_S)
    assert server.smb("mkdir during") == "ok"
    assert owner_of(server, "during") == owner_of(server, "before")
    server.client(f"mv {TICKETS}.anna {TICKETS}")
    assert "ACCESS_DENIED" in server.smb("ls")
    assert "no domain controller" in server.refused("file-server", "status", server.name)

    dc.restore()
    server.wait_for_warning(OUTAGE, present=False)
    assert server.smb("ls", ntlm="vera") == "ok"
    assert server.failures() == []
    assert f"{share}' has domain accounts" in server.refused("file-server", "leave", server.name, "--keep-account")


def test_bad_input_is_named_and_changes_nothing(server, dc):
    def refusal(*options: str) -> str:
        return server.refused(*server.join_words(*options))

    dc.tool("computer", "create", "TAKEN")
    dc.dns("add", "ad.example.com", "printer", "A", "10.77.0.99")
    assert "in the DNS with the address 10.77.0.99" in refusal("--name", "PRINTER")
    assert "can have 15" in refusal("--name", "A234567890123456")
    assert "no record _ldap._tcp.dc._msdcs.no.ad.example.com" in refusal("--domain", "no.ad.example.com")
    assert "CN=TAKEN" in refusal("--name", "TAKEN")
    assert "is a domain controller" in refusal("--name", "DC1", "--reuse-account")
    assert "existing organizational unit" in refusal("--ou", "Nowhere")
    assert "an account that may add computers" in refusal("--user", "vera")
    server.password_file.write_text("wrong\n")
    assert "the user name or the password is wrong" in refusal()
    server.password_file.write_text(f"{PASSWORD}\n")

    server.lab[2].run("mount", "--bind", "/dev/null", "/usr/sbin/winbindd")
    assert "NODE2: there is no program winbindd" in refusal()
    server.lab[2].run("umount", "/usr/sbin/winbindd")

    dc.stop()
    assert "no DNS server answers" in refusal()
    assert f"answers (tried {dc.address})" in refusal("--controller", dc.address)
    dc.start(clock_offset_s=900)
    assert "s behind that of dc1.ad.example.com" in refusal()
    dc.stop()
    dc.start()
    assert [each["domain"] for each in server.data("file-server", "list")] == [""]
    assert f"{server.name}$" not in dc.tool("computer", "list")

    server.join("--name", "TAKEN", "--reuse-account")
    assert "other Unix IDs" in server.refused("resource", "set", server.resource, "IdRange=5000-9000")
    assert "joined as taken.ad.example.com" in server.refused("resource", "set", server.resource, "ComputerName=X")
    server.ok("resource", "set", server.resource, "IdRange=1000000-1999999")
    assert server.smb("ls", ntlm="anna") == "ok"


def test_a_configuration_on_a_new_disk_names_the_join(server, dc):
    dc.tool("ou", "add", "OU=Files")
    server.ok("resource", "set", server.resource, "Domain=ad.example.com", f"ComputerName={server.name}")
    server.ok("resource", "set", f"{server.name} Share", "Security=@AD\\staff,grant,C")
    server.start().wait_for_warning("cluster file-server join")

    server.ok("file-server", "join", server.name, *server.login(), "--ou", "Files")
    assert "OU=Files" in dc.tool("computer", "show", server.name)
    server.wait_for_warning("join", present=False)
    eventually(lambda: server.smb("ls", ntlm="anna") == "ok", "the share is back", timeout_s=WAIT_S)
    assert "ACCESS_DENIED" in server.smb("ls", ntlm="vera")

    server.ok("file-server", "chown", server.name, "anna", "data/homes/anna", "--create", "--mode", "700")
    assert server.smb("mkdir homes/anna/a", ntlm="anna") == "ok"
    assert "ACCESS_DENIED" in server.smb("mkdir homes/anna/b", ntlm="otto")
    server.shell(f"mkdir /srv/elsewhere; ln -s /srv/elsewhere {server.mount}/data/link")
    for path in ("data/link", "../elsewhere", ".samba"):
        server.refused("file-server", "chown", server.name, "anna", path)
    assert server.shell(f"stat -c %u /srv/elsewhere {server.state}").split() == ["0", "0"]

    alias = f"alias-{server.host}"
    server.ok("resource", "set", f"{server.name} Name", f"Aliases=alias-{server.name.lower()}")
    server.ok("resource", "restart", f"{server.name} Name", "--force", "--wait")
    eventually(lambda: dc.query(alias, "CNAME"), "the alias is registered", timeout_s=WAIT_S)
    dc.tool("computer", "delete", server.name)
    assert "does not accept the computer account" in server.refused("file-server", "status", server.name)
    server.ok("file-server", "join", server.name, *server.login())
    eventually(lambda: dc.query(server.host) and dc.query(alias, "CNAME"), "both names are back", timeout_s=WAIT_S)
    eventually(lambda: server.smb("ls", ntlm="anna") == "ok", "the share is back", timeout_s=WAIT_S)


def test_servers_of_two_domains_share_a_node_and_its_disks_stay_free(server, cluster, dc):
    branch_dc = DomainController(cluster.lab, BRANCH)
    other = JoinedServer(cluster, BRANCH)
    server.shell("winbindd --daemon --option=workgroup=OWN")
    server.shell(
        "mount -t tmpfs --make-private none /mnt; mkdir /mnt/unpropagated; mount -t tmpfs none /mnt/unpropagated"
    )
    server.join()
    other.join("--controller", BRANCH.address, "--id-mapping", "ad", "--id-range", "20000-29999")
    assert (server.smb("mkdir a", ntlm="anna"), other.smb("mkdir a", ntlm="anna")) == ("ok", "ok")
    assert (owner_of(server, "a") > 1_000_000, owner_of(other, "a")) == (True, USERS["anna"])
    eventually(lambda: branch_dc.query(other.host) == [other.address], "the name is registered", timeout_s=WAIT_S)
    assert not server.shell("getent passwd 'AD\\anna' 'BRANCH\\anna' || true")

    def mounts() -> str:
        return server.shell(" ".join(["cat", *(f"/proc/{pid}/mounts" for pid in server.pids("(smbd|winbindd)")[:1])]))

    assert server.shell("wbinfo --own-domain") == "OWN", "the node keeps its own winbindd"
    assert other.mount in mounts() and "unpropagated" not in mounts()
    other.move()
    assert other.mount not in mounts()
    # A plain umount, unlike the release of a cluster disk, does not enter other namespaces.
    later = server.new_disk("later")
    server.shell(f"mkdir {server.mount}/data/later; mount -o loop {later} {server.mount}/data/later")
    server.shell(f"chmod 777 {server.mount}/data/later")
    assert server.smb("mkdir later/a", ntlm="anna") == "ok"
    server.shell(f"test -d {server.mount}/data/later/a; umount {server.mount}/data/later")
    assert "later" not in mounts()
    assert other.smb("mkdir b", ntlm="anna") == "ok"
    other.remove()
    branch_dc.stop()


def test_winbindd_is_restarted_and_belongs_to_the_resource(server):
    server.join()
    smbd = server.pids("smbd")[0]
    for program in ("winbindd", "supervisor"):
        before = server.pids("winbindd")
        server.shell(f"kill -9 {server.pids(program)[0]}")
        eventually(lambda: {*server.pids("winbindd")} - {*before}, "winbindd is restarted", timeout_s=WAIT_S)  # noqa: B023
        eventually(lambda: server.smb("ls", ntlm="anna") == "ok", "logins work again", timeout_s=WAIT_S)

    # A package upgrade replaces the file, which removes the server's own version from its namespace.
    server.shell(
        "printf 'passwd: files\\ngroup: files\\nhosts: files dns\\n' >/etc/new; mv /etc/new /etc/nsswitch.conf"
    )
    eventually(
        lambda: "winbind" in server.shell(f"cat /proc/{smbd}/root/etc/nsswitch.conf"), "it is back", timeout_s=WAIT_S
    )
    assert server.smb("ls", ntlm="otto") == "ok"
    assert (server.pids("smbd")[0], server.failures()) == (smbd, [])

    # A hung smbd is excused only while winbindd may be waiting for the domain.
    server.ok("resource", "set", server.resource, "IsAlivePollInterval=1000")
    server.shell(f"kill -STOP {smbd}")
    eventually(
        lambda: server.failures() and server.smb("ls", ntlm="otto") == "ok", "smbd is restarted", timeout_s=WAIT_S
    )

    processes = [server.pids("smbd")[0], *server.pids("winbindd"), *server.pids("supervisor")]
    server.ok("group", "set", server.name, "FailoverDelay=2min")
    server.owner.freeze_service()
    eventually(lambda: all(is_frozen(server, pid) for pid in processes), "they are suspended", timeout_s=WAIT_S)
    server.owner.thaw()
    eventually(lambda: server.smb("ls", ntlm="anna") == "ok", "the server resumes", timeout_s=WAIT_S)
    assert {*processes} <= {*server.pids("(smbd|winbindd|supervisor)")}

    server.owner.kill_monitor()
    eventually(
        lambda: not {*processes} & {*server.pids("(smbd|winbindd|supervisor)")}, "they are gone", timeout_s=WAIT_S
    )
    eventually(lambda: server.smb("ls", ntlm="anna") == "ok", "the server is back", timeout_s=WAIT_S)


def test_a_restored_state_folder_is_named_and_repaired_by_a_join(server):
    def while_stopped(script: str) -> None:
        server.ok("resource", server.resource, "/offline", "/wait:120")
        server.shell(script)
        server.start()

    server.join()
    eventually(lambda: server.smb("mkdir before", ntlm="anna") == "ok", "anna logs in", timeout_s=WAIT_S)
    while_stopped(f"cp -a {server.state} {server.mount}/backup")
    for _ in range(2):  # The domain still accepts the previous password.
        server.ok("file-server", "change-password", server.name)
    while_stopped(f"rm -r {server.state}; mv {server.mount}/backup {server.state}")
    assert "restored from a backup" in server.refused("file-server", "status", server.name)

    server.join("--reuse-account")
    server.ok("file-server", "status", server.name)
    server.kinit("anna")
    assert server.smb("mkdir after") == "ok"
    assert owner_of(server, "after") == owner_of(server, "before")
