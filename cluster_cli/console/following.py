"""Commands that wait for their results after the page's request has been answered.

A change is accepted at once, but its result may take minutes. The command therefore runs in a thread, and waits as it
would at a terminal. The page gets an id, with which it polls for the result.
"""

from __future__ import annotations

import contextlib
import secrets
import threading
from collections.abc import Callable
from concurrent.futures import Future, wait
from dataclasses import dataclass
from typing import Any, Final

from clussvc.model.win32 import Win32
from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.console.session import PageSession

FOLLOW_S = 900.0
"""How long a command waits for its result. It then reports that the action is still in progress."""
PROMPT_S = 2.0
"""A result that comes within this time is the answer to the request itself."""
WAITING_MAX = 6
"""How many commands wait at once, each with connections to the service. A further one does not wait."""
RESULTS_MAX: Final = 100
"""How many results are kept for pages that have not fetched them."""

Reply = dict[str, Any]


@dataclass(frozen=True, slots=True)
class _Followed:
    session_id: str
    result: Future[Reply]


class Following:
    """The commands that pages follow. Thread-safe."""

    def __init__(self) -> None:
        self._lock = threading.Lock()
        self._followed: dict[str, _Followed] = {}

    def run(self, identity: tuple[str, str, str], command: Callable[[PageSession], Reply]) -> Reply:
        """Return a command's reply, or ``following`` with an id once it has made a change and is still waiting."""
        session = PageSession(*identity)
        session.follow_s = FOLLOW_S if self._has_room() else 0
        has_changed = threading.Event()
        session.on_change = has_changed.set
        result = Future[Reply]()
        threading.Thread(target=_run, args=(session, command, result), name="command", daemon=True).start()
        while not wait([result], PROMPT_S).done:
            if has_changed.is_set():
                return {"following": self._keep(_Followed(identity[1], result))}
        return result.result()

    def result(self, session_id: str, key: str) -> Reply:
        """Return the reply as :meth:`run` does. Raises what the command has raised."""
        with self._lock:
            followed = self._followed.get(key)
            if followed is None or followed.session_id != session_id:
                message = "The console no longer follows this action. See History for its result."
                raise CommandFailed(Win32.NOT_FOUND, message, "outcome-unknown")
            if not followed.result.done():
                return {"following": key}
            del self._followed[key]
        return followed.result.result()

    def _has_room(self) -> bool:
        with self._lock:
            return sum(not followed.result.done() for followed in self._followed.values()) < WAITING_MAX

    def _keep(self, followed: _Followed) -> str:
        key = secrets.token_hex(12)
        with self._lock:
            ended = [known for known, earlier in self._followed.items() if earlier.result.done()]
            for known in ended[:-RESULTS_MAX]:
                del self._followed[known]
            self._followed[key] = followed
        return key


def _run(session: PageSession, command: Callable[[PageSession], Reply], result: Future[Reply]) -> None:
    try:
        with contextlib.closing(session):
            reply = command(session)
    except BaseException as error:  # noqa: BLE001 -- the thread that answers the page raises it.
        result.set_exception(error)
    else:
        result.set_result(reply)
