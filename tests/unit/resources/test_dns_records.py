"""What an administrator may say of a virtual server's name."""

from __future__ import annotations

import pytest

from clussvc.resources.dns_records import check_names, read_key, read_server

GOOD = {"Name": "FS1", "DnsSuffix": "corp.test", "DnsServers": ("192.0.2.53",), "TsigKey": "cluster:c2VjcmV0"}


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({}, ""),
        ({"Aliases": ("files", "www-2"), "Services": ("_smb._tcp 445", "_http._tcp 80 path=/a x=y")}, ""),
        ({"DnsSuffix": "", "DnsServers": (), "TsigKey": ""}, ""),
        ({"Name": "fs1.corp.test"}, "no host name"),
        ({"Name": "10"}, "no host name"),
        ({"Name": "x" * 64}, "no host name"),
        ({"Aliases": ("under_score",)}, "the alias 'under_score' is no host name"),
        ({"Aliases": ("fs1",)}, "no alias"),
        ({"DnsSuffix": ".corp"}, "no domain"),
        ({"DnsSuffix": ""}, "DnsSuffix is missing"),
        ({"DnsServers": ("ns.corp.test",)}, "give an address"),
        ({"DnsServers": (), "RequireDNS": 1}, "DnsServers names none"),
        ({"TsigKey": "secret"}, "TsigKey is not written as"),
        ({"TsigKey": "cluster:SECRET"}, "TsigKey is not written as"),
        ({"TsigKey": "hmac-sha7:cluster:c2VjcmV0"}, "TsigKey is not written as"),
        ({"Services": ("smb 445",)}, "_NAME._tcp PORT"),
        ({"Services": ("_smb._tcp 70000",)}, "_NAME._tcp PORT"),
        ({"Services": ('_smb._tcp 445 a="b"',)}, "_NAME._tcp PORT"),
    ],
)
def test_values(changes, words):
    found = "; ".join(check_names({**GOOD, **changes}))
    assert words in found
    assert bool(words) == bool(found), found
    assert "c2VjcmV0" not in found


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("192.0.2.53", ("192.0.2.53", 53)),
        ("192.0.2.53:5353", ("192.0.2.53", 5353)),
        ("2001:db8::53", ("2001:db8::53", 53)),
        ("[2001:db8::53]:5353", ("2001:db8::53", 5353)),
        ("192.0.2.53:0", None),
        ("192.0.2.353", None),
    ],
)
def test_the_address_of_a_server(text, expected):
    assert expected == read_server(text)


def test_a_key_is_written_as_for_nsupdate():
    assert ("hmac-sha256", "cluster", "c2VjcmV0") == read_key("cluster:c2VjcmV0")
    assert ("hmac-sha512", "k.corp", "c2VjcmV0") == read_key("hmac-sha512:k.corp:c2VjcmV0")
