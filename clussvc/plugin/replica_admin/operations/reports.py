"""What the operations of a database report.

In a preview, ``notes`` and ``details`` are the report of --dry-run, and ``warnings`` are printed before a real start.
The start would fail if ``details`` has ``problems``. A result has a ``summary`` beside the keys for programs.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import JobFailed
from clussvc.api.engine.kind import Action, Plan
from clussvc.api.engine.run import Run
from clussvc.api.requests import StartType
from clussvc.model.win32 import Win32
from clussvc.plugin.replica_admin.operations.replica_set import failure

_KINDS: Final = ("problems", "risks", "notes")


class Findings:
    """The result of a check. Problems rule out the operation, risks need --force, and notes only inform."""

    def __init__(self) -> None:
        self._nodes: dict[str, dict[str, list[str]]] = {kind: {} for kind in _KINDS}

    def add(self, node: str, lists: Mapping[str, Any]) -> None:
        """Add the lists ``problems``, ``risks`` and ``notes`` of a node."""
        for kind, nodes in self._nodes.items():
            for text in lists.get(kind, ()):
                nodes[text] = sorted({node, *nodes.get(text, ())})

    def ask(self, node: str, check: Callable[[str], Mapping[str, Any]]) -> None:
        """Add the findings of a job. Its failure is one more problem."""
        try:
            self.add(node, check(node))
        except Failed as failed:
            self.add(node, {"problems": [failed.error if isinstance(failed, JobFailed) else failed.message]})

    def sentences(self, kind: str) -> list[str]:
        """Return the findings of one kind, each with its nodes."""
        return [f"{', '.join(nodes)}: {text.rstrip('.')}." for text, nodes in self._nodes[kind].items()]

    def require_passed(self, *, force: bool) -> None:
        """Fail if there are problems, or risks without ``force``."""
        if problems := self.sentences("problems"):
            raise failure(f"{' '.join(problems)} Nothing was changed.", "check-failed")
        require_force(self.sentences("risks"), force=force)

    def report(self, plan: Plan) -> Plan:
        """Return the plan with the findings added to its preview."""
        sentences = {kind: self.sentences(kind) for kind in _KINDS}
        return replace(
            plan,
            risks=sentences["risks"],
            warnings=sentences["risks"] + sentences["notes"],
            details={**plan.details, **sentences},
        )


def require_force(risks: Sequence[str], *, force: bool) -> None:
    """Fail if there are risks that the user has not accepted."""
    if risks and not force:
        raise Failed(
            Win32.CANCELLED, f"{' '.join(risks)} Nothing was changed; add --force to do it anyway.", "needs-force"
        )


def set_outcome(run: Run, data: Mapping[str, Any], *lines: str) -> None:
    """Set the result of the operation."""
    run.set_result(**data, summary="\n".join(filter(None, lines)))


def dismissing(*kinds: StartType[Any]) -> Callable[[Run], None]:
    """Return a clean-up after which a success ends the problems of failed operations of these kinds on the database."""

    def dismiss(run: Run) -> None:
        own, names = run.current(), {kind.name for kind in kinds}
        if own.progress.error is not None or not own.number:
            return
        for row in run.call(api.operation.list()):
            if row["ended"] and row["left_behind"] and row["kind"] in names and str(own.locks[0]) in row["locks"]:
                with contextlib.suppress(Failed):  # It has been dismissed already.
                    run.change(api.operation.cancel(row["number"]))

    return dismiss


def announced(
    description: str,
    steps: Sequence[Action],
    state: Mapping[str, Any],
    effects: Sequence[str],
    data: Mapping[str, Any],
    *,
    is_risky: bool,
) -> Plan:
    """Return a plan that says what will happen."""
    return Plan(
        description=description,
        steps=[(step, None) for step in steps],
        state=state,
        risks=effects if is_risky else (),
        warnings=effects,
        notes=effects,
        details={**data, "effects": effects},
    )
