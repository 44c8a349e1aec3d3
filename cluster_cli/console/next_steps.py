"""Turns the commands that problems and messages suggest into offers, which a page shows as buttons or links.

An offer is the form of :mod:`.forms.action_forms`, or None for a command that the console cannot run. It follows from
the suggestion's declared command and values, and never from its sentence.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import asdict
from typing import Any, Final

from clussvc import api
from clussvc.model.messages import parts_of
from clussvc.model.suggestions import Advice, Suggestion
from clussvc.plugin.commands.declaration import Command
from clussvc.plugin.commands.session import FAILURES
from cluster_cli.commands import SUBJECTS
from cluster_cli.commands.catalogue import commands_of
from cluster_cli.console.calls import key_of
from cluster_cli.console.forms.action_forms import form_for
from cluster_cli.console.session import PageSession

CAUSES_MAX: Final = 3
_OF_THE_DIALOG: Final = ("dry-run", "force", "wait")
"""Every dialog begins with a preview, collects the consent, and follows the result."""
_TITLES: Final = {
    "config set": "Set {settings}",
    "fence set": "Set {settings}",
    "group set": "Set {settings}",
    "node set": "Set {settings}",
    "resource set": "Set {settings}",
    "deploy rollback": "Roll back {group}",
    "nlb add-host": "Add {node} to {farm}",
    "nlb remove-host": "Remove {node} from {farm}",
    "node clear-quarantine": "End quarantine of {node}",
    "resource add-owner": "Allow {resource} on {node}",
    "resource remove-owner": "Keep {resource} off {node}",
    "resource promote": "Promote the replica on {node}",
    "self-fence enable": "Enable self-fencing",
    "self-fence test": "Test self-fencing",
    "upgrade finish": "Finish the upgrade",
}
"""The titles that are not simply a command's verb with its first argument."""


def with_offers[Answer](answer: Answer) -> Answer:
    """Add an ``offer`` to each suggested command of the problems in an answer."""
    if isinstance(answer, dict):
        if answer.get("next_action"):
            for action in (answer["next_action"], *answer.get("steps", ())):
                action["offer"] = offer_for(action["command"], action["values"])
        else:
            for value in answer.values():
                with_offers(value)
    elif isinstance(answer, list | tuple):
        for item in answer:
            with_offers(item)
    return answer


def offer_for(words: str, values: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the form that runs a suggested command, with the ``title`` of its button."""
    command = _command(words)
    if command is None or command.effect == "local":
        return None
    known = {key_of(parameter): parameter for parameter in command.parameters}
    given: dict[str, Any] = {}
    for key, value in values.items():
        if key in known and value != key.upper():  # An argument such as NODE is for the user to fill in.
            given[key] = value
        elif key.removeprefix("no-") in known.keys() - {key}:
            given[key.removeprefix("no-")] = False
        elif key not in known and key not in _OF_THE_DIALOG:
            return None
    verb = "End maintenance mode" if words == "maintenance off" else command.path[-1].replace("-", " ").capitalize()
    form = form_for(command, verb, given)
    if words == "maintenance off" and "resource" in given:
        form["role"] = api.resource.set_properties.role.word
    title = _title(words, verb, given) if form["label"] == verb else form["label"]
    return {**form, "title": title}


def _command(words: str) -> Command | None:
    """Return a command of this release. Those of installed packages are never imported into the console."""
    path = tuple(words.split())
    return commands_of(path[0]).get(path) if path and path[0] in SUBJECTS else None


def _title(words: str, verb: str, given: Mapping[str, Any]) -> str:
    try:
        return _TITLES[words].format_map(given)
    except KeyError:
        subject = next((value for value in given.values() if isinstance(value, str)), "")
    if not subject:
        return verb
    return f"{verb} of {subject}" if " " in verb else f"{verb} {subject}"


def suggested_in(sentence: str) -> list[dict[str, Any]]:
    """Return the commands that an Advice or a Message declares, each with its offer."""
    if isinstance(sentence, Advice):
        actions = [asdict(action) for action in sentence.steps or (sentence.action,)]
    else:
        actions = [*_suggestions(sentence)]
    return [{**action, "offer": offer_for(action["command"], action["values"])} for action in actions]


def _suggestions(sentence: str) -> Iterator[dict[str, Any]]:
    for part in parts_of(sentence):
        command = _command(part.command) if isinstance(part, Suggestion) else None
        if isinstance(part, Suggestion) and command is not None:
            arguments = [key_of(parameter) for parameter in command.parameters if not parameter.flags]
            if len(part.arguments) <= len(arguments):
                values = dict(zip(arguments, part.arguments, strict=False))
                yield {"intro": "", "line": str(part), "command": part.command, "values": values}


def advised(session: PageSession) -> list[dict[str, Any]]:
    """Return the commands that a finished command advises."""
    return [action for sentence in session.advised for action in suggested_in(sentence)]


def causes(session: PageSession) -> list[Any]:
    """Return the problems of the groups that a failed command has waited for."""
    if not session.awaited_groups:
        return []
    try:
        problems = session.call(api.insight.health(1, ""))["problems"]
    except FAILURES:
        return []  # The failure is still reported, without them.
    awaited = {name.casefold() for name in session.awaited_groups}
    own = [problem for problem in problems if problem["group"].casefold() in awaited]
    failures = [problem for problem in own if problem["operation"]]
    return with_offers((failures or own)[:CAUSES_MAX])
