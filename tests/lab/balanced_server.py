"""Backend server for the load-balancing tests: returns its host name over TCP and UDP, and serves slow downloads.

``GET /whoami`` returns the host name. ``GET /drip/N`` returns N lines with the name, one every 50 ms. A datagram is
answered with the name. Started as ``balanced_server.py PORT``, it listens on all addresses.
"""

from __future__ import annotations

import http.server
import socket
import sys
import threading
import time
from typing import Final

DRIP_INTERVAL_S: Final = 0.05


class Handler(http.server.BaseHTTPRequestHandler):
    """Handler for one request per connection."""

    def do_GET(self) -> None:
        name = socket.gethostname()
        words = self.path.strip("/").split("/")
        if words[0] == "whoami":
            self._respond([name])
        elif words[0] == "drip":
            self._respond([f"{name} {number}" for number in range(int(words[1]))], interval_s=DRIP_INTERVAL_S)
        else:
            self.send_error(404)

    def _respond(self, lines: list[str], interval_s: float = 0.0) -> None:
        self.send_response(200)
        self.send_header("Content-Length", str(sum(len(line) + 1 for line in lines)))
        self.end_headers()
        for line in lines:
            self.wfile.write(f"{line}\n".encode())
            time.sleep(interval_s)

    def log_message(self, format: str, *args: object) -> None:
        """Disable the request log."""


def main() -> None:
    port = int(sys.argv[1])
    echo = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    echo.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 0)
    echo.bind(("::", port))

    def answer() -> None:
        while True:
            _, sender = echo.recvfrom(64)
            echo.sendto(socket.gethostname().encode(), sender)

    threading.Thread(target=answer, daemon=True).start()
    http.server.ThreadingHTTPServer.address_family = socket.AF_INET6
    http.server.ThreadingHTTPServer.request_queue_size = 256
    http.server.ThreadingHTTPServer(("::", port), Handler).serve_forever()


if __name__ == "__main__":
    main()
