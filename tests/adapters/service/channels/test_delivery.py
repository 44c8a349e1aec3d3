"""Encryption, logins and headers of notifications."""

from __future__ import annotations

import json

import pytest

from clussvc.model.user_input.channel_settings import relay_of
from clussvc.service.hook_main import deliver
from tests.adapters.service.channels.servers import PASSWORD, USER, mail_relay, server_context, web_server

EVENTS = [{"at_ms": 0, "message": "Something failed."}]
LOGIN = {"NotifyMailUser": USER, "NotifyMailPassword": PASSWORD}


@pytest.fixture
def ca_file(tmp_path):
    return tmp_path / "ca.pem"


def mail(relay, to="ops@example.test", **settings):
    deliver("NotifyMail", to, "C", EVENTS, relay.address, {name: str(each) for name, each in settings.items()})


def post(url, **settings):
    deliver("NotifyWebhook", url, "C", EVENTS, "", settings)


@pytest.mark.parametrize(
    ("security", "method", "unencrypted"), [("starttls", "PLAIN", ["EHLO", "STARTTLS"]), ("tls", "LOGIN", [])]
)
def test_mail_is_sent_encrypted_with_a_login_and_a_sender(ca_file, security, method, unencrypted):
    sender = "Zoë's cluster <cluster@example.test>"
    with mail_relay(**{security: server_context(ca_file)}, methods=method) as relay:
        mail(relay, NotifyMailSecurity=security, NotifyCaFile=ca_file, NotifyMailFrom=sender, **LOGIN)
    assert (relay.logins, relay.unencrypted) == ([(method, USER, PASSWORD)], unencrypted)
    assert (relay.senders, relay.mails[0]["From"]) == (["<cluster@example.test>"], sender)


@pytest.mark.parametrize("security", ["starttls", "tls"])
@pytest.mark.parametrize("flaw", ["unknown authority", "other name"])
def test_nothing_is_sent_to_a_relay_with_an_untrusted_certificate(ca_file, security, flaw):
    context = server_context(ca_file, "127.0.0.2" if flaw == "other name" else "127.0.0.1")
    with mail_relay(**{security: context}) as relay, pytest.raises(ValueError, match=r"not trusted.*NotifyCaFile"):
        mail(relay, NotifyMailSecurity=security, NotifyCaFile=ca_file if flaw == "other name" else "", **LOGIN)
    assert not relay.logins and not relay.senders


@pytest.mark.parametrize(
    ("security", "message"),
    [("", "does not offer STARTTLS"), ("none", "never sent unencrypted"), ("tls", "expects TLS")],
)
def test_a_password_is_not_sent_to_a_relay_without_encryption(security, message):
    with mail_relay() as relay, pytest.raises(ValueError, match=message):
        mail(relay, NotifyMailSecurity=security, **LOGIN)
    assert not relay.logins and not relay.senders


def test_without_the_new_settings_mail_is_sent_as_before(ca_file):
    with mail_relay(starttls=server_context(ca_file)) as relay:
        mail(relay)
    assert relay.unencrypted == ["EHLO", "MAIL", "RCPT", "DATA", "QUIT"] and relay.senders[0].startswith("<clussvc@")


def test_refusals_of_the_relay_are_described(ca_file):
    with mail_relay(starttls=server_context(ca_file), methods="GSSAPI") as relay:
        with pytest.raises(ValueError, match="it offers GSSAPI"):
            mail(relay, NotifyCaFile=ca_file, **LOGIN)
        with pytest.raises(ValueError, match=r"refused gone@example.test \(550 unknown user\)"):
            mail(relay, to="gone@example.test")
        with pytest.raises(ValueError, match=r"refused the sender .* check NotifyMailFrom"):
            mail(relay, NotifyMailFrom="gone@example.test")


@pytest.mark.parametrize(
    ("server", "settings", "expected"),
    [
        ("relay", {}, (25, "none")),
        ("relay:587", {}, (587, "none")),
        ("[::1]", LOGIN, (587, "starttls")),
        ("relay:25", LOGIN, (25, "starttls")),
        ("relay:465", LOGIN, (465, "tls")),
        ("relay", {"NotifyMailSecurity": "TLS"}, (465, "tls")),
    ],
)
def test_the_default_port_and_encryption(server, settings, expected):
    relay = relay_of(server, settings)
    assert (relay.port, relay.security) == expected


def test_a_web_hook_needs_a_trusted_certificate(ca_file):
    with web_server(tls=server_context(ca_file)) as server:
        for file, message in (("", "not trusted"), (f"{ca_file}x", "cannot be read"), (__file__, "PEM format")):
            with pytest.raises(ValueError, match=message):
                post(f"https://{server.address}/", NotifyCaFile=file)
        assert not server.requests
        post(f"https://{server.address}/", NotifyCaFile=str(ca_file))
    assert len(server.requests) == 1


def test_headers_are_not_forwarded_on_a_redirect():
    with web_server(status=401) as server, pytest.raises(ValueError, match=r"401 after a redirect.*final URL"):
        post(f"http://{server.address}/old", NotifyWebhookHeaders=["authorization: Bearer abc", "X-Team: ops"])
    sent = [(headers["Authorization"], headers["X-Team"]) for headers, _ in server.requests]
    assert sent == [("Bearer abc", "ops"), (None, None)]


def test_a_stored_header_with_a_line_break_is_not_sent():
    with web_server() as server, pytest.raises(ValueError, match="line break"):
        post(f"http://{server.address}/", NotifyWebhookHeaders="X-Team: ops\r\nX-Other: 1")
    assert not server.requests


def test_an_alert_lists_a_repeated_event_once(tmp_path):
    events = [
        {"at_ms": 0, "message": f"Failed on {node}.", "name": "failed", "object": "APP", "node": node}
        for node in "-ABAA"
    ]
    alert = {"subject": "APP fails", "problems": [], "omitted": 0, "state": "firing"}
    deliver("NotifyProgram", f"tee {tmp_path}/sent", "C", events, "", {}, alert)
    text = json.loads((tmp_path / "sent").read_text())["text"]
    assert (1, 1, 1) == (text.count("on A."), text.count("2 more"), text.count("on B."))
