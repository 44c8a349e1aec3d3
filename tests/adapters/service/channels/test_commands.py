"""``/testnotification`` and the notification settings, from the command line to the receiving servers."""

from __future__ import annotations

import json
import shlex
from dataclasses import replace

import pytest

from clussvc.model.records import NOBODY
from clussvc.service.workers import notifications
from tests.adapters.service.channels.servers import PASSWORD, USER, mail_relay, server_context, web_server
from tests.adapters.service.test_notifications import FAILED
from tests.cli.configuration.linux_style import linux_style
from tests.cli.configuration.test_restore import cluster
from tests.unit.groups import samples
from tests.waiting import wait_until

__all__ = ["cluster"]
NEEDS_FORCE = 7


@pytest.fixture(autouse=True)
def real_notifier(cluster):
    access, notifier = cluster.access, notifications.Notifier()
    access.send_test_notification = lambda author: notifier.send_test(access.config(), "NODE1", author)


def test_every_channel_gets_the_test_message(cluster, tmp_path):
    context = server_context(tmp_path / "ca.pem")
    (tmp_path / "password").write_text(f"{PASSWORD}\n")
    (tmp_path / "headers").write_bytes(b'Authorization: Token a="1", b: 2\r\n\r\nX-Team: ops\r\n')
    with mail_relay(starttls=context) as relay, web_server(tls=context) as web:
        cluster(
            f"/priv NotifyMail=ops@example.test NotifyMailServer={relay.address} NotifyMailUser={USER} NotifyEvents=1",
            f"/priv NotifyWebhook=https://{web.address}/ NotifyCaFile={tmp_path}/ca.pem",
            f"/priv 'NotifyProgram=tee {tmp_path}/got' /secretfile:NotifyMailPassword={tmp_path}/password",
        )
        linux_style(cluster, f"notification set --secret-file WebhookHeaders={tmp_path}/headers")
        assert cluster("/testnotification").count("delivered") == 3
    ((headers, body),) = web.requests
    assert (headers["Authorization"], headers["X-Team"]) == ('Token a="1", b: 2', "ops")
    assert body == json.loads((tmp_path / "got").read_text()) and body["events"][0]["name"] == "notification.test"
    assert "test notification from NODE1" in relay.mails[0]["Subject"]


def test_each_failure_is_reported_without_secrets(cluster, tmp_path):
    with mail_relay(starttls=server_context(tmp_path / "ca.pem")) as relay, web_server(status=503) as web:
        cluster(
            f"/priv NotifyMail=ops@example.test NotifyMailServer={relay.address} NotifyCaFile={tmp_path}/ca.pem",
            f"/priv NotifyMailUser={USER} NotifyMailPassword=hunter-22",
            f"/priv NotifyWebhook=http://{web.address}/hunter-33 NotifyProgram=true",
        )
        output = cluster("/testnotification", status=31)
        assert "NotifyProgram  delivered" in output and "HTTP status 503" in output and "hunter" not in output
        assert "(535 no such login: *** ***)" in output
        assert "failed for NotifyMail, NotifyWebhook" in linux_style(cluster, "notification test", status=1)


def test_the_alert_setting_is_checked_shown_exported_and_applied(cluster, tmp_path):
    assert "no-all-clear" in cluster("/priv NotifyAlerts=sometimes", status=87)
    linux_style(cluster, "notification set Alerts=no-all-clear")
    assert "no-all-clear" in linux_style(cluster, "notification show")
    (tmp_path / "c.yaml").write_text(linux_style(cluster, "config export"))
    linux_style(cluster, "notification unset Alerts")
    linux_style(cluster, f"config apply {tmp_path}/c.yaml")
    assert cluster.access.config().setting("NotifyAlerts") == "no-all-clear"


def test_there_must_be_something_to_test(cluster):
    assert "No notifications are configured" in cluster("/testnotification", status=1168 & 0xFF)
    assert "/whatif" in cluster("/testnotification /whatif", status=87)


def test_a_hook_that_hangs_is_reported(cluster, monkeypatch):
    monkeypatch.setattr(notifications, "DELIVERY_TIMEOUT_S", 0.5)
    cluster("/priv 'NotifyProgram=sleep 100'")
    assert "did not finish within 0.5 s" in cluster("/testnotification", status=31)


