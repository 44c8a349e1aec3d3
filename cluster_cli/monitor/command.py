"""``cluster monitor``: group owners, failure tolerance and recent events, live or once."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.monitor.feed import Feed
from cluster_cli.monitor.layout import plain
from cluster_cli.session import ProgramSession


def run(session: Session, explain: Callable[[str], str], *, once: bool) -> Screen:
    """Show the overview until the user quits, or once if there is no terminal."""
    live = not session.json and not once and sys.stdin.isatty() and sys.stdout.isatty()
    if live and os.environ.get("TERM", "dumb") != "dumb" and _run_live(session, explain):
        return Screen(text="", data=None)
    snapshot = Feed(session).snapshot()
    data = {**snapshot.status, "page": snapshot.page, "events": snapshot.events}
    return Screen(text="\n".join(plain(snapshot)), data=data)


def _run_live(session: Session, explain: Callable[[str], str]) -> bool:
    """Run the live view. Returns False if the terminal does not support it."""
    import curses

    from cluster_cli.monitor.terminal import Terminal

    def explained(group: str) -> str:
        try:
            return explain(group)
        except (ClusterError, CommandRefused) as problem:
            return str(problem)

    # The feed needs its own connection, because it always has a long poll open.
    feed = Feed(ProgramSession(target=session.target, socket_path=session.socket_path))
    feed.start()
    try:
        Terminal(feed, explained).run()
    except curses.error:
        return False
    return True
