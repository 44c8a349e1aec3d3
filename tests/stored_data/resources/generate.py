"""Freezes the files of each release that has none yet. As root: python -m tests.stored_data.resources.generate"""

import json
import os
import subprocess
import sys
import tempfile
from pathlib import Path

from tests.releases.released import RELEASES, released
from tests.stored_data.resources.frozen import HERE, file_of, freeze


def generate(release):
    source = released(release.commit)
    with tempfile.TemporaryDirectory() as root:
        argv = [sys.executable, HERE / "writer.py", release.version, root]
        output = subprocess.check_output(argv, cwd=source, env={**os.environ, "PYTHONPATH": str(source)})
        cases = {
            case: {"derived": derived, "files": freeze(Path(root, case))}
            for case, derived in json.loads(output).items()
        }
    file_of(release.version).parent.mkdir(exist_ok=True)
    file_of(release.version).write_text(json.dumps(cases, indent=1) + "\n")


if __name__ == "__main__":
    for release in RELEASES:
        if not file_of(release.version).exists():
            generate(release)
