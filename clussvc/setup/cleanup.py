"""Forced cleanup (``/forcecleanup``, as in MSCS): resets a node locally, without contacting its cluster.

Only this machine is changed. Leftover resources are terminated first, as at a start. The steps are then:

  ======================== ===========================================================================================
  after this step          state of the machine after a crash
  ======================== ===========================================================================================
  ``mark``                 refuses everything except a cleanup (``cleanup-unfinished``) while the marker exists
  ``node file``            the same
  ``birth.json``           the same; even with a restored configuration file, no service starts without this file
  each file and directory  the same, with part of the log, keys or database; no service can run with such a part
  ``mark removed``         not a node, and able to become one
  ======================== ===========================================================================================

Every step can be repeated, so an interrupted cleanup is finished by the next one.

It is also the step that removes a node's state before an uninstall.
"""

from __future__ import annotations

import contextlib
import json
import os
import platform
import re
import shutil
import stat
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId
from clussvc.setup.bootstrap import read_bootstrap, read_database, service_lock
from clussvc.setup.clone_check import CLONE_NAME
from clussvc.setup.leftovers import remove_guards, terminate_resources
from clussvc.setup.node_config import DEFAULT_DATA, DEFAULT_FILE, NodeConfig, cleanup_marker, read_node_config
from clussvc.setup.rollback_detection import high_water_file
from clussvc.state.nodes.majority import is_majority
from clussvc.state.secret_values import shown_quorum_path
from clussvc.system.files import sync_directory, write_atomically

WAIT_S: Final = 10.0
"""How long the monitors of a stopped service may take to exit by themselves."""
WAIT_S_MAX: Final = 86_400.0

BOOTSTRAP_FILE: Final = "birth.json"
OWN: Final = re.compile(
    r"birth\.json|keys|log(-\d+)?|cluster\.db(-wal|-shm|-journal|-copy)?|run|boot|machine|forgotten|overruled|outdated"
    r"|clone|lost|conversion|console-link|forced\.json|\.forced\.json\.new"
    r"|start-request|permit\.json|\.(birth\.json|permit\.json|boot|machine|forgotten|overruled|outdated|clone)\.new"
)
"""The files that a node creates in its data directory. Anything else there is left alone."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CleanupResult:
    """The result of a cleanup."""

    node: str
    """The node's name; empty if it is no longer known or the machine was not a node."""
    removed: tuple[Path, ...]
    remains: tuple[str, ...]
    """Sentences about what is left of the node, here and elsewhere."""


@dataclass(frozen=True, slots=True, kw_only=True)
class _Plan:
    """The cleanup plan. It is written to the marker first, since the files that it is derived from get removed."""

    node: str
    data: Path
    socket: Path | None
    remains: tuple[str, ...]


def force_cleanup(
    path: Path,
    *,
    data: Path | None = None,
    name: str = "",
    wait_s: float = WAIT_S,
    reached: Callable[[str], None] = lambda step: None,
) -> CleanupResult:
    """Remove everything that makes this machine a node. It is safe to repeat and to interrupt at any point.

    ``path`` is the node configuration file. ``data`` names the data directory if that file is missing or unreadable. If
    ``name`` is given, this machine must be that node. ``reached`` is called after each step.

    Raises ClusterError: ``service-runs``, ``another-node``, ``data-unknown`` or ``resources-left`` if nothing was
    removed, and ``cleanup-failed`` if the system refused a removal and the cleanup must be repeated.
    """
    plan = _plan(path, data)
    own_name = plan.node if plan is not None else ""
    _refuse_other_node(name, own_name)
    if plan is None:
        return CleanupResult(node="", removed=(), remains=())
    with _exclusive(plan):
        _release_machine(plan.data, wait_s)
        reached("resources")
        removed = tuple(_remove(path, plan, reached))
    return CleanupResult(node=plan.node, removed=removed, remains=(*plan.remains, *_local_leftovers(plan)))


# --- Planning ---------------------------------------------------------------------------------------------------------


