"""Tokens and certificates through the years, as a client machine with the shifted date sees them."""

from __future__ import annotations

import subprocess
from typing import Final

from benchmarks.years.setting import Setting
from clussvc.consensus.transport.authority import expiry_of
from cluster_cli.lab.lab import Node
from cluster_cli.lab.private_dirs import SHARED

SHORT_LIVED: Final = 5
CURL_UNTRUSTED_SERVER: Final = 60


def issue_first(setting: Setting) -> None:
    """Rotate the keys, so that a cross-signed certificate ages too, and issue what has to last or to expire."""
    setting.command("certificate", "rotate-keys")
    for name in ("regular", "forgotten"):
        setting.command("certificate", "create", name, "--directory", f"{SHARED}/{name}")
    _issue_token(setting)


def _issue_token(setting: Setting) -> None:
    token = setting.query("token", "create", "pipeline")["token"]
    (setting.shared / "header").write_text(f"Authorization: Bearer {token}")


def _curl(setting: Setting, node: Node, trusting: str = "regular") -> subprocess.CompletedProcess[str]:
    options = ("-sS", "--fail-with-body", "--noproxy", "*", "--cacert", f"{SHARED}/{trusting}/ca.pem")
    url = f"https://{node.address}:3345/api/v1/node/status"
    return setting.lab.client.run("curl", *options, "-H", f"@{SHARED}/header", url)


def _administer(setting: Setting, name: str) -> subprocess.CompletedProcess[str]:
    command = ("cluster", "node", "list", "--cluster", f"{setting.lab[1].address}:3344")
    return setting.lab.client.run("env", f"CLUSSVC_CERTS={SHARED}/{name}", *command)


def use_credentials(setting: Setting) -> None:
    """Use the certificate that renews itself, replace the expired token, and issue and revoke some of each."""
    regular = _administer(setting, "regular")
    assert not regular.returncode, regular.stderr
    expired = _curl(setting, setting.lab[1])
    assert "expired" in expired.stdout, expired
    setting.command("token", "revoke", "pipeline")
    _issue_token(setting)
    for node in setting.lab.nodes:
        accepted = _curl(setting, node)
        assert not accepted.returncode, accepted
    with setting.api() as api:
        for number in range(SHORT_LIVED):
            name = f"build-{setting.calendar.year}-{number}"
            api.call("Token", "create", name, "read-only")
            api.change("Token", "revoke", name)
            api.call("Cluster", "make_admin_certificate", name, "read-only")
            api.change("Upkeep", "revoke", name)


def check_forgotten(setting: Setting) -> str:
    """Check that the unused certificate and its copy of the CA work until they expire. Return the refusal."""
    expiry = expiry_of((setting.shared / "forgotten" / "certificate.pem").read_bytes())
    has_expired = expiry.timestamp() < setting.calendar.now_s()
    verified = _curl(setting, setting.lab[1], trusting="forgotten")
    assert verified.returncode == (CURL_UNTRUSTED_SERVER if has_expired else 0), verified
    forgotten = _administer(setting, "forgotten")
    assert bool(forgotten.returncode) == has_expired, forgotten
    return forgotten.stderr
