"""The next step of a rolling upgrade. It is derived from the current state, so it can be requested at any time."""

from __future__ import annotations

import re

from clussvc.diagnostics.explain.present import describe_shutdown
from clussvc.diagnostics.snapshot import Answers
from clussvc.groups.planning.drain import drain
from clussvc.model.config import Config
from clussvc.model.levels import LEVEL_MAX
from clussvc.state.nodes.fence_levels import order_questions


def next_steps(config: Config, answers: Answers, now_ms: int) -> list[str]:
    """Return the instructions and commands for the next step; none if the upgrade is complete.

    ``answers`` are the nodes' replies to the query ``release``. A node that does not answer counts as not upgraded.
    """
    steps = _upgrade_steps(config, answers, now_ms)
    questions = [line for question in order_questions(config) for line in question]
    return [*questions, *steps] if steps else []


def _upgrade_steps(config: Config, answers: Answers, now_ms: int) -> list[str]:
    nodes = [each for each in config.nodes.values() if each.name in answers]
    if down := [each.name for each in nodes if not each.up]:
        return [f"First bring {', '.join(down)} up: only one node should be down at a time."]
    newest = max((reply.get("installed", "") for reply in answers.values()), key=_version_key)
    behind = [each for each in nodes if answers[each.name].get("runs") != newest]
    if done := [each.name for each in nodes if each.paused and each not in behind]:
        return [f"cluster node resume {name}" for name in done]
    if not behind:
        return ["cluster upgrade finish (this cannot be undone)"] if config.level < LEVEL_MAX else []
    node = min(behind, key=lambda each: (not each.paused, answers[each.name].get("installed") != newest))
    stays = dict(drain(config, node).stay)
    moves = [each for each in config.groups_owned_by(node.id) if each.id not in stays and each.instance_of is None]
    if not node.paused or moves:
        answer = describe_shutdown(config, node, now_ms, config, suggest_drain=False)
        return [*answer, f"cluster node drain {node.name} --wait"]
    install = [f"On {node.name}: install {newest}"] if answers[node.name].get("installed") != newest else []
    return [*install, f"On {node.name}: systemctl restart clussvc"]


def _version_key(version: str) -> tuple[list[int], bool, list[int]]:
    """Return the sort key of a version. Development versions, such as 0.3.0.dev7 or a package's 0.3.0~dev7-1, come
    before their release.
    """
    release = re.split("[.~]dev|-", version)[0]
    numbers = [int(each) for each in re.findall("[0-9]+", version)]
    return numbers[: release.count(".") + 1], "dev" not in version, numbers
