"""A system user that the cluster creates on its nodes, with the same ids everywhere."""

from __future__ import annotations

import hashlib
import re
from dataclasses import dataclass
from typing import Final

CREATE_USER: Final = "CreateUser"
USER_ID: Final = "UserId"
GROUP_ID: Final = "GroupId"

DEFAULT_IDS: Final = range(65_536, 100_000)
"""Above the ids that distributions and systemd allocate, and below the subordinate ids of containers."""
_NAME: Final = re.compile(r"[a-z_][a-z0-9_-]{0,31}")


@dataclass(frozen=True, slots=True, kw_only=True)
class SystemUser:
    """A user, and the group of the same name."""

    name: str
    uid: int
    gid: int

    @property
    def home(self) -> str:
        """The home directory of a new account."""
        return f"/var/lib/{self.name}"

    @property
    def text(self) -> str:
        """The form that :func:`parse_user` reads."""
        return f"{self.name}:{self.uid}:{self.gid}"


def parse_user(text: str) -> SystemUser:
    """Invert ``SystemUser.text``."""
    name, uid, gid = text.split(":")
    return SystemUser(name=name, uid=int(uid), gid=int(gid))


def is_user_name(name: str) -> bool:
    """Return whether a user of this name can be created on every distribution."""
    return name != "root" and _NAME.fullmatch(name) is not None


def default_id(name: str) -> int:
    """Return the id for a name. It must never change: volumes and backups carry it, also into other clusters."""
    digest = hashlib.sha256(name.encode()).digest()
    return DEFAULT_IDS[int.from_bytes(digest[:8]) % len(DEFAULT_IDS)]
