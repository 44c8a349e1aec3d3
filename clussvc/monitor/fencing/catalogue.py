"""The fence agents that are installed on this node, and descriptions of their parameters for forms."""

from __future__ import annotations

import os
import xml.etree.ElementTree as ElementTree
from pathlib import Path
from typing import Final

from clussvc.model.ports.fence_agents import ParameterHelp
from clussvc.monitor.fencing.agent_run import SEARCH_PATH

_NOT_AGENTS: Final = frozenset({"fence_ack_manual", "fence_tool", "fence_node", "fence_virtd", "fence_kdump_send"})
"""Programs that are named like agents."""
_NOT_SETTINGS: Final = frozenset({"action", "help", "version"})


def installed_agents() -> list[str]:
    """Return the names of the fence agents in the directories that are searched for them."""
    directories = {Path(each) for each in f"{os.environ.get('PATH', '')}:{SEARCH_PATH}".split(":") if each}
    found = (path for directory in directories for path in directory.glob("fence_*"))
    return sorted({path.name for path in found if path.is_file() and os.access(path, os.X_OK)} - _NOT_AGENTS)


def parameter_help(root: ElementTree.Element) -> tuple[ParameterHelp, ...]:
    """Return the parameters in an agent's metadata that an administrator can set, without the deprecated ones."""
    return tuple(
        _help(each)
        for each in root.findall("./parameters/parameter")
        if each.get("name") and each.get("name") not in _NOT_SETTINGS and each.get("deprecated") != "1"
    )


def _help(parameter: ElementTree.Element) -> ParameterHelp:
    content = next(parameter.iter("content"), ElementTree.Element("content"))
    options = tuple(each.get("value", "") for each in content.iter("option"))
    return ParameterHelp(
        name=parameter.get("name", ""),
        doc=" ".join(parameter.findtext("shortdesc", "").split()),
        default=content.get("default", ""),
        choices=("0", "1") if content.get("type") == "boolean" else options,
    )
