"""The features of File Shares for Windows and macOS clients, and Settings, before and after a move."""

from __future__ import annotations

import re
import sys

import pytest

from cluster_cli.lab.cluster import CommandFailed
from cluster_cli.lab.lab import eventually
from tests.adapters.resources.types.conftest import needs
from tests.file_servers.samba_cluster import ADDRESS, DISK, PASSWORD, SERVER, SETTINGS, samba_cluster

pytestmark = [needs(smbd="samba", smbclient="smbclient", smbtorture="samba-testsuite", btrfs="btrfs-progs")]

LISTED, DENIED = "blocks available", "NT_STATUS_ACCESS_DENIED"
SMB2 = ("--max-protocol", "SMB2_10")
"""A client that cannot encrypt."""


@pytest.fixture(scope="module")
def running(directory):
    with samba_cluster(directory, "btrfs") as made:
        (directory / "text").write_text("first version\n")
        yield made


@pytest.fixture
def files(running):
    """The file server, which loses the test's shares and settings afterwards."""
    yield running
    for name in running.cluster.resource_states(running.owner):
        if not name.startswith("FILES "):
            running.command("resource", "delete", name, "--force", "--timeout", "120")
    running.command("resource", "unset", SERVER, "Settings", "EncryptData", "MacClients")
    running.command("resource", "restart", SERVER, "--force", "--timeout", "120")


def status(files, name):
    return " ".join(files.command("resource", "show", name).split())


def test_acls_keep_deny_entries_and_inheritance(files):
    files.share("acls", "WindowsAcls=1", mode="700")
    entries = "ACL:otto:DENIED/OI|CI/FULL,ACL:anna:ALLOWED/OI|CI/FULL,ACL:Everyone:ALLOWED/OI|CI/READ"
    assert DENIED in files.acl("acls", "/", "--set", entries, user="vera")
    assert "" == files.acl("acls", "/", "--set", entries), "the directory's owner sets the first ACL"
    assert "NT_STATUS" not in files.client("acls", "mkdir a; put text a/before")
    before = files.acl("acls", "a/before", "--numeric")

    files.move()

    assert before == files.acl("acls", "a/before", "--numeric")
    assert "NT_STATUS" not in files.client("acls", "put text a/after")
    for path in ("a/before", "a/after"):
        assert re.search(r"otto:DENIED/\w*/FULL", files.acl("acls", path))
        assert "first version" in files.client("acls", f"get {path} -", user="vera")
        assert DENIED in files.client("acls", f"get {path} -", user="otto")
        assert DENIED in files.client("acls", f"put text {path}", user="vera")


def test_streams_follow_their_file(files):
    files.share("streams", "Streams=1")
    assert "NT_STATUS" in files.client("data", "put text a; put text a:note")
    assert "NT_STATUS" not in files.client("streams", "put text a; put text a:note; rename a b")
    files.move()
    assert "stream: [:note:$DATA], 14 bytes" in files.client("streams", "allinfo b")
    assert "first version" in files.client("streams", "get b:note -")


def test_a_previous_version_is_read_after_a_move(files):
    files.share("versions", "ShadowCopies=1")
    files.client("versions", "put text report")
    token = "@GMT-2024.05.06-07.08.09"
    files.shell(f"cd {DISK}; mkdir .snapshots; btrfs subvolume snapshot -r . .snapshots/{token}")
    files.shell(f"echo second version > {DISK}/versions/report")
    files.move()
    assert token in files.client("versions", "allinfo report")
    assert "first version" in files.client("versions", f"get {token}/report -")
    assert "second version" in files.client("versions", "get report -")
    assert "NT_STATUS" in files.client("versions", f"put text {token}/report")


def test_the_directory_of_snapshots_is_not_shared(files):
    files.shell(f"mkdir -p {DISK}/users/snaps {DISK}/users/.snapshots {DISK}/users/team")
    files.share("users", "ShareSubDirs=1", "ShadowCopies=1", f"Settings=shadow:snapdir = {DISK}/users/snaps")
    listing = files.run("smbclient", "-gL", ADDRESS, "-U", f"anna%{PASSWORD}")
    assert {"data", "users", "team"} == set(re.findall(r"^Disk\|(.*?)\|", listing, re.MULTILINE))


def apple_test(files, share, name):
    options = ("-U", f"anna%{PASSWORD}", f"--option=torture:localdir={DISK}/{share}")
    return "success: " in files.run("smbtorture", f"//{ADDRESS}/{share}", *options, f"vfs.{name}")


def test_apples_extensions_are_negotiated_and_mixed_shares_are_reported(files):
    negotiation, time_machine = "fruit.readdir_attr with names with illegal ntfs characters", "fruit_timemachine"
    files.share("mac", "MacClients=1", "Settings=fruit:time machine = yes, fruit:time machine max size = 32K")
    eventually(lambda: "opens the share 'data' first" in status(files, "mac"), "the mixture is reported")
    assert not apple_test(files, "data", negotiation)
    # smbtorture insists on the optional server-side copy.
    assert "needs a restart" in files.command(
        "resource", "set", SERVER, "MacClients=1", "Settings=fruit:copyfile = yes"
    )

    files.move()

    assert apple_test(files, "mac", negotiation) and apple_test(files, "data", negotiation)
    assert apple_test(files, "mac", time_machine) and apple_test(files, "mac", "fruit.resource fork IO")
    files.client("mac", "put text what\uf025")
    assert "what?" in files.shell(f"ls {DISK}/mac").split()
    assert "opens the share" not in status(files, "mac")


