"""Names a call of the API in the words of an administrator."""

from __future__ import annotations

from typing import Final

_KINDS: Final = {
    "Group": "group",
    "Resource": "resource",
    "Node": "node",
    "Network": "network",
    "Fence": "fence device",
    "ResourceType": "resource type",
    "Nlb": "NLB cluster",
}
_VERBS: Final = {
    "online": "start",
    "offline": "stop",
    "stop_avoiding": "stop",
    "drain_avoiding": "drain",
    "enable": "enable",
    "disable": "disable",
    "delete_with_resources": "delete",
    "stop_and_delete": "delete",
    "rolling_restart": "restart",
    "restart_service": "restart the service of",
    "force_leader": "promote",
    "set_properties": "set properties of",
    "set_private": "set private properties of",
    **{
        each: each
        for each in ("create", "delete", "rename", "move", "restart", "stop", "pause", "drain", "resume", "evict")
    },
}


def describe_request(method: str, name: str) -> str:
    """Return a phrase such as "start group 'WEB'" for the change ``Group.online`` with that first argument."""
    object_, _, action = method.partition(".")
    if object_ == "SelfFence":
        return f"{action} self-fencing"
    if object_ not in _KINDS:
        return f"change the cluster ({name[:100]!r})" if name else "change the cluster"
    kind = _KINDS[object_]
    return f"{_VERBS.get(action, 'change')} {f'{kind} {name[:100]!r}' if name else f'a {kind}'}"
