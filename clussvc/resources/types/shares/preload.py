"""The compiled libraries that are preloaded into Ganesha and smbd. Their sources are in ``clussvc/native``."""

from __future__ import annotations

import importlib.util
from collections.abc import Sequence
from pathlib import Path
from typing import Final

DURABLE_METADATA: Final = "clussvc.native._durable_metadata"
RPCBIND_REDIRECT: Final = "clussvc.native._rpcbind_redirect"
SYNCOPS_DIRECTORY: Final = "clussvc.native._syncops_directory"


def missing_libraries(names: Sequence[str]) -> list[str]:
    """Return a problem for each library that is not installed."""
    remedy = "install clussvc again, or in a clone of its source run script/lab, which builds it"
    return [f"the compiled library {name} is missing on this node: {remedy}" for name in names if not _path(name)]


def environment(names: Sequence[str], directory: Path) -> dict[str, str]:
    """Return the variable that preloads the libraries, through links that this creates in ``directory``."""
    # LD_PRELOAD cannot name a path with a space or a colon, which the installation's might have.
    links = {directory / f"{name.rpartition('.')[2]}.so": _path(name) for name in names}
    for link, path in links.items():
        link.unlink(missing_ok=True)
        link.symlink_to(path)
    return {"LD_PRELOAD": ":".join(map(str, links))}


def _path(name: str) -> str:
    found = importlib.util.find_spec(name)
    return found.origin or "" if found else ""
