"""File share witness: a directory on a share with one write-once register for each voters version.

Layout::

    PATH/clussvc-witness/cluster.json          the owning cluster; a second cluster is refused
    PATH/clussvc-witness/TOKEN/                created when the witness is configured; the token is in the configuration
    PATH/clussvc-witness/TOKEN/decision-17     whose vote was dropped for version 17

A decision is written to a temporary file, synced, and then hard-linked to its final name. The server fails ``link`` if
the name exists, regardless of client caches, so the first decision wins and is permanent. A delayed request either
finds the name taken or takes it, and both are correct (docs/decisions/tie-breakers.md). Nothing is renewed, and no
clock is read.

Each operation opens the directory once and works relative to that descriptor, so a mount or unmount in between cannot
mix up two directories. The token directory is created only when the witness is configured, never while deciding, so an
empty mount point is not mistaken for the share.
"""

from __future__ import annotations

import errno
import os
import socket
from collections.abc import Collection, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from clussvc.consensus.devices.discovery import file_system_of, mount_source_of
from clussvc.consensus.devices.witness_records import (
    CONTENT_BYTES_MAX,
    decision_name,
    decision_of,
    decode_record,
    encode_decision,
    encode_record,
)
from clussvc.model.errors import ClusterError
from clussvc.model.ids import NodeId
from clussvc.model.voting.witness import WITNESS_DOUBTFUL, Witness
from clussvc.quorum.virtual_voter import WitnessDecision

DIRECTORY = "clussvc-witness"
OWNER_FILE = "cluster.json"


@dataclass(frozen=True, slots=True, kw_only=True)
class WitnessWriter:
    """Identity of the writing process, which makes its temporary file names unique."""

    node: NodeId
    boot: int


