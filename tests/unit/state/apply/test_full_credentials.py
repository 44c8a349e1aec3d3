"""Certificates and API tokens when their tables are full."""

import random
from dataclasses import replace

import pytest

from clussvc.model.config import Config
from clussvc.model.objects.credentials import Certificate
from clussvc.model.security.api_tokens import ApiToken
from clussvc.state.apply.credentials import certificates
from clussvc.state.apply.credentials.api_tokens import API_TOKENS_MAX
from clussvc.state.apply.credentials.certificates import CERTIFICATES_MAX, is_revoked
from clussvc.state.apply.entry import config_after
from clussvc.state.apply.handlers import handle
from clussvc.state.updates import CreateApiToken, RecordCertificate, RevokeCertificate
from clussvc.system.codec import decode_config, encode_config

EMPTY = Config(cluster="c", name="C", level=4)
BOB = RecordCertificate(name="bob", key="new", role="operator")


def full(*, revoked):
    table = tuple(Certificate(name="ci", key=str(number), revoked=revoked) for number in range(CERTIFICATES_MAX))
    return replace(EMPTY, certificates=table, certificate_expiry_ms={"0": 200, "1": 100})


def test_a_revoked_record_makes_room_and_stays_invalid():
    accepted = handle(full(revoked=True), BOB, 0)
    config = decode_config(encode_config(accepted.config))

    assert not is_revoked(config, "bob", "new")
    assert is_revoked(config, "ci", "0")
    assert {"1": 100} == config.certificate_expiry_ms
    assert "no longer valid" in accepted.records[-1].message


def test_only_the_first_certificate_to_expire_makes_room():
    config = full(revoked=False)

    assert "limit-reached" == handle(config, BOB, 50).code
    assert "Revoke one" in handle(config, BOB, 50).message
    assert {config.certificates[1]} == set(config.certificates) - set(handle(config, BOB, 300).config.certificates)


@pytest.mark.parametrize("seed", range(10))
def test_a_revoked_certificate_never_becomes_valid(monkeypatch, seed):
    monkeypatch.setattr(certificates, "CERTIFICATES_MAX", 6)
    rng = random.Random(seed)
    issued = [(name, f"unrecorded-{name}") for name in "abcdefgh"]
    revoked = set()
    config = EMPTY
    for number in range(150):
        name, key = rng.choice(issued)
        new = RecordCertificate(name=name, key=str(number), role="operator", expires_ms=rng.randrange(1_000))
        late_renewal = replace(new, key=key, existing=True)
        update = rng.choice([new, late_renewal, RevokeCertificate(name=name), RevokeCertificate(name=name, key=key)])
        if update is new:
            issued.append((name, new.key))

        config = config_after(config, update, 1, rng.randrange(1_000))

        if update == RevokeCertificate(name=name):
            revoked |= {pair for pair in issued if pair[0] == name}
        invalid = {pair for pair in issued if is_revoked(config, *pair)}
        assert revoked <= invalid
        assert len(config.certificate_expiry_ms) <= len(config.certificates) <= 7
        revoked = invalid
    assert config.certificates_forgotten


def test_an_expired_token_makes_room():
    token = ApiToken(name="new", role="deploy", secret_sha256="", expires_ms=9_000, created_by="root")
    table = tuple(replace(token, name=str(number), expires_ms=100 + number) for number in range(API_TOKENS_MAX))
    config = replace(EMPTY, api_tokens=table, token_groups={"0": ("g",)})
    update = CreateApiToken(token=token)

    assert replace(EMPTY, api_tokens=(*table[1:], token)) == handle(config, update, 5_000).config
    assert "limit-reached" == handle(config, update, 50).code
    assert "Revoke one" in handle(config, update, 50).message
