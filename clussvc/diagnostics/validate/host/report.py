"""The host findings of one machine, and their combination into one report.

Host findings are never failures. They are derived from configuration, not from an observed fault, so they neither
change the exit code of ``cluster validate`` nor keep a machine from becoming a node.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from clussvc.diagnostics.validate.findings import PASS, WARNING, Answers, Finding
from clussvc.diagnostics.validate.host import network, system
from clussvc.diagnostics.validate.host.facts import HostFacts, Needs

_CHECKS = (
    network.firewall_findings,
    network.manager_findings,
    system.confinement_findings,
    system.restart_findings,
    system.boot_findings,
    system.hypervisor_findings,
    system.watchdog_findings,
)
FINDINGS_MAX = 100


def machine_report(facts: HostFacts, needs: Needs) -> list[Finding]:
    """Return the findings of one machine, warnings first. They do not name the machine."""
    found = [
        Finding(WARNING, "system", f"The host checks are incomplete: {each}.", "Run that command there to see why.")
        for each in facts.failures
    ]
    found += (each for check in _CHECKS for each in check(facts, needs))
    return sorted(found, key=lambda each: each.level == PASS)[:FINDINGS_MAX]


def host_findings(answers: Answers, up: Collection[str]) -> Iterator[Finding]:
    """Combine the replies of the machines that are ``up``. A finding that several of them share is reported once."""
    machines: dict[tuple[str, str, str, str], list[str]] = {}
    for name, answer in answers.items():
        for each in answer.get("host_findings", ()):
            level = PASS if each["level"] == PASS else WARNING
            machines.setdefault((level, each["area"], each["text"], each["remedy"]), []).append(name)
        if "silent" in answer and name in up:
            # This is how releases without host checks reply to the unknown topic.
            earlier = "KeyError: 'host'" in answer["silent"]
            reason = "it runs an earlier release" if earlier else answer["silent"]
            remedy = "Validate again after the upgrade." if earlier else "Validate again."
            machines.setdefault((WARNING, "system", f"The host was not checked: {reason}.", remedy), []).append(name)
    for (level, area, text, remedy), names in machines.items():
        yield Finding(level, area, f"{', '.join(names)}: {text}", remedy)