class FileShareWitness:
    """Access to one witness from this node. Every method blocks for as long as the share does."""

    def __init__(self, witness: Witness, cluster: str, writer: WitnessWriter) -> None:
        self._directory = Path(witness.path) / DIRECTORY
        self._token = witness.token
        self._cluster = cluster
        self._writer = writer
        self._written = 0

    def check(self) -> None:
        """Verify that the witness is reachable and is the configured one. Raises ClusterError(``witness-lost``).

        Also remove this node's abandoned temporary files, none of which can still be in use.
        """
        with self._opened() as directory:
            if not os.access(".", os.W_OK, dir_fd=directory):
                raise ClusterError(
                    "witness-lost", f"{self._directory.parent} is read-only on this node; mount it writable"
                )
            for name in os.listdir(directory):
                if name.startswith(f".decision-{self._writer.node}-"):
                    with suppress(FileNotFoundError):
                        os.unlink(name, dir_fd=directory)

    def write_marker(self, marker: int) -> None:
        """Create a file with which other nodes can verify that they see the same directory. Raises like
        :meth:`check`.
        """
        with self._opened() as directory:
            _write(directory, f".marker-{marker}", b"")

    def find_marker(self, marker: int) -> None:
        """Raise ClusterError(``witness-lost``) unless this node sees the marker that another node has just created."""
        with self._opened() as directory:
            if _read_record(directory, f".marker-{marker}") is None:
                raise ClusterError(
                    "witness-lost",
                    f"{self._directory.parent} does not show what another node has written there, so it is a copy; "
                    "mount the same share on every node",
                )

    def remove_marker(self, marker: int) -> None:
        """Delete a marker. Raises like :meth:`check`."""
        with self._opened() as directory, suppress(FileNotFoundError):
            os.unlink(f".marker-{marker}", dir_fd=directory)

    def rehearse(self, marker: int) -> None:
        """Do about the work of a decision, so that its duration can be measured. Raises like :meth:`check`."""
        self.write_marker(marker)
        self.find_marker(marker)
        self.remove_marker(marker)

    def close(self) -> None:
        """Do nothing: no file stays open between operations."""

    def restore(self, known: WitnessDecision) -> bool:
        """Rewrite a decision that the share has lost, and return whether that was necessary.

        Raises like :meth:`read`, with ``witness-damaged`` if the share now has a different decision.
        """
        if self.read(known.version) == known:
            return False
        if self.decide(known) != known:
            raise ClusterError(
                "witness-damaged",
                f"{self._directory.parent} was restored from a copy and has decided one tie in two ways, so both "
                "halves may be running (split brain); stop one of them, and set the witness again with 'cluster "
                "quorum set-witness PATH'",
            )
        return True

    def read(self, version: int) -> WitnessDecision | None:
        """Return the decision for a version, if any. Raises ClusterError(``witness-lost``, ``witness-damaged``)."""
        with self._opened() as directory:
            return self._read(directory, version)

    def decide(self, wanted: WitnessDecision) -> WitnessDecision:
        """Record ``wanted`` unless its version is already decided, and return the decision in force.

        Raises like :meth:`read`. After an error it is unknown whether the decision was or will be recorded.
        """
        with self._opened() as directory:
            found = self._read(directory, wanted.version)
            if found is not None:
                return found
            self._written += 1
            name = f".decision-{self._writer.node}-{self._writer.boot}-{self._written}"
            _write(directory, name, encode_decision(wanted))
            try:
                os.link(name, decision_name(wanted.version), src_dir_fd=directory, dst_dir_fd=directory)
            except FileExistsError:
                # Another node was first, or this node was and the reply got lost.
                pass
            finally:
                os.unlink(name, dir_fd=directory)
            os.fsync(directory)
            found = self._read(directory, wanted.version)
            if found is None:
                raise ClusterError("witness-lost", f"{self._directory} does not show what was written there")
            return found

    @contextmanager
    def _opened(self) -> Iterator[int]:
        """Open and verify the token directory, and yield its file descriptor."""
        try:
            directory = os.open(self._directory / self._token, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
            try:
                record = _read_record(directory, "identity")
                if record is None or record.get("cluster") != self._cluster or record.get("token") != self._token:
                    raise ClusterError(
                        "witness-lost", f"{self._directory / self._token} belongs to another cluster or witness"
                    )
                yield directory
            finally:
                os.close(directory)
        except FileNotFoundError as error:
            raise ClusterError(
                "witness-lost",
                f"there is no witness of this cluster in {self._directory.parent}; is the share mounted there?",
            ) from error
        except OSError as error:
            raise ClusterError(
                "witness-lost", f"{self._directory.parent} is not accessible: {error.strerror or error}"
            ) from error

    def _read(self, directory: int, version: int) -> WitnessDecision | None:
        record = _read_record(directory, decision_name(version))
        if record is None:
            return None
        decision = decision_of(record)
        if decision is None or decision.version != version:
            raise ClusterError(
                "witness-damaged",
                f"{self._directory / self._token / decision_name(version)} is damaged, so this tie cannot be broken. "
                "Start a majority of the nodes, and set the witness again",
            )
        return decision


def prepare(
    path: str, token: str, *, cluster: str, name: str, nodes: Collection[str], writer: WitnessWriter, force: bool
) -> Witness:
    """Create a witness directory under ``path`` and test the operations that a witness needs.

    ``nodes`` are the addresses and names of the cluster's nodes, none of which may serve the share. ``force`` skips
    that check. Raises ClusterError(``witness-refused``) with the reason.
    """
    where = Path(path)
    if not where.is_absolute():
        raise ClusterError("witness-refused", f"{path} is not an absolute path; every node must use the same one")
    if not where.is_dir():
        raise ClusterError("witness-refused", f"{path} is not a directory on this node; mount the share first")
    if not force and (reason := not_independent_reason(path, nodes)):
        raise ClusterError(WITNESS_DOUBTFUL, f"{path} {reason}; choose another share")
    witness = Witness(path=path, token=token)
    try:
        directory = where / DIRECTORY
        directory.mkdir(mode=0o700, exist_ok=True)
        _claim(directory, cluster, name)
        (directory / token).mkdir(mode=0o700, exist_ok=True)
        opened = os.open(directory / token, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
        try:
            if _read_record(opened, "identity") is None:
                _write(opened, "identity", encode_record({"cluster": cluster, "token": token}))
            _check_exclusive_links(opened)
            os.fsync(opened)
        finally:
            os.close(opened)
    except ClusterError:
        raise
    except OSError as error:
        raise ClusterError(
            "witness-refused", f"{path} does not support the writes that a witness needs: {error.strerror or error}"
        ) from error
    FileShareWitness(witness, cluster, writer).check()
    return witness


def _claim(directory: Path, cluster: str, name: str) -> None:
    opened = os.open(directory, os.O_RDONLY | os.O_DIRECTORY | os.O_CLOEXEC)
    try:
        record = _read_record(opened, OWNER_FILE)
        if record is None:
            _write(opened, OWNER_FILE, encode_record({"cluster": cluster, "name": name}))
            record = _read_record(opened, OWNER_FILE)
        if record is None or record.get("cluster") != cluster:
            other = record.get("name") if record else "another cluster"
            raise ClusterError(
                "witness-refused",
                f"{directory} is the witness of cluster {other}; use a separate directory on the share for each "
                "cluster",
            )
    finally:
        os.close(opened)


def _check_exclusive_links(directory: int) -> None:
    """Verify that linking to an existing name fails. Otherwise two nodes could both decide."""
    _write(directory, "trial", b"")
    try:
        os.link("trial", "trial-link", src_dir_fd=directory, dst_dir_fd=directory)
        try:
            os.link("trial", "trial-link", src_dir_fd=directory, dst_dir_fd=directory)
        except FileExistsError:
            return
        raise OSError(errno.EOPNOTSUPP, "a hard link can replace an existing name")
    finally:
        for name in ("trial", "trial-link"):
            with suppress(FileNotFoundError):
                os.unlink(name, dir_fd=directory)


def not_independent_reason(path: str, nodes: Collection[str]) -> str:
    """Return why ``path`` is not on a share served from outside the cluster, or an empty string."""
    system = file_system_of(path)
    source = mount_source_of(path)
    if not system.shared:
        kind = system.kind or "an unknown file system"
        return f"is on a local file system ({kind}), but a witness must survive the loss of any node"
    server = server_of(source)
    if not server:
        return f"is mounted from {source!r}, whose server cannot be determined"
    return served_by_node(server, nodes)


def served_by_node(server: str, nodes: Collection[str]) -> str:
    """Return why a server cannot be a witness if it is one of the nodes, or else an empty string."""
    ours = {node.casefold() for node in nodes}
    addresses = _addresses_of(server)
    if found := sorted({server.casefold(), *addresses} & ours):
        return f"is served by a node of this cluster ({found[0]}) and would be lost with it"
    if found := sorted(filter(_is_own, addresses)):
        return f"is served by this node itself ({found[0]}) and would be lost with it"
    return ""


def server_of(source: str) -> str:
    """Return the server in a mount source of the form ``SERVER:/PATH`` or ``//SERVER/PATH``."""
    if source.startswith("//"):
        return source[2:].partition("/")[0]
    servers, colon, _ = source.rpartition(":/")
    server = servers.partition(",")[0].partition("@")[0] if colon else ""
    if server.startswith("["):
        return server[1:].partition("]")[0]
    return server.partition(":")[0] if server.count(":") == 1 else server


def _addresses_of(server: str) -> set[str]:
    try:
        return {str(each[4][0]).casefold() for each in socket.getaddrinfo(server, None)}
    except OSError:
        return set()


def _is_own(address: str) -> bool:
    """Return whether the address belongs to this machine, including loopback addresses."""
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    with socket.socket(family, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as trial:
        try:
            trial.bind((address, 0))
        except OSError:
            return False
    return True


# --- files ------------------------------------------------------------------------------------------------------------


def _write(directory: int, name: str, data: bytes) -> None:
    """Create a file and write it completely and durably."""
    file = os.open(name, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600, dir_fd=directory)
    try:
        view = memoryview(data)
        while view:
            view = view[os.write(file, view) :]
        os.fsync(file)
    finally:
        os.close(file)


def _read_record(directory: int, name: str) -> dict[str, Any] | None:
    """Return the content of a file: None if it does not exist, an empty dict if it is damaged."""
    try:
        file = os.open(name, os.O_RDONLY | os.O_CLOEXEC, dir_fd=directory)
    except FileNotFoundError:
        return None
    try:
        data = os.read(file, CONTENT_BYTES_MAX)
    finally:
        os.close(file)
    return decode_record(data)
