"""The host findings of one machine, and their combination into one report.

Host findings are never failures. They are derived from configuration, not from an observed fault, so they neither
change the exit code of ``cluster validate`` nor keep a machine from becoming a node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.diagnostics.snapshot import Answers
from clussvc.diagnostics.validate.host import network, system
from clussvc.diagnostics.validate.host.facts import HostFacts, Needs
from clussvc.diagnostics.validate.rows import cut_to
from clussvc.model.problems import Level, Problem, Subject

_CHECKS = (
    network.firewall_findings,
    network.manager_findings,
    system.confinement_findings,
    system.restart_findings,
    system.boot_findings,
    system.requirement_findings,
    system.hypervisor_findings,
    system.watchdog_findings,
)
FINDINGS_MAX = 100


def machine_report(facts: HostFacts, needs: Needs) -> list[Problem]:
    """Return the findings of one machine, warnings first. They do not name the machine."""
    machine, remedy = Subject("system", "node", ""), "Run that command there to see why."
    problems = [
        machine.warning("not-checked", "The host checks are incomplete", remedy, cause=failure)
        for failure in facts.failures
    ]
    problems += (problem for check in _CHECKS for problem in check(facts, needs))
    problems.sort(key=lambda problem: problem.level is Level.PASS)
    return cut_to(problems, FINDINGS_MAX, "Fix the listed ones, and validate again.")


def host_findings(answers: Answers, up: Collection[str]) -> Iterator[Problem]:
    """Combine the replies of the machines that are ``up``. A finding that several of them share is reported once."""
    machines: dict[tuple[str, Level, str, str, str], list[str]] = {}
    for name, answer in answers.items():
        for row in answer.get("host_findings", ()):
            level = Level.PASS if row["level"] == Level.PASS else Level.WARNING
            machines.setdefault((row["area"], level, row["code"], row["text"], row["remedy"]), []).append(name)
        if "silent" in answer and name in up:
            text = f"The host was not checked: {answer['silent']}"
            machines.setdefault(("system", Level.WARNING, "not-checked", text, "Validate again."), []).append(name)
    for (area, level, code, text, remedy), sharing in machines.items():
        names = ", ".join(sharing)
        yield Subject(area, "node", names).result(level, code, names, remedy, cause=text)
