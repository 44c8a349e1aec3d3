"""The rule that no change lets a program run as root by leaving its user out.

It compares the configuration before and after a change, so it does not depend on how the change was requested. No
consent lifts it: a request that means root can say so.
"""

from __future__ import annotations

from clussvc.model.config import Config
from clussvc.model.index import changed_keys
from clussvc.model.messages import Message, Suggestion
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.state.resources.accounts import account_of_resource


def lost_user_refusal(before: Config, after: Config) -> Report | None:
    """Refuse a change after which a resource that had an unprivileged user runs as root, without naming root.

    A new resource succeeds the one whose name it takes, or one of its type that its group loses in the same change.
    """
    keys = changed_keys(before.resources, after.resources)
    changed = [after.resources[key] for key in keys if key in after.resources]
    changed.sort(key=lambda resource: (resource.instance_of is not None, resource.name))
    deleted = [before.resources[key] for key in keys if key not in after.resources]
    for resource in changed:
        same = before.resources.get(resource.id) or before.resource_named(resource.name)
        replaced = (old for old in deleted if (old.group, old.type) == (resource.group, resource.type))
        for former in [same] if same else replaced:
            if refusal := _refusal(before, former, after, resource):
                return refusal
    return None


def _refusal(before: Config, former: Resource, after: Config, resource: Resource) -> Report | None:
    old, new = account_of_resource(before, former), account_of_resource(after, resource)
    if old is None or new is None or old.is_root or not new.is_root or new.is_named:
        return None
    message = Message(
        "Resource {resource!r} would lose its user {user} and run as {fallback}. Keep its User, or write User=root."
        " To return to a configuration that has no User, first run: {command}",
        resource=resource.name,
        user=old.user,
        fallback=new.description,
        command=Suggestion("resource set", former.name, "User=root"),
    )
    return Report(code="user-removed", status=Win32.INVALID_PARAMETER, message=message)
