"""The commands ``forcecleanup`` and ``release``, which remove what a service has left on this machine."""

from __future__ import annotations

import argparse
import contextlib
from pathlib import Path

from clussvc.model.errors import ClusterError
from clussvc.setup.node_config import read_node_config


def release_resources(options: argparse.Namespace) -> int:
    """Terminate the resources that a killed service has left running."""
    from clussvc.monitor.failsafe.dirty_marker import dirty_monitors
    from clussvc.system.process.limits import withdraw_controllers

    withdraw_controllers()
    # An evicted node has no configuration file.
    if options.config.exists() and dirty_monitors((file := read_node_config(options.config)).run):
        from clussvc.setup.leftovers import release

        release(file)
    return 0


def clean_up_node(options: argparse.Namespace) -> int:
    """Remove the node's state from this machine, without contacting its cluster."""
    from clussvc.setup.cleanup import WAIT_S_MAX

    wait_s: float | None = options.wait
    if wait_s is not None and not 0 <= wait_s <= WAIT_S_MAX:
        raise ClusterError("bad-argument", f"--wait is {wait_s:g}; it must be in 0..{WAIT_S_MAX:g}")
    data = options.data.resolve() if options.data is not None else None
    remove_state(options.config, data=data, name=options.node, wait_s=wait_s)
    return 0


def remove_state(config: Path, *, data: Path | None = None, name: str = "", wait_s: float | None = None) -> None:
    """Remove the node's files, and print what was removed and what remains."""
    from clussvc.setup.cleanup import WAIT_S, force_cleanup
    from clussvc.setup.extensions import call_extensions

    cluster = ""
    with contextlib.suppress(ClusterError, OSError):
        cluster = read_node_config(config).cluster
    wait_s = WAIT_S if wait_s is None else wait_s
    cleaned = force_cleanup(config.absolute(), data=data, name=name, wait_s=wait_s)
    if not cleaned.removed:
        print("No cluster state was found on this machine, and nothing was removed.")
    for path in cleaned.removed:
        print(f"Removed {path}")
    for sentence in cleaned.remains:
        print(sentence)
    if cleaned.removed:
        call_extensions(config, "left", cluster, cleaned.node)
        print(f"{cleaned.node or 'This machine'} is no longer a node, and can join any cluster.")
