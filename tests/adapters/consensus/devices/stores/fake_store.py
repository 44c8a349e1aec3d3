"""An S3-like store on the loopback interface that misbehaves on request. It does not check signatures."""

import datetime
import ipaddress
import socket
import ssl
import threading
from contextlib import suppress

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from clussvc.system.http_server import HttpServer, Limits, Response
from tests.waiting import wait_until

CLIENT_THREADS = {"witness-check", "witness-http"}


def write_certificate(directory, address):
    """Write a self-signed certificate for an IP address and its key, and return both paths."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "test store")])
    now, day = datetime.datetime.now(datetime.UTC), datetime.timedelta(days=1)
    certificate = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
        .add_extension(x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))]), critical=False)
        .sign(key, hashes.SHA256())
    )
    pem, paths = serialization.Encoding.PEM, (directory / "store.crt", directory / "store.key")
    paths[0].write_bytes(certificate.public_bytes(pem))
    paths[1].write_bytes(key.private_bytes(pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()))
    return paths


def error(status, code, **headers):
    return Response(status=status, body=f"<Error><Code>{code}</Code></Error>".encode(), headers=headers)


class FakeStore:
    """``intercept`` gets each request, and returns the response, or None for the usual one."""

    def __init__(self, directory):
        self.certificate, key = write_certificate(directory, "127.0.0.1")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, key)
        self.objects, self.requests = {}, []
        self.intercept = lambda request: None
        self.closing = threading.Event()
        self._earlier_threads = set(threading.enumerate())
        self._lock = threading.Lock()
        limits = Limits(connections=64, receive_s=30, keep_alive=True)
        self._server = HttpServer(socket.create_server(("127.0.0.1", 0)), self._handle, limits, tls=lambda: context)
        self._server.start()
        self.untrusted_url = f"s3://bucket/prefix?endpoint=https://127.0.0.1:{self._server.port}"
        self.url = f"{self.untrusted_url}&ca={self.certificate}"

    def _handle(self, request):
        self.requests.append(request)
        return self.intercept(request) or self.respond(request)

    def respond(self, request):
        """Handle a request correctly."""
        with self._lock:
            if request.method == "GET":
                found = self.objects.get(request.target)
                return error(404, "NoSuchKey") if found is None else Response(status=200, body=found)
            if request.method == "DELETE":
                self.objects.pop(request.target, None)
            elif request.headers.get("if-none-match") == "*" and request.target in self.objects:
                return error(412, "PreconditionFailed")
            else:
                self.objects[request.target] = request.body
            return Response(status=200, body=b"")

    def overwrite(self, request):
        """Handle a PUT without looking at its condition."""
        if request.method != "PUT":
            return None
        self.objects[request.target] = request.body
        return Response(status=200, body=b"")

    def hang(self, request=None):
        self.closing.wait()
        return error(500, "InternalError")

    def drop_connections(self):
        for request in self.requests:
            with suppress(OSError):
                socket.socket.shutdown(request.connection, socket.SHUT_RDWR)

    def _clients_are_idle(self):
        return not any(each.name in CLIENT_THREADS for each in set(threading.enumerate()) - self._earlier_threads)

    def close(self):
        self.closing.set()
        # Stopping resets a connection that is still to be accepted. If that happens just before the client's handshake,
        # older versions of the module ssl leak the socket, and the ResourceWarning fails a later test.
        wait_until(
            lambda: not CLIENT_THREADS & {each.name for each in threading.enumerate()}, "all requests have ended"
        )
        self._server.stop()
