"""Programs that take part when a machine becomes a node or ceases to: those in ``extensions`` beside the node file.

Each is called with a moment, the cluster and the node, in the order of their names. At ``check`` one that fails is a
veto, and nothing has been done; at ``joined`` and ``left`` a failure is only told.
"""

from __future__ import annotations

import os
import signal
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.model.text import harmless

LIMIT_S: Final = 120.0
SAID_BYTES_MAX: Final = 1_000
LEFT_BEHIND: Final = ("~", ".bak", ".dpkg-old", ".dpkg-dist", ".dpkg-new", ".rpmsave", ".rpmnew")


def call_extensions(node_file: Path, moment: str, cluster: str, node: str) -> None:
    """Raises ClusterError(``vetoed``)."""
    for program in sorted(node_file.absolute().with_name("extensions").glob("[!.]*")):
        if not program.is_file() or not os.access(program, os.X_OK) or program.name.endswith(LEFT_BEHIND):
            continue
        why = _distrust(program) or _failure([str(program), moment, cluster, node])
        if why and moment == "check":
            raise ClusterError("vetoed", f"{program} does not let {node} become a node: {why}. Nothing was done")
        if why:
            print(f"clussvc: {program} {moment}: {why}", file=sys.stderr)


def _distrust(program: Path) -> str:
    """A node file may lie where everybody can make a folder beside it."""
    facts = (program.stat(), program.parent.stat(), program.parent.lstat())
    foreign = any(each.st_uid not in (0, os.geteuid()) for each in facts) or any(
        each.st_mode & 0o022 for each in facts[:2]
    )
    return "others could have written it; let it and its folder be root's alone" if foreign else ""


def _failure(words: list[str]) -> str:
    with tempfile.TemporaryFile() as said:
        try:
            process = subprocess.Popen(words, stdin=subprocess.DEVNULL, stdout=said, stderr=said, process_group=0)
            status = process.wait(LIMIT_S)
        except OSError as error:
            return f"it cannot be run ({error.strerror}); look at its first line"
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return f"it did not end within {LIMIT_S:g} s"
        said.seek(max(0, said.seek(0, os.SEEK_END) - SAID_BYTES_MAX))
        return (harmless(said.read().decode(errors="replace").strip()) or f"exit code {status}") if status else ""
