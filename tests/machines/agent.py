"""Command server inside an emulated machine. Each connection carries one shell command and its result as JSON."""

import json
import socketserver
import subprocess
import sys
import tempfile

PORT = 7000


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        request = json.loads(self.rfile.readline())
        # Files instead of pipes, so that a command can leave a process in the background.
        with tempfile.TemporaryFile() as stdout, tempfile.TemporaryFile() as stderr:
            done = subprocess.run(
                ["bash", "-c", request["command"]],
                input=request["input"].encode(),
                stdout=stdout,
                stderr=stderr,
                start_new_session=True,
                check=False,
            )
            stdout.seek(0)
            stderr.seek(0)
            result = [done.returncode, stdout.read().decode(errors="replace"), stderr.read().decode(errors="replace")]
        self.wfile.write(json.dumps(result).encode() + b"\n")


if __name__ == "__main__":
    socketserver.ThreadingTCPServer((sys.argv[1], PORT), Handler).serve_forever()
