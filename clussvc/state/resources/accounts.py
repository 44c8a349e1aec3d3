"""The user with which a resource runs its programs. Every type, also of a package, has it in the property ``User``."""

from __future__ import annotations

import re
from dataclasses import dataclass
from typing import Final

from clussvc.model.config import Config
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.resource_type import complete_private
from clussvc.model.resources.traits import Capability
from clussvc.model.user_input.program_hooks import IMAGE
from clussvc.model.user_input.program_values import text_of
from clussvc.state.resources.known_types import type_of

USER: Final = "User"
_USER_OPTION: Final = re.compile(r"""(?:^|\s)(?:--user[=\s]|-[diqt]{0,4}u=?)\s{0,8}["']?([^\s"']+)""")


@dataclass(frozen=True, slots=True, kw_only=True)
class Account:
    """The user of a resource's programs."""

    user: str
    """Empty if neither the resource nor its type names one."""
    is_named: bool
    """The resource names the user itself."""
    fallback: str
    """Who runs the programs if ``user`` is empty, for messages."""
    is_declared: bool
    """The type declares ``User``. Otherwise only a script or an agent may read it."""

    @property
    def is_root(self) -> bool:
        """Whether nothing keeps the programs from running as root."""
        return self.user in ("", "root") or not self.user.strip("0")

    @property
    def description(self) -> str:
        """The user, for messages."""
        return self.user or self.fallback


def account_of_resource(config: Config, resource: Resource) -> Account | None:
    """Return the account of a resource; None if it cannot have a user, or runs no program."""
    info = type_of(config, resource)
    is_declared = info.property_named(USER) is not None
    if not is_declared and not info.extensible:
        return None
    values = complete_private(info, resource.private)
    if Capability.CHECK in info.capabilities and text_of(values, "Kind").casefold() not in ("", "command"):
        return None
    given = next((str(value) for name, value in resource.private.items() if name.casefold() == "user"), None)
    fallback = "root" if is_declared else "the default user of its script or agent, which may be root"
    if info.property_named(IMAGE) is not None:
        fallback = "the image's user, which may be root"
        options = _USER_OPTION.findall(text_of(values, "Options"))
        given = options[-1] if options else given
    user = _without_group(text_of(values, USER) if given is None else given)
    return Account(user=user, is_named=bool(user) and given is not None, fallback=fallback, is_declared=is_declared)


def _without_group(account: str) -> str:
    return account.partition(":")[0].strip()
