"""Finds what is wrong with the parts that installed packages add to their types."""

from __future__ import annotations

from clussvc.admin.packages import discovery
from clussvc.model.problems import Health, Problem
from clussvc.resources.manifests import PACKAGES


def package_problems(node_name: str) -> list[Problem]:
    """Return a problem for each broken or ignored package. Each is imported in a process of its own."""
    faults = {
        word: f"The command name of the package {package} is taken or invalid" for word, package in PACKAGES.ignored()
    }
    for manifest in PACKAGES.installed(fresh=True):
        from clussvc.admin.packages import guard

        faults[manifest.word] = guard.run_trial("cluster_cli.package_check", manifest.word)
    return [
        Problem(
            code=discovery.BROKEN,
            health=Health.DEGRADED,
            kind="node",
            object=node_name,
            node=node_name,
            summary=f"the plug-in {word!r} is broken on {node_name}",
            cause=fault.rstrip("."),
            next_step=f"On {node_name}, install a corrected version of its package, or uninstall it.",
        )
        for word, fault in faults.items()
        if fault
    ]
