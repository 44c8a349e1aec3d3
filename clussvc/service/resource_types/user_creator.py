"""Creates the cluster's system users on this node as soon as they are declared, or the node has joined.

A start creates a missing user too. Doing it earlier reserves the ids, and keeps that work out of a failover.
"""

from __future__ import annotations

import threading
from collections.abc import Callable
from typing import Final

import structlog

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError
from clussvc.model.programs.system_users import SystemUser
from clussvc.state.sharing.users import created_users
from clussvc.system.host.accounts import provide_users

INTERVAL_S: Final = 2.0

log = structlog.get_logger()


class UserCreator:
    """The background thread. It tries each user once; the readiness check reports one that cannot be created."""

    def __init__(self, config: Callable[[], Config], is_member: Callable[[], bool]) -> None:
        self._config = config
        self._is_member = is_member
        self._tried: set[SystemUser] = set()
        self._stopping = threading.Event()

    def start(self) -> None:
        """Start the thread."""
        threading.Thread(target=self._work, name="users", daemon=True).start()

    def stop(self) -> None:
        """Stop soon."""
        self._stopping.set()

    def _work(self) -> None:
        while not self._stopping.wait(INTERVAL_S):
            if self._is_member():
                self._create_new_users()

    def _create_new_users(self) -> None:
        users = set(created_users(self._config()).values())
        for user in users - self._tried:
            try:
                provide_users([user])
            except ClusterError as error:
                log.warning("user.not-created", user=user.name, because=error.message)
        self._tried = users
