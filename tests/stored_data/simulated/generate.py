"""Generates ``journals.xz``: ``python -m tests.stored_data.simulated.generate [FILE [FIRST_SEED [COUNT]]]``.

It needs the git history. The file in the repository is frozen; other seeds are for a wider search, in another file.
"""

from __future__ import annotations

import json
import os
import subprocess
import sys
from pathlib import Path

from tests.releases.released import RELEASES, released

HERE = Path(__file__).parent
PRINT_DECLARATIONS = """
import sys, msgspec
from clussvc.resources.types.catalogue import built_in_declarations
sys.stdout.buffer.write(msgspec.json.encode(built_in_declarations()))
"""


def run_in(commit: str, *arguments: str, given: bytes = b"") -> bytes:
    """Run Python with the modules and the tests of a release."""
    environment = {**os.environ, "PYTHONPATH": str(released(commit)), "PYTHONHASHSEED": "0"}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd="/", env=environment, input=given, stdout=subprocess.PIPE, check=True).stdout


def main(target: str = str(HERE / "journals.xz"), first_seed: str = "0", count: str = "240") -> None:
    commits = {release.level: release.commit for release in RELEASES}
    declarations = [[], *(json.loads(run_in(commits[level], "-c", PRINT_DECLARATIONS)) for level in range(1, 5))]
    recorder = str(HERE / "recorder" / "record.py")
    Path(target).write_bytes(run_in(commits[4], recorder, first_seed, count, given=json.dumps(declarations).encode()))


if __name__ == "__main__":
    main(*sys.argv[1:])
