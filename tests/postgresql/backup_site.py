"""A replicated database in the lab with storage that all machines share, for the backup and restore tests."""

from __future__ import annotations

import contextlib
import json
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from cluster_cli.lab.lab import Lab, Node
from tests.lab.commit_client import PROGRAMS
from tests.lab.replicated_database import MOUNT_POINT, Database


def _version(*argv: str) -> float:
    output = subprocess.run(argv, capture_output=True, text=True, check=True).stdout if shutil.which(argv[0]) else "0.0"
    return float(re.findall(r"\d+\.\d+", output)[0])


_FIRST_RELEASE = {15: 2.41, 16: 2.46, 17: 2.52}.get(int(_version(f"{PROGRAMS}/postgres", "--version")), 2.55)
needs_pgbackrest = pytest.mark.skipif(
    _version("pgbackrest", "version") < _FIRST_RELEASE, reason="needs a pgBackRest that knows this PostgreSQL version"
)


class Site(Database):
    """The group SQL, and the directory ``shared``."""

    shared: Path

    @property
    def repository(self) -> Path:
        return self.shared / "backups 100%"

    def run(self, *words: object) -> str:
        """Run a command that must succeed, and return its output."""
        done = self._member().cluster(*map(str, words), timeout_s=150)
        assert not done.returncode, "\n".join([done.stdout, done.stderr, self.lab[1].tail()])
        return done.stdout

    def do(self, verb: str, *words: object, group: str = "SQL") -> Any:
        """Run ``cluster postgresql VERB GROUP``, and return its JSON output."""
        return json.loads(self.run("postgresql", verb, group, *words, "--output", "json"))

    def refusal(self, verb: str, *words: object, group: str = "SQL") -> str:
        """Run such a command that must fail, and return its error."""
        done = self._member().cluster("postgresql", verb, group, *map(str, words), timeout_s=150)
        assert done.returncode, done.stdout
        assert "Traceback" not in done.stderr, done.stderr
        return done.stderr

    def sql(
        self, query: str, node: Node | None = None, directory: str = MOUNT_POINT, port: int = 5432, database: str = ""
    ) -> str:
        """Run a statement that must succeed, by default on the primary."""
        argv = f"{PROGRAMS}/psql", "-XAtq", "-h", directory, "-p", str(port), "-U", "postgres", "-c", query
        argv += (database,) if database else ()
        done = (node or self.primary).run(*argv)
        assert not done.returncode, done.stderr
        return done.stdout.strip()


@contextlib.contextmanager
def running_site(directory: Path, count: int = 3) -> Iterator[Site]:
    """Start machines whose replicas are in sync."""
    with tempfile.TemporaryDirectory(prefix="clussvc-shared-") as shared, Lab(nodes=count, directory=directory) as lab:
        shutil.chown(shared, "postgres")
        site = Site(lab)
        site.shared = Path(shared)
        (site.cluster.form if count > 1 else site.cluster.create)("vm")
        site.create()
        site.wait_in_sync(*lab.nodes)
        yield site
