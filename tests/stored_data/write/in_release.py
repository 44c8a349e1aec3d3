"""A program that runs commands and reads databases with the code of an old release, which is in PYTHONPATH.

It answers each line of JSON with one. A new process for each command would take twenty times as long.
"""

import contextlib
import io
import json
import shutil
import sys
import tempfile
from pathlib import Path

import msgspec

from clussvc.configdb.store import SqliteConfigStore
from cluster_cli.main import main


def command(*words):
    """Run ``cluster``, and return its exit code and output."""
    status = 0
    output, errors = (io.TextIOWrapper(io.BytesIO(), encoding="utf-8", write_through=True) for _ in range(2))
    with contextlib.redirect_stdout(output), contextlib.redirect_stderr(errors):
        try:
            main(list(words))
        except SystemExit as ending:
            status = ending.code or 0
    return status, (output.buffer.getvalue() + (errors.buffer.getvalue() if status else b"")).decode()


def database(path):
    """Return the log index, the configuration and the history in a database, which is not touched."""
    with tempfile.TemporaryDirectory() as scratch:
        for file in Path(path).parent.glob("cluster.db*"):
            shutil.copy(file, scratch)
        with contextlib.closing(SqliteConfigStore(Path(scratch, "cluster.db"))) as store:
            index, config = store.load() or (0, None)
            history = store.history(after=0, limit=1_000)
    assert len(history) < 1_000
    events = [(entry.cursor, entry.at_ms, entry.record) for entry in history]
    return {"index": index, "config": config, "history": events}


if __name__ == "__main__":
    for line in sys.stdin:
        name, *arguments = json.loads(line)
        answer = {"command": command, "database": database}[name](*arguments)
        print(msgspec.json.encode(answer, enc_hook=dict).decode(), flush=True)
