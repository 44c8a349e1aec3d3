"""Validation of the DNS properties of a Network Name."""

from __future__ import annotations

import pytest

from clussvc.resources.types.network.dns.records import check_names, parse_server, parse_tsig_key

GOOD = {"Name": "FS1", "DnsSuffix": "corp.test", "DnsServers": ("192.0.2.53",), "TsigKey": "cluster:c2VjcmV0"}


@pytest.mark.parametrize(
    ("changes", "words"),
    [
        ({}, ""),
        ({"Aliases": ("files", "www-2"), "Services": ("_smb._tcp 445", "_http._tcp 80 path=/a x=y")}, ""),
        ({"DnsSuffix": "", "DnsServers": (), "TsigKey": ""}, ""),
        ({"Name": "fs1.corp.test"}, "not a host name"),
        ({"Name": "10"}, "not a host name"),
        ({"Name": "x" * 64}, "not a host name"),
        ({"Aliases": ("under_score",)}, "the alias 'under_score' is not a host name"),
        ({"Aliases": ("fs1",)}, "cannot also be an alias"),
        ({"DnsSuffix": ".corp"}, "not a domain"),
        ({"DnsSuffix": ""}, "DnsSuffix is missing"),
        ({"DnsServers": ("ns.corp.test",)}, "give an address"),
        ({"DnsServers": (), "RequireDNS": 1}, "DnsServers is empty"),
        ({"TsigKey": "secret"}, "TsigKey is not written as"),
        ({"TsigKey": "cluster:SECRET"}, "TsigKey is not written as"),
        ({"TsigKey": "hmac-sha7:cluster:c2VjcmV0"}, "TsigKey is not written as"),
        ({"Services": ("smb 445",)}, "_NAME._tcp PORT"),
        ({"Services": ("_smb._tcp 70000",)}, "_NAME._tcp PORT"),
        ({"Services": ('_smb._tcp 445 a="b"',)}, "_NAME._tcp PORT"),
    ],
)
def test_invalid_values_are_named_without_revealing_the_key(changes, words):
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
def test_server_addresses_are_parsed(text, expected):
    assert expected == parse_server(text)


def test_keys_use_the_nsupdate_format():
    assert ("hmac-sha256", "cluster", "c2VjcmV0") == parse_tsig_key("cluster:c2VjcmV0")
    assert ("hmac-sha512", "k.corp", "c2VjcmV0") == parse_tsig_key("hmac-sha512:k.corp:c2VjcmV0")