def test_guests_reach_only_guest_shares(files):
    assert "NT_STATUS_LOGON_FAILURE" in files.client("data", "ls", user="stranger")
    files.share("public", "Guest=1", "Security=Everyone,grant,R,anna,grant,C")
    files.move()
    for user in ("", "stranger"):
        assert LISTED in files.client("public", "ls", user=user)
        assert DENIED in files.client("public", "mkdir a", user=user)
        assert DENIED in files.client("data", "ls", user=user)
    assert "" == files.client("public", "mkdir a")
    assert "NT_STATUS_LOGON_FAILURE" in files.run("smbclient", f"//{ADDRESS}/public", "-U", "anna%wrong", "-c", "ls")
    with pytest.raises(CommandFailed, match="Guest"):
        files.command("resource", "set", "public", "EncryptData=1")

    files.command("resource", "set", "public", "Guest=0")
    eventually(lambda: DENIED in files.client("public", "ls", user=""), "guests are refused")
    assert "NT_STATUS_LOGON_FAILURE" in files.client("public", "ls", user="stranger")


def test_encryption_is_required_for_a_share_or_the_server(files):
    files.share("payroll", "EncryptData=1")
    files.command("resource", "set", SERVER, "Settings=smb encrypt = desired")
    files.move()
    assert LISTED in files.client("payroll", "ls") and LISTED in files.client("data", "ls", *SMB2)
    assert DENIED in files.client("payroll", "ls", *SMB2)

    assert "without a restart" in files.command("resource", "set", SERVER, "EncryptData=1", "Settings=deadtime = 5")
    eventually(lambda: DENIED in files.client("data", "ls", *SMB2), "the server requires encryption")
    files.share("weaker", "Settings=smb encrypt = desired")
    files.move()
    for share in ("data", "weaker"):
        assert LISTED in files.client(share, "ls") and DENIED in files.client(share, "ls", *SMB2)
    with pytest.raises(CommandFailed, match="the File Server has EncryptData"):
        files.command("resource", "set", "weaker", "Guest=1")


def test_settings_are_reloaded_removed_or_pending(files):
    def mode_of_new(name):
        files.client("own", f"del {name}; put text {name}")
        return files.shell(f"stat -c %a {DISK}/own/{name}").strip()

    files.share("own", "Settings=valid users = anna, otto, vfs objects = recycle, readahead")
    assert LISTED in files.client("own", "ls", user="otto") and DENIED in files.client("own", "ls", user="vera")
    assert "744" == mode_of_new("a")
    assert "without a restart" in files.command("resource", "set", SERVER, "Settings=create mask = 0600")
    eventually(lambda: mode_of_new("a") == "600", "the server's default applies")
    files.command("resource", "unset", SERVER, "Settings")
    eventually(lambda: mode_of_new("a") == "744", "Samba's default applies again")

    assert "needs a restart" in files.command("resource", "set", SERVER, "Settings=workgroup = OFFICE")
    eventually(lambda: "restart" in status(files, SERVER).lower(), "the restart is pending")
    assert "OFFICE" not in files.shell(f"cat {SETTINGS}")
    files.move()
    assert "OFFICE" in files.shell(f"testparm -s --parameter-name workgroup {SETTINGS}")
    assert DENIED in files.client("own", "ls", user="vera")
    assert "a" in files.shell(f"ls {DISK}/own/.recycle").split()


IDENTITIES = """
import ctypes, socket, struct, sys
address, url = sys.argv[1:]
library, status = ctypes.CDLL("libsmbclient.so.0"), ctypes.create_string_buffer(256)
no_prompt = ctypes.CFUNCTYPE(None)(lambda: None)
assert library.smbc_init(no_prompt, 0) == 0 and library.smbc_stat(url.encode(), status) == 0
request = struct.pack("<4sH58xHHH30xH", b"\\xfeSMB", 64, 36, 1, 1, 0x0210)
with socket.create_connection((address, 445)) as connection:
    connection.sendall(struct.pack(">I", len(request)) + request)
    print("file id", *struct.unpack_from("8xQ", status), "GUID", connection.recv(92, socket.MSG_WAITALL)[76:].hex())
"""
"""A client that prints the id of a file, and the GUID in the server's NEGOTIATE response."""


def test_identities_and_share_permissions_survive_a_move_to_another_device_number(files):
    def sid(name):
        return re.search(r"S-1-5-21-[\d-]+", files.client("", f"lookupnames {name}", program="rpcclient"))[0]

    def observed():
        assert DENIED in files.client("same", "ls", user="otto")
        ids = files.run(sys.executable, "-c", IDENTITIES, ADDRESS, f"smb://anna:{PASSWORD}@{ADDRESS}/same/file")
        assert ids.startswith(f"file id {files.shell(f'stat -c %i {DISK}/same/file').strip()} GUID ")
        return ids, sid("anna"), sid("Staff"), files.client("same", "volume")

    files.share("same")
    files.client("same", "put text file")
    files.shell(f"net -s {SETTINGS} groupmap add unixgroup=users ntgroup=Staff type=domain")
    files.shell(f"sharesec --configfile {SETTINGS} same --replace={sid('anna')}:ALLOWED/0/FULL")
    before, device = observed(), files.shell(f"stat -c %d {DISK}").strip()

    files.command("group", "stop", "FILES", "--timeout", "120")
    # btrfs takes the lowest free anonymous device number, as tmpfs does.
    take = "mount -t tmpfs none /srv/taken"
    files.shell(f"mkdir /srv/taken; while {take} && [ $(stat -c %d /srv/taken) -lt {device} ]; do :; done")
    files.move()
    files.command("group", "start", "FILES", "--timeout", "120")

    assert device != files.shell(f"stat -c %d {DISK}").strip()
    assert before == observed()
