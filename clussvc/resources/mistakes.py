"""Property values that are valid by their declaration, but do not do what the administrator meant.

These checks apply when a value is typed and in validation. They are not part of a type's ``check``, which also runs
before every start and so would keep a resource offline that an earlier release ran with the same values.
"""

from __future__ import annotations

import shlex
from collections.abc import Collection, Iterator
from typing import Final

from clussvc.model.config import Config, Group, Resource
from clussvc.model.known_settings import Mistake, Owner, command_line_mistake, setting_mistakes
from clussvc.resources.known_types import find_type
from clussvc.resources.server_mistakes import server_mistakes

_WITH_COMMAND_LINE: Final = frozenset({"Generic Application", "Scheduled Task", "Message Trigger"})
_MILLISECONDS: Final = {"PendingTimeout": "pending_timeout_ms", "RestartPeriod": "restart_period_ms"}
_WINDOW: Final = ("FailbackWindowStart", "FailbackWindowEnd")
SECONDS_MEANT_BELOW_MS: Final = 1_000


def mistakes_of(config: Config, owner: Owner, names: Collection[str] | None = None) -> Iterator[Mistake]:
    """The mistakes in the named common and private properties of an object, or in all of them."""
    wanted = None if names is None else {name.casefold() for name in names}
    private = [name for name in owner.private if wanted is None or name.casefold() in wanted]
    if isinstance(owner, Resource):
        info = find_type(config, owner.type)
        undeclared = [name for name in private if info is not None and info.property_named(name) is None]
        found = [*setting_mistakes(config, owner, undeclared), *_of_resource(owner), *server_mistakes(config, owner)]
        found += _of_disk(config, owner)
    else:
        found = [*setting_mistakes(config, owner, private), *(_of_group(owner) if isinstance(owner, Group) else ())]
    return (each for each in found if wanted is None or each.name.casefold() in wanted)


def _of_resource(resource: Resource) -> Iterator[Mistake]:
    line = str(resource.private.get("CommandLine", ""))
    if resource.type in _WITH_COMMAND_LINE and line and (why := command_line_mistake(line)):
        yield Mistake(name="CommandLine", why=why)
    if resource.type == "Generic Service":
        try:
            shlex.split(str(resource.private.get("StartupParameters", "")))
        except ValueError as error:
            yield Mistake(name="StartupParameters", why=f"it cannot be split into words: {str(error).lower()}")
    for name, attribute in _MILLISECONDS.items():
        if 0 < (value := getattr(resource, attribute)) < SECONDS_MEANT_BELOW_MS:
            why = f"it counts milliseconds; for {value} seconds write {value * 1_000}"
            yield Mistake(name=name, why=why, certain=False)


def _of_disk(config: Config, disk: Resource) -> Iterator[Mistake]:
    """A mount point that another disk has too. That works as long as no node ever has both online."""
    point = _mount_point(disk)
    for other in config.resources.values() if point else ():
        if other.id == disk.id or other.instance_of is not None or _mount_point(other) != point:
            continue
        owners = [config.nodes if each.possible_owners is None else each.possible_owners for each in (disk, other)]
        if set(owners[0]) & set(owners[1]):
            why = f"disk {other.name!r} has the mount point {point} too, so no node can run both; choose another one"
            yield Mistake(name="MountPoint", why=why, certain=disk.persistent_state and other.persistent_state)


def _mount_point(resource: Resource) -> str:
    point = resource.private.get("MountPoint") if resource.type == "Physical Disk" else None
    return "/" + "/".join(part for part in str(point).split("/") if part not in ("", ".")) if point else ""


def _of_group(group: Group) -> Iterator[Mistake]:
    given = (group.failback_window_start_h >= 0, group.failback_window_end_h >= 0)
    if given[0] != given[1]:
        why = f"it has no effect until {_WINDOW[given[0]]} is set too"
        yield Mistake(name=_WINDOW[given[1]], why=why, certain=False)
