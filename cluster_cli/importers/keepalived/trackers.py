"""Translation of tracked scripts, processes and interfaces to parallel groups with one Health Check each."""

from __future__ import annotations

import math
import re
import shlex
from collections.abc import Iterator, Sequence
from typing import Final

from cluster_cli.importers.keepalived.plan import Plan, PlannedGroup, Tracked
from cluster_cli.importers.keepalived.scripts import account_of, command_of
from cluster_cli.importers.keepalived.syntax import Statement, refusal
from cluster_cli.importers.plans import PlannedResource

POLL_MS: Final = 250
"""The interval for links and processes, of which keepalived is notified."""
DURATION_MS_MIN: Final = 100
DURATION_MS_MAX: Final = 3_600_000
_DEFINITIONS: Final = {"track_script": "vrrp_script", "track_process": "vrrp_track_process"}


class Trackers:
    """Creates the group of each check when it is first tracked."""

    def __init__(self, root: Statement, plan: Plan) -> None:
        self._root, self._plan = root, plan
        self._groups: dict[tuple[str, ...], str] = {}
        self._definitions: dict[tuple[str, str], Statement] = {}
        self._used: set[Statement] = set()
        for each in root.all(*_DEFINITIONS.values()):
            if self._definitions.setdefault((each.keyword, each.value()), each) is not each:
                raise refusal(each.where, f"{each.keyword} {each.value()} is defined twice; remove or rename one")

    def of(self, block: Statement, *, weights: bool) -> Iterator[Tracked]:
        """Yield what a block tracks. Without ``weights``, keepalived ignores the weighted entries."""
        for keyword in ("track_interface", *_DEFINITIONS):
            for entry in block.entries(keyword):
                definition = self._definitions.get((_DEFINITIONS.get(keyword, ""), entry.keyword))
                if definition is None and keyword in _DEFINITIONS:
                    self._plan.report(entry.where, f"there is no {_DEFINITIONS[keyword]} {entry.keyword}")
                    entry.dismiss()
                    continue
                default = definition.last("weight") if definition else None
                inherited = _weight(["weight", *default.words()], default.where, (0, False)) if default else (0, False)
                weight, reverse = _weight(entry.words(), entry.where, inherited)
                if weight and not weights:
                    text = "is left out, since keepalived ignores a weighted check in a sync group or at priority 255"
                    self._plan.note(f"{entry.where}: {entry.keyword} {text}.")
                elif definition is None:
                    yield self.link(entry.keyword, entry.where, weight=weight, reverse=reverse)
                else:
                    self._used.add(definition)
                    private = self._script(definition) if keyword == "track_script" else self._process(definition)
                    yield self._tracked(entry.keyword, private, entry.where, weight=weight, reverse=reverse)

    def link(self, interface: str, where: str, *, weight: int = 0, reverse: bool = False) -> Tracked:
        """Track a network interface."""
        private = {"Kind": "link", "Target": interface, "Interval": str(POLL_MS), "Fall": "1", "Rise": "1"}
        return self._tracked(f"link-{interface}", private, where, weight=weight, reverse=reverse)

    def dismiss_unused(self) -> None:
        """Leave out the definitions that nothing tracks."""
        for each in self._definitions.values():
            if each not in self._used:
                each.dismiss()
                self._plan.note(f"{each.where}: {each.value()} is left out, since no imported instance tracks it.")

    def _tracked(self, name: str, private: dict[str, str], where: str, *, weight: int, reverse: bool) -> Tracked:
        if reverse:
            name, private = f"not-{name}", private | {"Invert": "1", "Rise": private["Fall"], "Fall": private["Rise"]}
        key = (name, *private.values())
        if key not in self._groups:
            name = self._groups[key] = self._plan.new_name(name)
            check = PlannedResource(name=self._plan.new_name(f"{name}-check"), type="Health Check", private=private)
            group = PlannedGroup(name=name, where=where, resources=[check], common={"GroupType": "parallel"})
            self._plan.groups.append(group)
        return Tracked(group=self._groups[key], weight=weight, where=where)

    def _script(self, block: Statement) -> dict[str, str]:
        script, user = block.last("script"), block.last("user")
        if script is None:
            raise refusal(block.where, f"vrrp_script {block.value()} has no script line that applies; add one")
        account = user.words(2) if user else []
        if found := re.fullmatch(r"\s*<\s*/dev/tcp/([\w.-]+)/(\d+)\s*", script.value()):
            private = {"Kind": "tcp", "Target": f"{found[1]}:{found[2]}"}
        else:
            private = {"Kind": "command", "Target": shlex.join(command_of(script, self._plan))}
            private |= account_of(account, self._root, self._plan)
        interval_s = block.number("interval", 1) or 1
        for name, seconds in (("Interval", interval_s), ("Timeout", block.number("timeout", 0) or interval_s)):
            private[name] = str(min(max(round(seconds * 1000), DURATION_MS_MIN), DURATION_MS_MAX))
            if private[name] != str(round(seconds * 1000)):
                self._plan.report(block.where, f"the {name.lower()} is out of range, and becomes {private[name]} ms")
        private |= {name: str(int(block.number(name.lower(), 1)) or 1) for name in ("Fall", "Rise")}
        if (initial := block.last("init_fail")) and private["Rise"] != "1":
            self._plan.note(f"{initial.where}: a check that has not failed yet is online after its first success.")
        return private

    def _process(self, block: Statement) -> dict[str, str]:
        process = block.last("process")
        if process is None:
            raise refusal(block.where, f"vrrp_track_process {block.value()} names no process; add a process line")
        has_path, words = "/" in process.value(), process.words()
        match, full = block.last("param_match"), block.last("full_command")
        mode = match.words(1) if match else []
        if (match or len(words) > 1) and mode != ["partial"]:
            self._plan.report(process.where, "arguments are matched as with 'param_match partial'")
        elif len(words) == 1 and has_path != bool(full):
            self._plan.report(process.where, "a path is matched with the command line, a name with the process name")
        private = {"Kind": "process", "Target": shlex.join(words), "Interval": str(POLL_MS)}
        for name, keyword in (("Fall", "terminate_delay"), ("Rise", "fork_delay")):
            private[name] = str(1 + math.ceil(block.number(keyword, block.number("delay", 0)) * 1000 / POLL_MS))
        quorum = int(block.number("quorum", 1))
        return private | ({"MinProcesses": str(quorum)} if quorum > 1 else {})


def _weight(words: Sequence[str], where: str, default: tuple[int, bool]) -> tuple[int, bool]:
    """Parse ``weight N [reverse|noreverse]``."""
    found = re.fullmatch(r"weight ([-+]?[0-9]{1,3})( reverse| noreverse)?", " ".join(words))
    if words and not found:
        raise refusal(where, f"{' '.join(words)!r} is not 'weight NUMBER [reverse]'; write one entry on each line")
    return (int(found[1]), found[2] == " reverse" if found[2] else default[1]) if found else default
