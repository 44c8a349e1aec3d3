"""The socket file for local administration, and its permissions."""

from __future__ import annotations

import contextlib
import errno
import os
import socket
from pathlib import Path

from clussvc.admin.roles import operators_gid
from clussvc.admin.serving.listener import BACKLOG, HANDSHAKE_S
from clussvc.admin.wire import DEFAULT_SOCKET
from clussvc.model.errors import ClusterError, error_text

UNIX_PATH_BYTES_MAX = 107
"""The kernel's limit on the path of a Unix socket."""


def listen_unix(path: Path) -> socket.socket:
    """Bind the socket file, owned by the operators' group if it exists. A stale socket file is replaced."""
    if len(os.fsencode(path)) > UNIX_PATH_BYTES_MAX:
        raise ClusterError(
            "admin-listen", f"{path} is too long for a Unix socket ({UNIX_PATH_BYTES_MAX} bytes at most)"
        )
    listening = socket.socket(socket.AF_UNIX, socket.SOCK_STREAM)
    try:
        make_reachable(path.parent)
        _remove_leftover(path)
        os.fchmod(listening.fileno(), 0o600)  # The file gets this mode. A umask would affect all threads.
        listening.bind(str(path))
        _share_with_operators(path)
        listening.listen(BACKLOG)
    except OSError as problem:
        listening.close()
        raise ClusterError(
            "admin-listen",
            f"the administration socket {path} cannot be created: {error_text(problem)}; check its directory",
        ) from problem
    except BaseException:
        listening.close()
        raise
    return listening


def make_reachable(directory: Path) -> None:
    """Let operators enter the directory, whatever the umask is. An existing one of the user's choice is unchanged."""
    for path in (*reversed(directory.parents), directory):
        if not path.is_dir() or path == Path(DEFAULT_SOCKET).parent:
            path.mkdir(mode=0o755, exist_ok=True)
            with contextlib.suppress(PermissionError):  # It belongs to root, and the service runs as another user.
                path.chmod(0o755)


def _share_with_operators(path: Path) -> None:
    group = operators_gid()
    if group is None or os.geteuid() != 0:
        return
    try:
        os.chown(path, -1, group)
    except OSError as problem:
        # In a user namespace that does not map the group, as in an ordinary user's demo, the socket stays private.
        if problem.errno != errno.EINVAL:
            raise
    else:
        path.chmod(0o660)


def _remove_leftover(path: Path) -> None:
    if not path.is_socket():
        return  # Either there is no file, or it is not ours to remove and bind() will report it.
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM) as probe:
        probe.settimeout(HANDSHAKE_S)
        try:
            probe.connect(str(path))
        except ConnectionRefusedError:
            path.unlink()
            return
    raise ClusterError("admin-listen", f"another service already answers at {path}; stop it first")
