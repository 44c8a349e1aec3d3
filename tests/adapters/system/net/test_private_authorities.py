"""Every client of another system accepts a plain private authority, and no other. tests/sites/cloud covers botocore."""

import re
import shutil
import socket
from contextlib import closing, suppress
from pathlib import Path

import pytest

import clussvc
from clussvc.consensus.devices.stores.transport import HttpRequest, Transport
from clussvc.model.errors import ClusterError
from clussvc.model.voting.witness_url import parse_store_url
from clussvc.resources.types.health.remote import HttpCheck
from clussvc.service.hook_main import deliver
from clussvc.system import tls
from tests.adapters.service.channels.servers import mail_relay, web_server
from tests.private_authority import private_authority

pytestmark = pytest.mark.skipif(not shutil.which("openssl"), reason="needs the package openssl")

EVENTS = [{"at_ms": 0, "message": "Something failed."}]
ROOT = Path(clussvc.__file__).parent.parent
OWN_CONTEXT = re.compile(r"create_default_context|PROTOCOL_TLS_CLIENT|urlopen\(|HTTPSConnection\(")
OWN_CONTEXTS = {
    "clussvc/system/tls.py": "the shared functions",
    "clussvc/plugin/types/certificates.py": "predicts what a database's client accepts",
    "clussvc/resources/types/postgresql/config/tls.py": "predicts what libpq accepts",
    "cluster_cli/lab/demo.py": "plain HTTP",
}


def witness(context, ca_file):
    with web_server(tls=context) as server, suppress(ClusterError):
        location = parse_store_url(f"s3://bucket?endpoint=https://{server.address}&ca={ca_file}")
        with closing(Transport(location, timeout_s=60)) as transport:
            transport.send(HttpRequest(method="POST", target="/", headers={}, body=b"{}"))
    return bool(server.requests)


def webhook(context, ca_file):
    with web_server(tls=context) as server, suppress(ValueError):
        deliver("NotifyWebhook", f"https://{server.address}/", "C", EVENTS, "", {"NotifyCaFile": str(ca_file)})
    return bool(server.requests)


def mail(context, ca_file):
    settings = {"NotifyMailSecurity": "starttls", "NotifyCaFile": str(ca_file)}
    with mail_relay(starttls=context) as relay, suppress(ValueError):
        deliver("NotifyMail", "ops@example.test", "C", EVENTS, relay.address, settings)
    return bool(relay.mails)


def health_check(context, ca_file):
    values = {"Timeout": 60_000, "ExpectStatus": "200", "ExpectText": "", "HostName": "", "VerifyCertificate": 1}
    with web_server(tls=context) as server:
        check = HttpCheck({**values, "Target": f"https://{server.address}/", "CaFile": str(ca_file)})
        check.attempt(None)
    return bool(check.status)


def cluster_api(context, ca_file):
    client = tls.client_context()
    client.load_verify_locations(ca_file)
    with web_server(tls=context) as server, suppress(OSError):
        client.wrap_socket(socket.create_connection(server.server_address)).close()
        return True
    return False


@pytest.mark.parametrize("connects", [witness, webhook, mail, health_check, cluster_api])
def test_a_client_accepts_only_the_authority_that_it_is_given(connects, tmp_path):
    ca_file, context = private_authority(tmp_path / "own")
    other_file, _ = private_authority(tmp_path / "other")

    assert connects(context, ca_file)
    assert not connects(context, other_file)


def test_no_client_builds_its_own_context():
    sources = [*ROOT.glob("clussvc/**/*.py"), *ROOT.glob("cluster_cli/**/*.py"), *ROOT.glob("resource_scripts/*.py")]

    building = {str(path.relative_to(ROOT)) for path in sources if OWN_CONTEXT.search(path.read_text())}

    assert building == OWN_CONTEXTS.keys(), "use a function of clussvc.system.tls"