def test_a_successful_test_ends_the_warning_about_lost_notifications(monkeypatch):
    monkeypatch.setattr(notifications, "ATTEMPT_DELAYS_S", (0,))
    notifier = notifications.Notifier()
    with web_server(status=503) as web:
        private = {"EventLog": "none", "NotifyEvents": "error", "NotifyWebhook": f"http://{web.address}/"}
        config = replace(samples.cluster(), private=private)
        notifier.submit(config, FAILED, is_sender=True)
        wait_until(lambda: [*notifier.problems(config)])
        web.status = 200
        assert notifier.send_test(config, "NODE1", NOBODY) == {"NotifyWebhook": ""}
    assert not [*notifier.problems(config)]


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("NotifyMailSecurity=ssl", "not one of starttls"),
        ("NotifyMailFrom=root", "one ASCII address"),
        ("NotifyMailFrom=a@example.test, b@example.test", "one ASCII address"),
        ("NotifyMailFrom=A\nBcc: x <a@example.test>", "one ASCII address"),
        ("NotifyMailPassword=hunter\nx", "line break"),
        ("NotifyMailPasword=hunter", "use NotifyMailPassword"),
        ("NotifyCaFile=ca.pem", "absolute path"),
        ("NotifyWebhookHeaders=X-A: hunter\r\nX-B: 2", "line break"),
        ("NotifyWebhookHeaders=X-A: hunter\rX-B: 2", "line break"),
        ("NotifyWebhookHeaders=Bearer hunter", "'Name: value'"),
        ("NotifyWebhookHeaders=X-A: hunterß", "non-ASCII"),
        ("NotifyWebhookHeaders=X-A: hunter,content-length: 0", "header 2 is one that the cluster sets"),
        ("NotifyWebhookHeaders=X-A: hunter,x-a: 2", "repeats"),
    ],
)
def test_a_bad_setting_is_refused_without_showing_a_secret(cluster, setting, message):
    output = cluster(f"/priv {shlex.quote(setting)}", status=87)
    assert message in output and "hunter" not in output
    assert not cluster.access.config().private


def test_a_login_without_encryption_is_refused_in_either_order(cluster):
    assert "until its password is set" in cluster("/priv NotifyMailUser=ann")
    assert "never sent unencrypted" in cluster("/priv NotifyMailSecurity=none", status=87)
    cluster("/priv:NotifyMailUser /usedefault", "/priv NotifyMailSecurity=none")
    assert "never sent unencrypted" in cluster("/priv NotifyMailUser=ann NotifyMailPassword=hunter", status=87)


def test_typed_headers_are_split_where_a_name_follows_a_comma(cluster):
    cluster("/priv 'NotifyWebhookHeaders=Accept: a/b, c/d, X-Team: ops'", "/priv NotifyWebhookHeaders=***")
    assert cluster.access.config().private["NotifyWebhookHeaders"] == ("Accept: a/b, c/d", "X-Team: ops")


@pytest.mark.parametrize(
    "names",
    [
        ("NotifyMailPassword", "NotifyWebhookHeaders", "NotifyWebhook"),
        ("notifymailpassword", "notifywebhookheaders", "notifywebhook"),
        ("NotifyMailPassWord", "NotifyWebHookHeaders", "NotifyWebHook"),
    ],
)
def test_the_password_and_the_headers_are_secrets_in_any_case(cluster, names):
    cluster("/priv {}=hunter-1 '{}=Team: hunter-2' {}=https://hook.test/hunter-3".format(*names))
    shown = [cluster(line) for line in ("/priv", "/export", "/export /nodefaults", "events", "explain /changes")]
    for output in (*shown, linux_style(cluster, "notification show")):
        assert "hunter" not in output and names[1] in output


@pytest.mark.parametrize(
    ("stored", "change"),
    [
        ("NotifyWebhook=http://hook.test/hunter", "NotifyWebhookHeaders=Key:hunter"),
        ("NotifyWebhookHeaders=Key:hunter", "notifywebhook=HTTP://hook.test/hunter"),
        ("NotifyWebhook=https://ann:hunter@hook.test/", "NotifyWebhook=http://ann:hunter@hook.test/"),
    ],
)
def test_credentials_for_a_web_hook_without_tls_need_consent(cluster, stored, change):
    linux_style(cluster, f"notification set {stored}")
    before = cluster.access.config().private

    refusal = linux_style(cluster, f"notification set {change}", status=NEEDS_FORCE)
    assert "--force" in refusal and "hunter" not in refusal
    assert before == cluster.access.config().private
    linux_style(cluster, f"notification set {change} --force")
    linux_style(cluster, "notification set NotifyWebhookHeaders=Key:other")


@pytest.mark.parametrize("url", ["https://hook.test/", "http://localhost:81/", "http://127.0.0.1/", "http://[::1]/"])
def test_credentials_that_are_encrypted_or_stay_on_the_node_need_no_consent(cluster, url):
    linux_style(cluster, f"notification set NotifyWebhook={url} NotifyWebhookHeaders=Key:hunter")
