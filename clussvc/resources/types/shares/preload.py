"""The compiled libraries that are preloaded into Ganesha and smbd. Their sources are in ``clussvc/system/native``."""

from __future__ import annotations

import importlib.util
import os
from collections.abc import Sequence
from pathlib import Path
from typing import Final

DURABLE_METADATA: Final = "clussvc.system.native._durable_metadata"
RPCBIND_REDIRECT: Final = "clussvc.system.native._rpcbind_redirect"
SYNCOPS_DIRECTORY: Final = "clussvc.system.native._syncops_directory"
FLUSHES_VARIABLE: Final = "CLUSSVC_FLUSHES_FILE"
"""Names a file that DURABLE_METADATA creates once Ganesha's backend is bound to its functions."""
UNFLUSHED_FILE: Final = "unflushed"
"""The file in a server's run directory that lists the shared directories in which attributes are not flushed."""


def missing_libraries(names: Sequence[str]) -> list[str]:
    """Return a problem for each library that is not installed."""
    remedy = "install clussvc again, or in a clone of its source run script/lab, which builds it"
    return [f"the compiled library {name} is missing: {remedy}" for name in names if not _path(name)]


def environment(names: Sequence[str], directory: Path) -> dict[str, str]:
    """Return the variable that preloads the libraries, through links that this creates in ``directory``."""
    # LD_PRELOAD cannot name a path with a space or a colon, which the installation's might have.
    links = {directory / f"{name.rpartition('.')[2]}.so": _path(name) for name in names}
    for link, path in links.items():
        link.unlink(missing_ok=True)
        link.symlink_to(path)
    (directory / "flushes").unlink(missing_ok=True)
    return {
        "LD_PRELOAD": ":".join(map(str, links)),
        FLUSHES_VARIABLE: str(directory / "flushes"),
        "CLUSSVC_UNFLUSHED_FILE": str(directory / UNFLUSHED_FILE),
    }


def ineffective(names: Sequence[str], directory: Path, pid: int) -> list[str]:
    """Return the libraries that have no effect on a running server. The loader skips those that it cannot load."""
    mapped = Path(f"/proc/{pid}/maps").read_text(errors="replace")
    is_bound = (directory / "flushes").exists()
    return [
        name
        for name in names
        if os.path.basename(_path(name)) not in mapped or (name == DURABLE_METADATA and not is_bound)
    ]


def _path(name: str) -> str:
    found = importlib.util.find_spec(name)
    return found.origin or "" if found else ""
