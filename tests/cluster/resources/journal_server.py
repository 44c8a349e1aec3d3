"""A small replicated server for the example in docs/plugins/replication.md. It speaks one JSON object per connection.

It has the weaknesses that the contract must cover: a commit accepts any admitted replica's acknowledgement, and a
replica keeps what it receives only in memory.
"""

import json
import socket
import socketserver
import sys
import threading
import time
from pathlib import Path

PORT = 7400
STALE_S = 0.25


def ask(address, command, **arguments):
    with socket.create_connection((address, PORT), timeout=1) as connection:
        connection.sendall(json.dumps([command, arguments]).encode() + b"\n")
        return json.loads(connection.makefile().readline())


class Journal:
    def __init__(self, node, directory):
        directory.mkdir(parents=True, exist_ok=True)
        self.node, self.file, self.changed = node, directory / "entries", threading.Condition()
        self.entries = json.loads(self.file.read_text()) if self.file.exists() else ["start"]
        self.writable = self.acknowledges = False
        self.source, self.admitted, self.count, self.replicas = None, [], 1, {}

    def save(self):
        self.file.write_text(json.dumps(self.entries))

    def configure(self, **settings):
        if "source" in settings:
            self.save()
        vars(self).update(settings)

    def read(self):
        return self.entries

    def status(self):
        fresh = {node: state for node, state in self.replicas.items() if time.monotonic() - state["at"] < STALE_S}
        return {"size": len(self.entries), "last": self.entries[-1], "replicas": fresh}

    def contains(self, entry):
        return entry in self.entries

    def write(self, entry):
        if not self.writable:
            return False
        self.entries.append(entry)
        self.save()
        size = len(self.entries)
        self.changed.notify_all()

        def acknowledgements():
            admitted = (self.replicas[node] for node in self.admitted if node in self.replicas)
            return sum(state["acknowledges"] and state["size"] >= size for state in admitted)

        return self.changed.wait_for(lambda: acknowledgements() >= self.count)

    def fetch(self, node, size, last, acknowledges):
        if self.entries[size - 1 : size] != [last]:
            return None
        self.replicas[node] = {"size": size, "acknowledges": acknowledges, "at": time.monotonic()}
        self.changed.notify_all()
        self.changed.wait_for(lambda: len(self.entries) > size, 0.05)
        return self.entries[size:]

    def replicate(self):
        while True:
            source, entries = self.source, None
            state = {"size": len(self.entries), "last": self.entries[-1], "acknowledges": self.acknowledges}
            try:
                entries = source and ask(source, "fetch", node=self.node, **state)
            except OSError, ValueError:
                entries = None
            with self.changed:
                if entries is None:
                    self.changed.wait(0.05)
                elif source == self.source:
                    self.entries += entries


class Handler(socketserver.StreamRequestHandler):
    def handle(self):
        command, arguments = json.loads(self.rfile.readline())
        with journal.changed:
            answer = json.dumps(getattr(journal, command)(**arguments))
            journal.changed.notify_all()
        self.wfile.write(answer.encode() + b"\n")


if __name__ == "__main__":
    journal = Journal(sys.argv[1], Path(sys.argv[2]))
    threading.Thread(target=journal.replicate, daemon=True).start()
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", PORT), Handler).serve_forever()
