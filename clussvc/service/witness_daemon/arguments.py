"""The arguments of ``clussvc witness``. Every start of ``clussvc`` imports this module, so it imports little."""

from __future__ import annotations

import argparse
from pathlib import Path
from typing import Final

from clussvc.model.voting.witness_url import DAEMON_PORT

DEFAULT_DATA: Final = Path("/var/lib/clussvc-witness")
_ACTIONS: Final = {
    "add": "print the credential for a new cluster",
    "renew": "print another credential for a cluster; its earlier ones stay valid",
    "retire": "revoke all credentials of a cluster except the newest",
    "remove": "revoke all credentials of a cluster; its decisions are kept",
}


def with_default_action(arguments: list[str]) -> list[str]:
    """Return the arguments of ``clussvc`` with ``run`` after ``witness`` if they name no action."""
    rest = arguments[1:]
    is_bare = not rest or (rest[0].startswith("--") and rest[0] != "--help")
    return ["witness", "run", *rest] if arguments[:1] == ["witness"] and is_bare else arguments


def add_witness_arguments(parser: argparse.ArgumentParser) -> None:
    """Declare the actions and their options."""
    actions = parser.add_subparsers(required=True, metavar="ACTION", dest="action")
    run = actions.add_parser("run", help="run the witness daemon in the foreground (the default)")
    run.add_argument("--address", default="", help="listen only on this address (default: all)")
    run.add_argument("--port", type=_port, default=DAEMON_PORT, help=f"TCP port (default {DAEMON_PORT})")
    actions.add_parser("list", help="list the clusters")
    for action, does in _ACTIONS.items():
        actions.add_parser(action, help=does).add_argument("name", help="a name for the cluster")
    actions.choices["retire"].add_argument("--force", action="store_true", help="even if the newest was never used")
    for each in actions.choices.values():
        each.add_argument("--data", type=Path, default=DEFAULT_DATA, help=f"data directory (default {DEFAULT_DATA})")


def _port(text: str) -> int:
    if not (text.isdecimal() and 1 <= int(text) <= 65_535):
        raise argparse.ArgumentTypeError("it must be a number from 1 to 65535")
    return int(text)
