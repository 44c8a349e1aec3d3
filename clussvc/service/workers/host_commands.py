"""Stores the control commands that this node's load-balancing hosts take without quorum, and commits them later.

A stored command reaches the host process and all status views through ``LiveView.host_states``. See
:mod:`clussvc.nlb.host_commands` for how it is merged with the log.
"""

from __future__ import annotations

import json
import threading
import time
from collections.abc import Callable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Final

import structlog

from clussvc.admin.access import ClusterAccess
from clussvc.api.engine.typed_state import from_json, to_json
from clussvc.diagnostics.observed import accepts_changes, is_current
from clussvc.groups.autonomy.permits import FIRST_QUERY_MS, Permit, logged_host_state
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import ResourceId
from clussvc.model.records import Author
from clussvc.model.service_log.lines import format_time
from clussvc.model.view import LiveView
from clussvc.nlb.control import AdminState, format_admin_states
from clussvc.nlb.host_commands import HostCommand, with_host_lines
from clussvc.state.updates import SetResourceProperties
from clussvc.system.files import replace_file, sync_directory
from clussvc.system.syscalls import wall_ms

ADMISSION_WAIT_S: Final = 30.0
"""For this long after the start of the service, a command waits for a node that has quorum to be admitted."""
POLL_S: Final = 0.1
RETRY_S: Final = 1.0
COMMIT_TIMEOUT_MS: Final = 3_000

log = structlog.get_logger()