def _plan(path: Path, data: Path | None) -> _Plan | None:
    mark = cleanup_marker(path)
    if mark.exists():
        return _read_mark(mark)
    if not path.exists():
        if data is None and path == DEFAULT_FILE:
            data = DEFAULT_DATA
        if data is None or not _own_files(data):
            return None
        return _Plan(node="", data=data.resolve(), socket=None, remains=(_UNKNOWN,))
    try:
        file = read_node_config(path)
    except ClusterError as error:
        if data is None:
            raise ClusterError(
                "data-unknown",
                f"{error.message}. The data directory of this node is therefore unknown; specify it: clussvc "
                f"forcecleanup --config {path} --data {DEFAULT_DATA}",
            ) from error
        return _Plan(node="", data=data.resolve(), socket=None, remains=(_UNKNOWN,))
    if data is not None and data.resolve() != file.data:
        raise ClusterError(
            "data-unknown", f"according to {path}, the data of this node is in {file.data}, not in {data}"
        )
    return _Plan(node=file.node, data=file.data, socket=file.socket, remains=tuple(_remote_leftovers(file)))


def _read_mark(mark: Path) -> _Plan:
    try:
        noted = json.loads(mark.read_bytes())
        socket = noted["socket"]
        return _Plan(
            node=noted["node"],
            data=Path(noted["data"]),
            socket=Path(socket) if socket else None,
            remains=tuple(noted["remains"]),
        )
    except (OSError, ValueError, KeyError, TypeError) as error:
        raise ClusterError(
            "data-unknown",
            f"the cleanup marker {mark} cannot be read ({error_text(error)}). Remove it, and repeat this with the "
            f"node's data directory: clussvc forcecleanup --data {DEFAULT_DATA}",
        ) from error


def _encode_plan(plan: _Plan) -> bytes:
    noted = {
        "node": plan.node,
        "data": str(plan.data),
        "socket": str(plan.socket) if plan.socket is not None else "",
        "remains": plan.remains,
    }
    return json.dumps(noted, indent=2).encode()


def _refuse_other_node(wanted: str, own: str) -> None:
    here = own or platform.node().split(".")[0]
    if wanted and wanted.casefold() != here.casefold():
        whose = f"this machine is node {own}" if own else f"this machine is {here}, and does not know of such a node"
        raise ClusterError(
            "another-node",
            f"{wanted} cannot be cleaned up from here: {whose}, and only a node itself can reach its files. Run "
            f"'cluster node force-cleanup {wanted} --force' on {wanted} itself, or remove it from the"
            " cluster with 'cluster node "
            f"evict {wanted}'",
        )


def _own_files(data: Path) -> list[Path]:
    """Return the node's files in the data directory, birth.json first."""
    try:
        found = [entry for entry in data.iterdir() if OWN.fullmatch(entry.name)]
    except FileNotFoundError, NotADirectoryError:
        return []
    except OSError as error:
        raise ClusterError("cleanup-failed", f"cannot read {data}: {error.strerror}") from error
    return sorted(found, key=lambda entry: (entry.name != BOOTSTRAP_FILE, entry.name))


# --- Locking and terminating leftovers --------------------------------------------------------------------------------


@contextlib.contextmanager
def _exclusive(plan: _Plan) -> Iterator[None]:
    if not plan.data.is_dir():
        # Without a data directory there can be no service.
        yield
        return
    try:
        with service_lock(plan.data):
            yield
    except ClusterError as error:
        if error.code != "already-running":
            raise
        raise ClusterError(
            "service-runs",
            f"the cluster service runs on this node with {plan.data}, or another cleanup does, so nothing was "
            "removed. Stop it first: 'cluster node stop NODE', or 'systemctl stop clussvc' if it does not respond",
        ) from error


def _release_machine(data: Path, wait_s: float) -> None:
    """Terminate the node's resources, and remove their start guards."""
    if problem := terminate_resources(data / "run", wait_s):
        raise ClusterError(
            "resources-left",
            f"resources of this node may still be running on this machine ({problem}), so nothing was removed. "
            "Stop them or restart the machine, and repeat this",
        )
    try:
        remove_guards(data)
    except OSError as error:
        raise ClusterError("cleanup-failed", f"cannot remove {error.filename}: {error.strerror}") from error


# --- Removal ----------------------------------------------------------------------------------------------------------


