"""Fork server for ``cluster`` and ``nlb``. The guides run hundreds of commands, whose cost is mostly Python's start-up.

It runs on a lab machine and serves the shell functions in ``files/preloaded-cli``. Each command is the installed
program in a new process, with the caller's working directory and standard streams. ``--no-preload`` turns it off.
"""

from __future__ import annotations

import gc
import importlib
import os
import pkgutil
import runpy
import shutil
import sys
from pathlib import Path


def preload() -> None:
    for name in ("cluster_cli.main", "cluster_cli.nlb_main", "clussvc.admin.client", "clussvc.admin.document"):
        importlib.import_module(name)
    commands = importlib.import_module("cluster_cli.commands")
    for module in pkgutil.iter_modules(commands.__path__, f"{commands.__name__}."):
        importlib.import_module(module.name)
    gc.freeze()


def serve(directory: Path) -> list[str]:
    """Serve requests forever. Return only in a child, with the caller's process ID and the command line."""
    while True:
        request = (directory / "request").read_text().split("\0")[:-1]
        if not (child := os.fork()):
            return request
        (directory / "reply").write_text(f"{os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])}\n")


if __name__ == "__main__":
    preload()
    caller, program, *arguments = serve(Path(sys.argv[1]))
    os.chdir(f"/proc/{caller}/cwd")
    for stream in range(3):
        os.dup2(os.open(f"/proc/{caller}/fd/{stream}", os.O_WRONLY | os.O_APPEND if stream else os.O_RDONLY), stream)
    sys.argv = [shutil.which(program), *arguments]
    runpy.run_path(sys.argv[0], run_name="__main__")
