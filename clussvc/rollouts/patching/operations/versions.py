"""Keeps the package versions of the nodes the same, and reports where they are not."""

from __future__ import annotations

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.model.patching.sentences import joined, listed
from clussvc.model.win32 import Win32
from clussvc.rollouts.patching.operations import report
from clussvc.rollouts.patching.operations.patch_run import PatchRun


def require_same_updates(patch: PatchRun) -> None:
    """Raise Failed if nodes that have the same version of a package would end with different ones."""
    problems = [
        f"{row['node']} and {row['other']} would get different versions of {listed(row['packages'])}."
        for row in patch.run.call(api.patch.differences(list(patch.state.order), True))
    ]
    if problems:
        remedy = (
            "Nothing was installed. Compare their repositories, or wait until the mirrors agree. "
            "If the difference is intended, patch those nodes in separate runs."
        )
        raise Failed(Win32.INVALID_STATE, f"{joined(problems, 800)} {remedy}", "patch-failed")


def note_differences(patch: PatchRun) -> None:
    """Report the packages in which a node of the run differs from any other node that answers."""
    order = patch.state.order
    sentences: dict[str, list[str]] = {}
    for row in patch.run.call(api.patch.differences(list(order))):
        node = row["node"] if row["node"] in order else row["other"]
        sentence = f"{row['node']} and {row['other']} have different versions of {listed(row['packages'])}."
        sentences.setdefault(node, []).append(sentence)
    for node, own in sentences.items():
        report.add_note(patch, joined(own, 800), node)