def _remove(path: Path, plan: _Plan, reached: Callable[[str], None]) -> Iterator[Path]:
    """Perform the steps in the module docstring, and yield each removed path."""
    mark = cleanup_marker(path)
    write_atomically(mark, _encode_plan(plan), mode=0o600)
    reached("mark")
    if _remove_durably(path):
        yield path
    reached("node file")
    # An interrupted write may have left its temporary file.
    _remove_durably(path.with_name(f".{path.name}.new"))
    for entry in _own_files(plan.data):
        if _remove_durably(entry):
            yield entry
        reached(entry.name)
    # Not reported, since it holds nothing of interest.
    _remove_durably(high_water_file(plan.data))
    if plan.socket is not None and _is_socket(plan.socket) and _remove_durably(plan.socket):
        yield plan.socket
    reached("socket")
    _remove_durably(mark)
    reached("mark removed")


def _remove_durably(path: Path) -> bool:
    """Remove a file or directory durably. Returns False if it did not exist."""
    try:
        if not os.path.lexists(path):
            return False
        if path.is_dir() and not path.is_symlink():
            shutil.rmtree(path)
        else:
            path.unlink()
        sync_directory(path.parent)
    except OSError as error:
        raise ClusterError(
            "cleanup-failed",
            f"cannot remove {path}: {error.strerror}. Fix that and repeat this; until then no service starts here",
        ) from error
    return True


def _is_socket(path: Path) -> bool:
    try:
        return stat.S_ISSOCK(path.lstat().st_mode)
    except OSError:
        return False


# --- Reporting what remains -------------------------------------------------------------------------------------------

_UNKNOWN: Final = (
    "The cluster to which this machine belonged is not known. If its other nodes still list this node, evict it from "
    "one of them: cluster node evict NAME."
)


def _remote_leftovers(file: NodeConfig) -> Iterator[str]:
    """Describe what is left of the node elsewhere, as far as it knows."""
    if (file.data / CLONE_NAME).exists():
        yield f"This machine was a clone of {file.node}. The original is still a member, and must not be evicted."
        return
    config = _last_known(file)
    others = _others(file, config)
    if not others:
        yield f"The cluster {file.cluster} had no other node, so it is gone."
    elif config is not None and NodeId(file.node_id) not in config.nodes:
        yield f"{', '.join(others)} had already evicted {file.node}."
    else:
        yield (
            f"{', '.join(others)} may still count {file.node} as a node of the cluster {file.cluster}. If so, and no "
            f"other machine has replaced it, evict it from one of them: cluster node evict {file.node}."
        )
        if config is not None:
            yield from _majority_warning(config, NodeId(file.node_id))
    if config is None:
        return
    if config.quorum.on_disk:
        yield (
            f"The quorum disk {shown_quorum_path(config)} was not changed. The slot of {file.node} on it does not "
            "prevent another node from owning the disk"
            + ("." if others else "; another cluster can take the disk with --erase.")
        )
    if config.witness.configured:
        kind = "witness directory" if config.witness.path.startswith("/") else "witness"
        yield f"The {kind} {config.witness.path} was not changed."


def _majority_warning(config: Config, own: NodeId) -> Iterator[str]:
    """Warn if the other nodes may have no majority without this node's vote."""
    others = config.voters - {own}
    if config.quorum.replicated and others and not is_majority(others, config.voters):
        names = ",".join(config.node_name(node) for node in sorted(others))
        yield (
            f"The vote of {config.node_name(own)} is gone, and without it {names} may have no majority. If so, and no "
            f"witness breaks the tie, force quorum: cluster node start NODE --force-quorum {names}."
        )


def _last_known(file: NodeConfig) -> Config | None:
    """Return the locally stored configuration, or None if it is missing or unreadable."""
    if not file.database.exists():
        return None
    with contextlib.suppress(ClusterError):
        stored = read_database(file)
        return stored[1] if stored is not None else None
    return None


def _others(file: NodeConfig, config: Config | None) -> list[str]:
    if config is not None:
        return [node.name for number, node in sorted(config.nodes.items()) if number != file.node_id]
    with contextlib.suppress(ClusterError):
        bootstrap = read_bootstrap(file)
        # A node that has taken part in the log may have gained peers since this list was written.
        if not bootstrap.log_made or len(bootstrap.members) > 1:
            return [name for number, (name, _, _) in sorted(bootstrap.members.items()) if number != file.node_id]
    return ["Its other nodes"]


def _local_leftovers(plan: _Plan) -> Iterator[str]:
    if not plan.data.is_dir():
        return
    left = sorted(entry.name for entry in plan.data.iterdir() if entry.name != "lock")
    if left:
        yield f"These files remain in {plan.data}: {', '.join(left)}."
