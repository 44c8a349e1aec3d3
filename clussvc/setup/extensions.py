"""Setup extensions: programs in ``extensions`` beside the configuration file, run when a node joins or leaves.

Each is called with the phase, the cluster and the node, in the order of their names. A failure at ``check`` is a veto,
and nothing has been changed yet. A failure at ``joined`` or ``left`` is only reported.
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
from clussvc.model.user_input.text import sanitize

TIMEOUT_S: Final = 120.0
OUTPUT_BYTES_MAX: Final = 1_000
IGNORED_SUFFIXES: Final = ("~", ".bak", ".dpkg-old", ".dpkg-dist", ".dpkg-new", ".rpmsave", ".rpmnew")


def call_extensions(config_path: Path, moment: str, cluster: str, node: str) -> None:
    """Run the extensions for one phase. Raises ClusterError(``vetoed``)."""
    for program in sorted(config_path.absolute().with_name("extensions").glob("[!.]*")):
        if not program.is_file() or not os.access(program, os.X_OK) or program.name.endswith(IGNORED_SUFFIXES):
            continue
        reason = _permission_problem(program) or _failure([str(program), moment, cluster, node])
        if reason and moment == "check":
            raise ClusterError("vetoed", f"{program} does not let {node} become a node: {reason}. Nothing was done")
        if reason:
            print(f"clussvc: {program} {moment}: {reason}", file=sys.stderr)


def _permission_problem(program: Path) -> str:
    """Check the ownership and mode of a program, because the configuration file may be in a directory where anyone can
    create ``extensions``.
    """
    facts = (program.stat(), program.parent.stat(), program.parent.lstat())
    foreign = any(each.st_uid not in (0, os.geteuid()) for each in facts) or any(
        each.st_mode & 0o022 for each in facts[:2]
    )
    return "other users can modify it; make it and its directory writable only by root" if foreign else ""


def _failure(argv: list[str]) -> str:
    with tempfile.TemporaryFile() as output:
        try:
            process = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=output, stderr=output, process_group=0)
            status = process.wait(TIMEOUT_S)
        except OSError as error:
            return f"it cannot be run ({error.strerror}); check its #! line"
        except subprocess.TimeoutExpired:
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            return f"it did not finish within {TIMEOUT_S:g} s"
        output.seek(max(0, output.seek(0, os.SEEK_END) - OUTPUT_BYTES_MAX))
        return (sanitize(output.read().decode(errors="replace").strip()) or f"exit code {status}") if status else ""
