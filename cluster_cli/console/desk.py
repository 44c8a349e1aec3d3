"""What the pages ask for. A change is a line of the command ``cluster``, so what is shown as the command is what runs.

Roles are judged by the service. What is listed here are the commands that do nothing on this machine by themselves.
"""

from __future__ import annotations

import shlex
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc.admin.client import connect
from clussvc.model.secrets import MASK, looks_secret, masked_text
from cluster_cli import documents, drawings, render
from cluster_cli.commands import examining
from cluster_cli.execution import screen_of
from cluster_cli.session import Failed, Session
from cluster_cli.syntax import parse

COMMANDS: Final = {
    "cluster": "restore yes hold",
    "node": "pause drain resume hold",
    "group": "online offline moveto create template templates",
    "resource": "online offline privproperties maintenance",
    "events": "object by since limit csv",
    "explain": "at last changes",
}
"""The options of each object; all have reason and wait."""
QUESTIONS: Final = {
    "Cluster": "next_page overview",
    "Node": "status",
    "Upkeep": "update",
    "Group": "status explain",
    "Resource": "private",
    "ResourceType": "types",
    "Insight": "explain validate diagnose outages",
}


class _Guarded(Session):
    """Private properties are changed only if they are still what the page has shown."""

    shown: Sequence[Mapping[str, Any]] = ()

    def change(self, object_: str, method: str, *args: Any, **kwargs: Any) -> None:
        """See Session."""
        if (object_, method) == ("Resource", "set_private"):
            kwargs["expected"] = [_as_typed(each) for each in self.shown if each["value"] is not None]
            kwargs["expected_absent"] = [each["name"] for each in self.shown if each["value"] is None]
        super().change(object_, method, *args, **kwargs)


def _as_typed(shown: Mapping[str, Any]) -> dict[str, Any]:
    parts = shown["value"] if isinstance(shown["value"], list) else [str(shown["value"])]
    return {"name": shown["name"], "text": ",".join(parts), "parts": parts}


def call_service(socket_path: str, method: str, *args: Any, **kwargs: Any) -> Any:
    """Call a method of the object Upkeep as the console itself. Raises what commands raise."""
    with connect(socket_path=socket_path, plain=True) as client:
        return client.call_once("Upkeep", method, *args, **kwargs)


def answer(socket_path: str, session_id: str, address: str, asked: Mapping[str, Any]) -> Any:
    """Raises what commands raise."""
    session = _Guarded(socket_path=socket_path, json=True)
    try:
        session.client.always = {"behalf": [session_id, address]}
        match asked:
            case {"leave": _}:
                return session.call("Upkeep", "sign_out")
            case {"ask": [str(object_), str(method), *arguments]} if method in QUESTIONS.get(object_, "").split():
                return session.call(object_, method, *arguments)
            case {"words": [*words]}:
                session.shown = asked.get("shown", ())
                return _command(session, [str(each) for each in words], whatif=bool(asked.get("whatif")))
            case {"group": str(name)}:
                resources = session.call("Insight", "dependencies", name)
                return {"resources": resources, "drawing": drawings.dependencies(resources)}
            case {"file": "report"}:
                found = [*session.call("Insight", "diagnose"), *session.call("Insight", "validate")]
                return examining.page(session, "Report", found)
            case {"file": "configuration"}:
                return documents.written(session.call("Configuration", "export"))
        raise Failed(87, "The console does not know this question; load the page again.", "bad-argument")
    finally:
        session.close()


def _without_secret(word: str) -> str:
    name, sign, value = word.partition("=")
    return f"{name}={MASK}" if sign and name.isidentifier() and looks_secret(name, value) else masked_text(word)


def _command(session: Session, words: list[str], *, whatif: bool) -> dict[str, Any]:
    invocation = parse(words)
    allowed = {*COMMANDS.get(invocation.object, "").split(), "reason", "wait"}
    if invocation.cluster or invocation.object not in COMMANDS or {each.name for each in invocation.options} - allowed:
        raise Failed(5, "This command is for the terminal.", "access-denied")
    if not (invocation.argument("restore") or "0").isdecimal():
        raise Failed(5, "The console goes back to events, and reads no files of the node.", "access-denied")
    session.reason, session.whatif = invocation.argument("reason") or "", whatif
    screen = screen_of(invocation, session)
    return {
        "command": shlex.join(["cluster", *map(_without_secret, words)]),
        "text": render.printable(screen.text),
        "data": screen.data,
    }
