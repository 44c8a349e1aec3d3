"""Features and Settings with the real Samba. The longer tests are in ``tests/file_servers``."""

from __future__ import annotations

import re
import stat

import pytest

from clussvc.model.monitor_messages import ProviderSpec
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.shares.file_share import FileShare
from clussvc.resources.types.shares.smb_options.checks import is_installed
from tests.adapters.resources.types.conftest import FIRST, needs, rejected
from tests.adapters.resources.types.shares.samba import USER, Samba, mounted

pytestmark = [pytest.mark.namespaces, needs(smbd="samba", smbclient="smbclient")]

SHARE = {"ShareName": "data", "Path": "/srv"}


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("create musk = 0600", "Samba has no parameter 'create musk'"),
        ("deadtime = 5", "'deadtime' applies to the whole server"),
        ("oplocks = perhaps", "Samba rejects"),
        ("case sensitive = perhaps", "Samba rejects"),
    ],
)
def test_testparm_refuses_what_samba_would_skip(line, problem):
    found = rejected("File Share", **SHARE, Settings=("preexec = /bin/true s3cret", line))
    assert problem in found and "s3cret" not in found


def test_a_rejection_has_only_the_reason():
    found = rejected("File Share", **SHARE, Settings=("create mask = 999",))
    assert "Samba rejects the configuration: Invalid octal number create mask" == found


def test_testparm_checks_the_settings_of_a_server():
    assert "" == rejected("File Server", Settings=("deadtime = 5", "create mask = 0600"))
    assert "no parameter 'dead line'" in rejected("File Server", Settings=("dead line = 5",))


def test_a_missing_module_is_reported_before_a_client_connects(site):
    values = {"Settings": ("vfs objects = recycel",)}
    assert "module recycel" in "".join(FileShare.ready(complete_private(FileShare.info, SHARE | values)))
    assert "module recycel" in site.fails(site.resource("File Share", **SHARE, **values))


def test_a_file_system_without_extended_attributes_is_refused(site):
    if not is_installed("acl_xattr"):
        pytest.skip("needs the package samba-vfs-modules")
    with mounted(site, site.disk / "data", "-t", "ramfs", "none"):
        share = site.resource("File Share", ShareName="data", Path="data", WindowsAcls=1)
        assert "WindowsAcls needs extended attributes" in site.fails(share)


def test_a_server_that_turns_its_own_node_away_is_healthy_and_reloads(site):
    samba = Samba(site, Settings=("hosts allow = 192.0.2.1", "server min protocol = SMB3"))
    samba.share("data")
    assert "blocks available" not in samba.client("data", "ls")
    assert samba.change(samba.server, Settings=("server min protocol = SMB3",))
    assert "blocks available" in samba.client("data", "ls")
    assert not samba.change(samba.server, Settings=("workgroup = OFFICE",))
    assert 0o600 == stat.S_IMODE(samba.settings.stat().st_mode)


def test_a_renamed_server_keeps_the_sids_of_its_accounts(site):
    def account():
        listing = site.run("pdbedit", "-s", samba.settings, "-v", USER)
        return re.search(r"User SID: +(S-1-5-21-\S+)", listing)[1]

    samba = Samba(site)
    before = account()
    site.offline(samba.server)
    name = ProviderSpec(name="Name", type="Network Name", private={"Name": "renamed"})
    site.online(site.resource("File Server", upon=(name,)))
    assert "netbios name = RENAMED" in samba.settings.read_text()
    assert before == account()


def test_a_server_that_refuses_the_dialects_of_the_health_check_comes_online(site):
    site.online(site.resource("File Server", Settings=("server min protocol = SMB3_11",), EncryptData=1))


def test_a_file_that_one_client_has_open_cannot_be_deleted_by_another(site):
    """The monitor's directory is closed to users here, as it is on a real node."""
    samba = Samba(site)
    samba.share("data")
    site.run("install", "-o", USER, "/dev/null", site.disk / "data" / "file")
    client = f"smbclient //{FIRST}/data -U {USER}%{USER}"
    output = site.run(*client.split(), input=f"open file\n!{client} -c 'del file'\n", check=False)
    assert "NT_STATUS_SHARING_VIOLATION" in output, output

    locks = re.search(r"lock directory = (.*)", samba.settings.read_text())[1]
    site.kill(samba.server)
    assert "No such file" in site.run("env", "LC_ALL=C", "ls", locks, check=False)


def test_a_list_of_domain_accounts_closes_a_share_whose_server_has_not_joined_yet(site):
    """An apply sets Domain and Security together. A failed reload would keep the share open, also after the join."""
    samba = Samba(site)
    share = samba.share("data")
    assert "blocks available" in samba.client("data", "ls")

    assert samba.change(share, Security=("@AD\\staff", "grant", "C"))
    assert "NT_STATUS_ACCESS_DENIED" in samba.client("data", "ls")
