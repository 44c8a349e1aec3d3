"""A private certificate authority as administrators make it: by ``openssl req -x509``, without a key usage."""

import ssl
import subprocess

NEW_KEY = "-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
# The settings are given, because the default ones differ between distributions. These are Debian's.
COMMANDS = f"""
printf '[req]\\ndistinguished_name=req\\nx509_extensions=ca\\n[ca]\\nbasicConstraints=critical,CA:true\\n' >openssl.cnf
export OPENSSL_CONF=openssl.cnf
openssl req -x509 {NEW_KEY} -subj /CN=Private -keyout ca.key -out ca.pem
echo subjectAltName=IP:127.0.0.1 >server.ext
openssl req {NEW_KEY} -subj /CN=server -keyout server.key |
    openssl x509 -req -CA ca.pem -CAkey ca.key -set_serial 1 -extfile server.ext -out server.pem
"""


def private_authority(directory):
    """Return the file of a new authority, and the context of a server at 127.0.0.1 with a certificate from it."""
    directory.mkdir(exist_ok=True)
    subprocess.run(["sh", "-ec", COMMANDS], cwd=directory, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(directory / "server.pem", directory / "server.key")
    return directory / "ca.pem", context
