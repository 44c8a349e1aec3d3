"""The URLs and credentials of witness stores. Nothing here opens a connection."""

import pytest

from clussvc.consensus.devices.stores.credentials import parse_credential
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness_url import parse_store_url


@pytest.mark.parametrize(
    ("url", "authority", "base"),
    [
        ("witness://third", "third:3346", ""),
        ("witness://[2001:db8::1]:99/", "[2001:db8::1]:99", ""),
        ("s3://ties/a/b/?region=eu-west-1", "ties.s3.eu-west-1.amazonaws.com", "/a/b"),
        ("s3://ties?region=cn-north-1", "ties.s3.cn-north-1.amazonaws.com.cn", ""),
        ("s3://ties.example?region=eu-west-1", "s3.eu-west-1.amazonaws.com", "/ties.example"),
        ("s3://ties?endpoint=https://store.example:8333/", "store.example:8333", "/ties"),
        ("azure://account/ties", "account.blob.core.windows.net", "/ties"),
        ("azure://account/ties/a?endpoint=http://store.example/account", "store.example", "/account/ties/a"),
    ],
)
def test_a_url_names_the_server_and_the_path(url, authority, base):
    location = parse_store_url(url)

    assert (authority, base) == (location.authority, location.base)


@pytest.mark.parametrize(
    ("url", "cause"),
    [
        ("https://third", "must begin with"),
        ("witness://", "invalid host"),
        ("witness://third:99999", "invalid host or port"),
        ("witness://[::1", "invalid host"),
        ("witness://th\nird", "control character"),
        ("witness://third/name", "has no path"),
        ("s3://key:hidden@ties?region=x", "must not contain a credential"),
        ("s3://ties?endpoint=https://key:hidden@store.example", "must not contain a credential"),
        ("s3://ties", "needs ?region"),
        ("s3://store.example:9000/ties", "not by a server"),
        ("s3://ties?endpoint=store.example", "must have the form"),
        ("s3://ties/../x?region=x", "each part of its path"),
        ("s3://ties?region=x&region=y", "repeated option"),
        ("s3://ties?region=x&ca=ca.pem", "absolute path"),
        ("azure://account", "no container"),
        ("azure://account/ties?sig=hidden", "unknown"),
    ],
)
def test_a_bad_url_is_refused_without_being_quoted(url, cause):
    with pytest.raises(ClusterError) as raised:
        parse_store_url(url)

    assert cause in raised.value.message and "hidden" not in raised.value.message


@pytest.mark.parametrize("url", ["witness://third", "s3://ties?region=x", "azure://account/ties"])
@pytest.mark.parametrize("text", ["", "hidden", "a:hidden\nb:c", "sig=hidden x", "é:hidden"])
def test_a_malformed_credential_is_refused_without_being_quoted(url, text):
    with pytest.raises(ClusterError, match="malformed") as raised:
        parse_credential(parse_store_url(url), text)

    assert "hidden" not in raised.value.message
