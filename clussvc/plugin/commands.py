"""What a package's module ``commands`` needs: commands in both syntaxes, and cards and actions for the console."""

from clussvc import api
from clussvc.api.support.arguments import assigned
from clussvc.model.user_input import units
from clussvc.operations.cluster import Failed
from clussvc.operations.jobs import run_job
from cluster_cli.commands import kinds
from cluster_cli.commands.actions import Action, console_actions
from cluster_cli.commands.administration.operation import perform
from cluster_cli.commands.cards import Card, Cell, group_cards, resource_cards
from cluster_cli.commands.declaration import argument, change, flag, option, query, together
from cluster_cli.output.render import Screen, printable
from cluster_cli.output.tables import facts
from cluster_cli.output.terminal import table
from cluster_cli.session import Session, UsageError
from cluster_cli.templates import find as find_template

__all__ = [
    "Action",
    "Card",
    "Cell",
    "Failed",
    "Screen",
    "Session",
    "UsageError",
    "api",
    "argument",
    "assigned",
    "change",
    "console_actions",
    "facts",
    "find_template",
    "flag",
    "group_cards",
    "kinds",
    "option",
    "perform",
    "printable",
    "query",
    "resource_cards",
    "run_job",
    "table",
    "together",
    "units",
]
