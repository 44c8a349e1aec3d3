"""The system users that the cluster creates. One resource with CreateUser provides the user to all that name it."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.ids import GroupId
from clussvc.model.monitor_messages import PropertyValue
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.system_users import CREATE_USER, GROUP_ID, USER_ID, SystemUser, default_id, is_user_name
from clussvc.model.user_input.config_files import files_in, without_content
from clussvc.model.user_input.program_hooks import IMAGE
from clussvc.model.user_input.program_values import account_of, text_of
from clussvc.state.resources.known_types import type_of
from clussvc.state.sharing.group_index import GroupIndex

OWNER: Final = "Owner"
"""The property in which a disk names the user of its root directory."""


@dataclass(frozen=True, slots=True, order=True)
class UserRequest:
    """What one resource with CreateUser asks for. An id that it does not give is 0."""

    name: str
    uid: int
    gid: int

    @property
    def user(self) -> SystemUser:
        """The user with the defaults filled in."""
        uid = self.uid or default_id(self.name)
        return SystemUser(name=self.name, uid=uid, gid=self.gid or uid)

    @property
    def gives_ids(self) -> bool:
        """Whether it overrides the default ids."""
        return bool(self.uid or self.gid)


def request_of(config: Config, resource: Resource) -> UserRequest | None:
    """Return what the resource asks for, which may be an unusable name; None without CreateUser."""
    values = resource.private
    if values.get(CREATE_USER) != 1:
        return None
    info = type_of(config, resource)
    if info.package or info.property_named(CREATE_USER) is None:
        return None
    name = account_of(values)[0] or text_of(values, OWNER).partition(":")[0]
    return UserRequest(name, _number(values.get(USER_ID)), _number(values.get(GROUP_ID)))


def _number(value: object) -> int:
    return value if isinstance(value, int) else 0


def _requests(config: Config, group: GroupId) -> frozenset[UserRequest]:
    requests = (request_of(config, resource) for resource in config.resources_of(group))
    return frozenset(request for request in requests if request is not None and is_user_name(request.name))


_INDEX: Final = GroupIndex(_requests)


def user_requests(config: Config) -> Mapping[UserRequest, frozenset[GroupId]]:
    """Return the usable requests of all resources, each with its groups."""
    return _INDEX.groups(config)


def created_users(config: Config) -> dict[str, SystemUser]:
    """Return the users that every node creates, by name. Ids that a resource gives override the default ones."""
    return {request.name: request.user for request in sorted(user_requests(config))}


def users_needed_by(config: Config, resource: Resource) -> tuple[SystemUser, ...]:
    """Return the created users that must exist before the resource or one of its commands starts."""
    values = resource.effective_private
    names = set() if IMAGE in values else set(filter(None, _named_accounts(values)))
    if not names:
        return ()
    requests = sorted(request for request in user_requests(config) if request.name in names)
    return tuple({request.name: request.user for request in requests}.values())


def _named_accounts(values: Mapping[str, PropertyValue]) -> Iterator[str]:
    yield from account_of(values)
    yield from text_of(values, OWNER).split(":")
    with contextlib.suppress(ValueError):  # A script may use the names of these properties for something else.
        for _, file in files_in(without_content(values)):
            yield from (file.owner, file.group)
