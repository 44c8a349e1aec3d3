"""Makes programs and time zones unusable on one machine of the lab, which has mounts of its own."""

import contextlib
import zoneinfo
from pathlib import Path

OLD_ZONE = "America/Detroit"
ZONE_FILES = [str(path) for directory in zoneinfo.TZPATH if (path := Path(directory, OLD_ZONE)).exists()]


@contextlib.contextmanager
def without(nodes, *paths):
    """Cover the files with /dev/null on these nodes."""
    with contextlib.ExitStack() as stack:
        for node in nodes:
            for path in paths:
                done = node.run("mount", "--bind", "/dev/null", path)
                assert not done.returncode, done.stderr
                stack.callback(node.run, "umount", "--lazy", path)
        yield
