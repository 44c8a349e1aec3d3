"""What a package's module ``requests`` needs: the declarations of queries, changes and operations."""

from clussvc import api
from clussvc.api.requests import ApiObject, Change, Plain, Query, Start
from clussvc.api.results.operations import OperationRow
from clussvc.api.support.arguments import Assigned, assigned
from clussvc.api.support.risks import ANY_RISK, DATA_LOSS, HARMLESS, LESS_PROTECTION, OUTAGE
from clussvc.api.support.roles import Role

__all__ = [
    "ANY_RISK",
    "DATA_LOSS",
    "HARMLESS",
    "LESS_PROTECTION",
    "OUTAGE",
    "ApiObject",
    "Assigned",
    "Change",
    "OperationRow",
    "Plain",
    "Query",
    "Role",
    "Start",
    "api",
    "assigned",
]
