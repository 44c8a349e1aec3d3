"""Remote API access by a program that uses only Pyro5 and its TLS settings."""

from __future__ import annotations

import subprocess
import sys

import pytest

pytestmark = pytest.mark.suite("services")

PROGRAM = """
import sys, Pyro5.api
directory, address = sys.argv[1:]
Pyro5.config.SERIALIZER, Pyro5.config.SSL, Pyro5.config.SSL_CACERTS = "json", True, f"{directory}/ca.pem"
Pyro5.config.SSL_CLIENTCERT, Pyro5.config.SSL_CLIENTKEY = f"{directory}/certificate.pem", f"{directory}/key.pem"
print(len(Pyro5.api.Proxy(f"PYRO:Node@{address}").status()["ok"]))
"""


def test_pyro_verifies_the_certificate_address_of_a_joined_node(cluster, tmp_path):
    cluster.command("admincert", "pyro", "/role:read-only", f"/folder:{tmp_path}")
    address = (tmp_path / "addresses").read_text().split()[-1]
    args = cluster.lab.enter_client(sys.executable, "-c", PROGRAM, str(tmp_path), address)
    completed = subprocess.run(args, capture_output=True, text=True, timeout=60, check=False)
    assert "3\n" == completed.stdout, completed.stderr
