"""A read-only image registry on port 5000: ``image_registry.py ADDRESS DIRECTORY``. It prints a line once it listens.

``podman push --format=oci IMAGE dir:DIRECTORY/TAG`` publishes a tag. If the file ``DIRECTORY/login`` exists, clients
must send the ``USER:PASSWORD`` in it.
"""

import base64
import sys
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from socketserver import ThreadingTCPServer

UNKNOWN = b'{"errors": [{"code": "MANIFEST_UNKNOWN", "message": "manifest unknown"}]}'
UNAUTHORIZED = b'{"errors": [{"code": "UNAUTHORIZED", "message": "authentication required"}]}'


class Registry(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        login = Path(sys.argv[2], "login")
        if login.exists() and self.headers["Authorization"] != f"Basic {base64.b64encode(login.read_bytes()).decode()}":
            self._answer(401, "application/json", UNAUTHORIZED)
            return
        name = self.path.rpartition("/")[2].removeprefix("sha256:")
        if not name:
            self._answer(200, "application/json", b"{}")
            return
        pattern = f"*/{name}" if "/blobs/" in self.path else f"{name}/manifest.json"
        path = next(Path(sys.argv[2]).glob(pattern), None)
        if path is None:
            self._answer(404, "application/json", UNKNOWN)
        else:
            self._answer(200, "application/vnd.oci.image.manifest.v1+json", path.read_bytes())

    def _answer(self, status: int, content_type: str, body: bytes) -> None:
        self.send_response(status)
        if status == 401:
            self.send_header("WWW-Authenticate", 'Basic realm="registry"')
        self.send_header("Content-Type", content_type)
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


if __name__ == "__main__":
    ThreadingTCPServer.allow_reuse_address = True
    server = ThreadingTCPServer((sys.argv[1], 5000), Registry)
    print(flush=True)
    server.serve_forever()
