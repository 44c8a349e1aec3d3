"""A fake of the instance metadata service that requires IMDSv2. It listens on the loopback interface of a machine."""

import json
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from tests.sites.cloud.fake_ec2 import listener_in
from tests.sites.cloud.isolation import ENVIRONMENT

PORT = 4567
ROLES = "/latest/meta-data/iam/security-credentials/"
CREDENTIALS = {
    "AccessKeyId": ENVIRONMENT["AWS_ACCESS_KEY_ID"],
    "SecretAccessKey": ENVIRONMENT["AWS_SECRET_ACCESS_KEY"],
    "Token": "dummy-token",
    "Expiration": "2099-01-01T00:00:00Z",
}


class FakeMetadata(ThreadingHTTPServer):
    """Tests change the attributes directly."""

    def __init__(self, enter):
        super().__init__(("", 0), _Handler, bind_and_activate=False)
        self.role = "node"
        self.delay_s = 0
        self.refusals = iter(())
        """The statuses of the next responses."""
        self.socket.close()
        self.socket = listener_in(enter, PORT)
        threading.Thread(target=self.serve_forever, args=(0.05,)).start()

    def close(self):
        self.shutdown()
        self.server_close()


class _Handler(BaseHTTPRequestHandler):
    def do_PUT(self):
        self._answer(200, "session")

    def do_GET(self):
        if self.headers["X-aws-ec2-metadata-token"] != "session":
            self._answer(401)
        elif not self.server.role:
            self._answer(404)
        else:
            self._answer(200, self.server.role if self.path == ROLES else json.dumps(CREDENTIALS))

    def _answer(self, status, body=""):
        time.sleep(self.server.delay_s)
        with suppress(OSError):  # The caller has given up.
            self.send_response(next(self.server.refusals, status))
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

    def log_message(self, *_):
        pass
