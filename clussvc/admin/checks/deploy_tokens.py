"""Authorization of deploy tokens: callers that may view and deploy certain groups.

The plan and the steps of such a deployment run as an administrator whose ``Caller.deploys`` is set. The object
Deployment then checks the resulting changes (:mod:`clussvc.rollouts.deployment.handler.access`): for the plan, and
again when the operation holds its locks, because the groups may have changed in between.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.admin.roles import Caller, Role
from clussvc.api.requests import Declaration
from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.operations import Operation
from clussvc.model.reports import Report
from clussvc.model.security.deploy_role import DEPLOY_ROLE
from clussvc.model.security.redaction import Redactor
from clussvc.model.win32 import Win32
from clussvc.state.secret_values import texts_to_hide

REQUESTS: Final = frozenset(
    {"Deployment.apply", "Deployment.set_properties", "Deployment.roll_back", "Resource.logs", "Operation.cancel"}
)
"""What a deploy token may request beyond the role read-only. The handler of each limits it to the token's groups."""

QUERIES: Final = {
    "Cluster": ("status", "version"),
    "Configuration": ("export", "schema"),
    "Deployment": ("history",),
    "EventStream": ("newest", "poll"),
    "Group": ("dependencies", "health", "instance", "owners", "private", "properties", "status"),
    "HttpApi": ("whoami",),
    "Nlb": ("health",),
    "Node": ("status",),
    "Operation": ("leftovers", "list", "preview", "show", "wait"),
    "Resource": (
        *("checkpoints", "dependencies", "dependents", "instance", "metrics", "owners", "private", "properties"),
        "status",
    ),
    "Task": ("status",),
}
"""The queries of the role read-only whose answers are true without the other groups. A token may make no other."""


def is_granted(caller: Caller, declared: Declaration) -> bool:
    """Return whether the caller is a deploy token, and the request is one of its additional ones."""
    return caller.deploys is not None and declared.name in REQUESTS


def request_refusal(caller: Caller, declared: Declaration) -> Report | None:
    """Refuse a deploy token every request that cannot be limited to its groups."""
    if caller.deploys is None or caller.role is Role.ADMINISTRATOR:
        return None
    if declared.name in REQUESTS or declared.method in QUERIES.get(declared.object, ()):
        return None
    template = "{who} may not request {request}, which is not limited to its groups. Use a token with a role."
    return Report.of("access-denied", Win32.ACCESS_DENIED, template, who=caller.who, request=declared.name)


@dataclass(frozen=True, slots=True)
class Avoidable:
    """A denied action with a remedy that needs no administrator."""

    action: str
    remedy: str

    def __str__(self) -> str:
        return self.action


def denial(caller: Caller, action: str | Avoidable) -> Report:
    """Return the refusal of an action."""
    if isinstance(action, Avoidable):
        template = "{who} may not {action}. {remedy}"
        return Report.of(
            "access-denied", Win32.ACCESS_DENIED, template, who=caller.who, action=action.action, remedy=action.remedy
        )
    template = "{who} may not {action}. Leave that out, or ask an administrator to do it."
    return Report.of("access-denied", Win32.ACCESS_DENIED, template, who=caller.who, action=action)


def logs_refusal(config: Config, caller: Caller, resources: Iterable[Resource]) -> Report | None:
    """Refuse a deploy token the logs of its providers."""
    if caller.deploys is None or caller.role is Role.ADMINISTRATOR:
        return None
    for resource in resources:
        group = config.groups[resource.group]
        if (group.instance_of or group.id) not in caller.deploys:
            return denial(caller, f"read the logs of group {group.name!r}")
    return None


def cancel_refusal(config: Config, caller: Caller, operation: Operation) -> Report | None:
    """Refuse a deploy token the operations of others, including those of an earlier token for other groups."""
    is_own = operation.role == DEPLOY_ROLE and operation.author.who == caller.who
    if is_own and not locked_groups(config, operation).isdisjoint(caller.deploys or ()):
        return None
    return denial(caller, f"cancel operation {operation.number}, which is not one of its deployments")


def caller_of_steps(config: Config, author: Caller, operation: Operation) -> Caller:
    """Return the caller for the steps of a deploy token's operation, which outlives a revocation of the token."""
    if operation.role != DEPLOY_ROLE or operation.kind not in REQUESTS:
        return author
    return replace(author, role=Role.ADMINISTRATOR, deploys=locked_groups(config, operation))


def locked_groups(config: Config, operation: Operation) -> frozenset[str]:
    """Return the ids of the groups that an operation has locked."""
    groups = (config.group_named(lock.name) for lock in operation.locks if lock.kind == "group")
    return frozenset(group.id for group in groups if group is not None)


class OwnSecretsAccess:
    """Cluster access that masks only the secrets of some groups, since a masked text would confirm a guess."""

    def __init__(self, access: ClusterAccess, groups: Collection[str]) -> None:
        self._access = access
        config = access.config()
        own = (resource for resource in config.resources.values() if resource.group in groups)
        texts = {text for resource in own for text in texts_to_hide(config, resource)}
        self._redactor = Redactor(texts, access.redactor().names)

    def redactor(self) -> Redactor:
        """Return the redactor for those groups."""
        return self._redactor

    def inquire(self, question: Mapping[str, Any], nodes: Collection[str] = ()) -> dict[str, Any]:
        """Query the nodes. They leave it to this node to mask a preflight's problems, which quote the given values."""
        replies = self._access.inquire({**question, "masked_by_asker": True}, nodes)
        masked = {}
        for node, reply in replies.items():
            texts = {name: self._redactor.redact_nested(reply[name]) for name in reply.keys() & {"problems", "silent"}}
            masked[node] = {**reply, **texts}
        return masked

    def __getattr__(self, name: str) -> Any:
        return getattr(self._access, name)
