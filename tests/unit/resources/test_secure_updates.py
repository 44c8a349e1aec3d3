"""Secure DNS updates: property rules, the choice of the principal, and the input and output of nsupdate."""

import pytest
from dns.rcode import Rcode
from dns.update import UpdateMessage

from clussvc.resources.types.network.dns.gss_tsig import commands_of, result_of
from clussvc.resources.types.network.keytab import login_principal
from clussvc.resources.types.network.network_name import NetworkName

SECURE = {"Name": "FS1", "DnsSuffix": "ad.example.com", "SecureUpdates": 1, "Keytab": ".samba/krb5.keytab"}
UNVERIFIED = "; TSIG error with server: tsig verify failure"


def test_secure_updates_need_no_servers_and_accept_a_relative_keytab():
    assert not NetworkName.check(SECURE | {"RequireDNS": 1})


@pytest.mark.parametrize(
    ("change", "problem"),
    [
        ({"Keytab": ""}, "Keytab is empty"),
        ({"DnsSuffix": ""}, "DnsSuffix is missing"),
        ({"TsigKey": "key:c2VjcmV0"}, "remove TsigKey"),
        ({"SecureUpdates": 0}, "give an absolute path"),
    ],
)
def test_contradictory_properties_are_refused(change, problem):
    (found,) = NetworkName.check(SECURE | change)

    assert problem in found


def test_validation_names_the_missing_programs(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))

    assert ["klist", "kinit", "nsupdate"] == [each.split()[4].rstrip(":") for each in NetworkName.ready(SECURE)]
    assert not NetworkName.ready(SECURE | {"SecureUpdates": 0})


@pytest.mark.parametrize(
    ("name", "principals", "expected"),
    [
        ("fs1", ["host/fs1.ad@AD", "OTHER$@AD", "FS1$@AD"], "FS1$@AD"),
        ("files", ["host/files.ad@AD", "FS1$@AD"], "FS1$@AD"),
        ("a-very-long-host-name", ["OTHER$@AD", "A-VERY-LONG-HOS$@AD"], "A-VERY-LONG-HOS$@AD"),
        ("fs1", ["host/node1.org@MIT", "nfs/fs1.org@MIT", "host/fs1.org@MIT"], "host/fs1.org@MIT"),
        ("fs1", ["dns-updater@AD"], "dns-updater@AD"),
    ],
)
def test_the_computer_account_signs_if_there_is_one(name, principals, expected):
    assert expected == login_principal(principals, name)


def test_every_prerequisite_and_change_reaches_nsupdate():
    update = UpdateMessage("ad.test.")
    update.absent("www.ad.test.")
    update.absent("fs1.ad.test.", "AAAA")
    update.present("fs1.ad.test.", "TXT", '"clussvc=r1" "a\\010send; b"')
    update.delete("fs1.ad.test.", "A")
    update.delete("old.ad.test.", "CNAME", "fs1.ad.test.")
    update.add("www.ad.test.", 20, "CNAME", "fs1.ad.test.")

    assert [
        "zone ad.test.",
        "prereq nxdomain www.ad.test.",
        "prereq nxrrset fs1.ad.test. AAAA",
        'prereq yxrrset fs1.ad.test. TXT "clussvc=r1" "a\\010send; b"',
        "update delete fs1.ad.test. A",
        "update delete old.ad.test. CNAME fs1.ad.test.",
        "update add www.ad.test. 20 CNAME fs1.ad.test.",
        "send",
    ] == commands_of(update).splitlines()


@pytest.mark.parametrize(
    ("status", "output", "expected"),
    [
        (0, "", Rcode.NOERROR),
        (2, UNVERIFIED, Rcode.NOERROR),
        (2, f"{UNVERIFIED}\nupdate failed: NXRRSET", Rcode.NXRRSET),
        (2, "update failed: REFUSED", Rcode.REFUSED),
        (2, "; TSIG error with server: clocks are unsynchronized\nupdate failed: NOTAUTH(BADTIME)", None),
        (1, "tkey query failed: GSSAPI error", None),
        (-9, "", None),
    ],
)
def test_the_response_code_is_read_from_the_output(status, output, expected):
    assert expected == result_of(status, output)
