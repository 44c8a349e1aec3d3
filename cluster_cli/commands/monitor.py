"""``cluster monitor``: who runs what, whether any one node may fail, and what happened; live, or once."""

from __future__ import annotations

import os
import sys

from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from cluster_cli.commands.insight import explain
from cluster_cli.monitor.feed import Feed
from cluster_cli.monitor.picture import plain
from cluster_cli.render import Screen
from cluster_cli.session import Session
from cluster_cli.syntax import Invocation


def run(invocation: Invocation, session: Session) -> Screen:
    """Show the page until somebody leaves it; where there is no terminal, show it once."""
    live = not session.json and not invocation.has("once") and sys.stdin.isatty() and sys.stdout.isatty()
    if live and os.environ.get("TERM", "dumb") != "dumb" and _shown_live(session):
        return Screen(text="", data=None)
    seen = Feed(session).seen()
    data = {**seen.status, "page": seen.page, "events": seen.events}
    return Screen(text="\n".join(plain(seen)), data=data)


def _shown_live(session: Session) -> bool:
    """False: the terminal cannot do it."""
    import curses

    from cluster_cli.monitor.terminal import Terminal

    def explained(group: str) -> str:
        try:
            return explain(session, group).text
        except (ClusterError, CommandRefused) as problem:
            return str(problem)

    # The page's own connection: one of its questions is always open.
    feed = Feed(Session(target=session.target, socket_path=session.socket_path))
    feed.start()
    try:
        Terminal(feed, explained).run()
    except curses.error:
        return False
    return True