class HostCommandKeeper:
    """Holds at most one command for each farm. Its thread sleeps while there is none."""

    def __init__(
        self, access: ClusterAccess, path: Path, permit: Callable[[], Permit], *, is_reverted: bool = False
    ) -> None:
        """A node that was reverted to a snapshot or a backup ignores its commands, which may be long outdated."""
        self._access = access
        self._path = path
        self._permit = permit
        self._commands: Mapping[ResourceId, HostCommand] = {}
        """Replaced as a whole, so that readers need no lock."""
        self._lock = threading.Lock()
        self._started_s = float("-inf")
        self._added = threading.Event()
        self._stopping = threading.Event()
        if not is_reverted:
            self._commands = _read(path)
        elif path.exists():
            self._forget_all_but({})

    def start(self) -> None:
        """Start the thread."""
        self._started_s = time.monotonic()
        threading.Thread(target=self._run, name="host commands", daemon=True).start()

    def stop(self) -> None:
        """Let the thread end."""
        self._stopping.set()
        self._added.set()

    def states(self, view: LiveView) -> dict[ResourceId, tuple[str, ...]]:
        """Return ``host_states`` for a view of the core. Raises ClusterError."""
        commands, index = self._commands, view.index
        permit = Permit() if is_current(view) else self._permit()
        config, node = self._access.config(), self._access.node_id()
        is_behind = permit.position > (config.quorum.generation, index) or permit.exclusions
        barred = permit.barred_farms(config, index, node) if is_behind else set()
        states = {}
        for farm in barred | commands.keys():
            logged = logged_host_state(config, index, permit, farm, node)
            if logged is not None:
                state = commands[farm].merged(logged) if farm in commands else logged
                states[farm] = format_admin_states({config.node_name(node): state})
        return states

    def started_farms(self) -> list[ResourceId]:
        """Return the farms whose host on this node is started by a stored command."""
        farms = []
        for farm, command in self._commands.items():
            logged = self._logged_state(farm)
            if logged is not None and command.merged(logged).is_started:
                farms.append(farm)
        return farms

    def keep(self, farm: ResourceId, command: Callable[[AdminState], AdminState], author: Author) -> None:
        """Apply a command to this node's host; see ``ClusterAccess.keep_host_command``."""
        with self._lock:
            logged = self._logged_state(farm)
            if logged is None:
                return
            earlier = self._commands.get(farm)
            present = logged if earlier is None else earlier.merged(logged)
            wanted = command(present)
            if wanted == present:
                return
            if wanted.is_started:
                self._require_permit(farm)
            commands = {key: kept for key, kept in self._commands.items() if key != farm}
            if wanted != logged:
                commands[farm] = HostCommand(known=logged, wanted=wanted, author=author, at_ms=wall_ms())
            self._write(commands)
            self._commands = commands
        name = self._access.config().resources[farm].name
        log.info("balancer.command-stored", resource=name, state=_state_text(wanted), who=author.who)
        self._added.set()

    def settle(self) -> None:
        """Wait for an imminent admission, and commit; see ``ClusterAccess.settle_host_commands``."""
        while not accepts_changes(view := self._access.view()):
            uptime_s = time.monotonic() - self._started_s
            limit_s = ADMISSION_WAIT_S if view.holds_quorum else FIRST_QUERY_MS / 1000
            if uptime_s >= limit_s or self._stopping.wait(POLL_S):
                return
        self._commit_all()

    def _require_permit(self, farm: ResourceId) -> None:
        index, config = self._access.view().index, self._access.config()
        if farm in self._permit().allowing([farm]).barred_farms(config, index, self._access.node_id()):
            node = config.node_name(self._access.node_id())
            raise ClusterError(
                "host-excluded",
                f"Other nodes know a later change that keeps {node} out of {config.resources[farm].name}."
                f" Start the host when {node} is a member of the cluster again.",
            )

    def _logged_state(self, farm: ResourceId) -> AdminState | None:
        view = self._access.view()
        permit = Permit() if is_current(view) else self._permit()
        return logged_host_state(self._access.config(), view.index, permit, farm, self._access.node_id())

    def _run(self) -> None:
        while not self._stopping.is_set():
            self._added.clear()
            if not self._commands:
                self._added.wait()
            elif not accepts_changes(self._access.view()):
                self._stopping.wait(POLL_S)
            elif not self._commit_all():
                self._stopping.wait(RETRY_S)

    def _commit_all(self) -> bool:
        """Commit the stored commands, and return whether none is left."""
        with self._lock:
            left = {}
            for farm, command in self._commands.items():
                if not self._commit(farm, command):
                    left[farm] = command
            if left != self._commands:
                self._forget_all_but(left)
            return not left

    def _commit(self, farm: ResourceId, command: HostCommand) -> bool:
        """Merge one command into the log. Return False if that has to be repeated."""
        config, node = self._access.config(), self._access.node_id()
        logged = logged_host_state(config, 0, Permit(), farm, node)
        if logged is None:
            return True  # The farm was deleted, or the host removed.
        resource, name = config.resources[farm], config.node_name(node)
        state = command.merged(logged)
        if state != logged:
            changed = with_host_lines(resource, format_admin_states({name: state}))
            update = SetResourceProperties(
                resource=farm,
                private={"HostStates": changed.private["HostStates"]},
                expected_private={"HostStates": resource.private.get("HostStates")},
            )
            late = f"given on {name} without quorum at {format_time(command.at_ms)}"
            author = replace(command.author, why=f"{command.author.why} ({late})" if command.author.why else late)
            if self._access.execute(update, author=author, timeout_ms=COMMIT_TIMEOUT_MS) is not None:
                return False
        if state != command.wanted:
            wanted = _state_text(command.wanted)
            log.warning("balancer.command-overruled", resource=resource.name, wanted=wanted, state=_state_text(state))
        return True

    def _forget_all_but(self, left: Mapping[ResourceId, HostCommand]) -> None:
        self._commands = left
        try:
            self._write(left)
        except ClusterError as error:
            log.warning("balancer.commands-unusable", because=error.message)

    def _write(self, commands: Mapping[ResourceId, HostCommand]) -> None:
        try:
            if commands:
                replace_file(self._path, json.dumps(to_json(commands)).encode(), mode=0o600, durable=True)
            else:
                self._path.unlink(missing_ok=True)  # This also works on a full disk.
                sync_directory(self._path.parent)
        except OSError as error:
            raise ClusterError("command-not-stored", f"{self._path} cannot be written: {error.strerror}") from error


def _state_text(state: AdminState) -> str:
    rules = [f"{rule.value} {title}" for title, rule in state.rules.items()]
    return ", ".join([state.host.value, *rules])


def _read(path: Path) -> dict[ResourceId, HostCommand]:
    try:
        stored = json.loads(path.read_bytes())
        return {ResourceId(farm): from_json(HostCommand, command) for farm, command in stored.items()}
    except FileNotFoundError:
        return {}
    except (OSError, ValueError, TypeError, AttributeError) as error:
        log.warning("balancer.commands-unusable", because=f"{path} cannot be read: {error_text(error)}")
        return {}
