"""Detects changes of the node configuration file under a running service."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import NodeConfig, read_node_config


def node_file_notice(path: Path, in_use: NodeConfig) -> str:
    """Return a notice if the file differs from the configuration in use; otherwise an empty string."""
    try:
        present = read_node_config(path)
    except ClusterError as error:
        return f"the service could not be started again: {error.message}"
    if present == in_use:
        return ""
    return "the node configuration file was changed; that takes effect when the service is restarted"
