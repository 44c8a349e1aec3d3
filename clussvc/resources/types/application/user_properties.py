"""The properties with which a resource has the cluster create its user; see :mod:`clussvc.state.sharing.users`."""

from __future__ import annotations

from typing import Final

from clussvc.model.programs.system_users import CREATE_USER, GROUP_ID, USER_ID
from clussvc.plugin.types.type_info import PropertyInfo

_ID_MAX: Final = 2**31 - 1

USER_PROPERTIES: Final = (
    PropertyInfo(
        name=CREATE_USER,
        kind="D",
        maximum=1,
        doc="1: every node creates the user and its group, with the same ids.",
        level=5,
    ),
    PropertyInfo(
        name=USER_ID,
        kind="D",
        minimum=1,
        maximum=_ID_MAX,
        doc="With CreateUser, the user's id. If unset: one that follows from its name.",
        level=5,
    ),
    PropertyInfo(
        name=GROUP_ID,
        kind="D",
        minimum=1,
        maximum=_ID_MAX,
        doc="With CreateUser, the id of the user's group. If unset: that of the user.",
        level=5,
    ),
)
