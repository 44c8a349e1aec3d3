"""A program that stores each upload as a file, a row in PostgreSQL and a row in SQLite: ``uploads.py ADDRESS``."""

import http.server
import os
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path


def query(statement):
    return subprocess.run(["psql", "-XAtqc", statement], check=True, capture_output=True, text=True).stdout.split()


class Uploads(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        name = self.path.strip("/")
        Path("uploads", name).write_text(name)
        with index:
            index.execute("insert into uploads values (?)", (name,))
        query(f"insert into uploads values ('{name}')")
        self.answer("stored")

    def do_GET(self):
        if self.path == "/ready":
            self.answer("ready")
            return
        indexed = [name for (name,) in index.execute("select name from uploads")]
        stores = (os.listdir("uploads"), indexed, query("select name from uploads"))
        self.answer("\n".join(" ".join(sorted(names)) for names in stores))

    def answer(self, text):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(text.encode())

    def log_message(self, *_):
        pass


stops = []
signal.signal(signal.SIGTERM, lambda *_: stops.append(True))
Path("uploads").mkdir(exist_ok=True)
index = sqlite3.connect("index.db")
index.execute("create table if not exists uploads (name text)")
query("create table if not exists uploads (name text)")
server = http.server.HTTPServer((sys.argv[1], 8080), Uploads)
server.timeout = 0.2
while not stops:
    server.handle_request()
