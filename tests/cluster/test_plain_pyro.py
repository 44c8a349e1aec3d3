"""A program on another machine that uses nothing but Pyro5 and its TLS settings."""

from __future__ import annotations

import subprocess
import sys

PROGRAM = """
import sys, Pyro5.api
folder, address = sys.argv[1:]
Pyro5.config.SERIALIZER, Pyro5.config.SSL, Pyro5.config.SSL_CACERTS = "json", True, f"{folder}/ca.pem"
Pyro5.config.SSL_CLIENTCERT, Pyro5.config.SSL_CLIENTKEY = f"{folder}/certificate.pem", f"{folder}/key.pem"
print(len(Pyro5.api.Proxy(f"PYRO:Node@{address}").status()["ok"]))
"""


def test_it_verifies_the_address_of_a_node_that_joined(cluster, tmp_path):
    cluster.command("admincert", "pyro", "/role:read-only", f"/folder:{tmp_path}")
    address = (tmp_path / "addresses").read_text().split()[-1]
    words = cluster.lab.enter_client(sys.executable, "-c", PROGRAM, str(tmp_path), address)
    done = subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)
    assert "3\n" == done.stdout, done.stderr
