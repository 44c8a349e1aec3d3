"""The control socket of the BIRD that a BGP Speaker runs, and the state of its sessions.

A node has one speaker, which all groups share, so its files have fixed paths.
"""

from __future__ import annotations

import re
import socket
from ipaddress import IPv4Address, IPv6Address, ip_address
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.system.cancellation import raise_if_aborted
from clussvc.system.guarded import GuardedPath
from clussvc.system.net.patient_socket import PatientSocket

DIRECTORY: Final = GuardedPath("/run/clussvc-bgp")
SOCKET: Final = DIRECTORY / "bird.ctl"
CONFIG: Final = DIRECTORY / "bird.conf"
ROUTES: Final = DIRECTORY / "routes"
"""One file for each address that is to be announced. The configuration includes them."""
TIMEOUT_S: Final = 2.0
NO_SPEAKER: Final = "no-speaker"
ALL_SESSIONS: Final = '"ipv*"'

_SESSION: Final = re.compile(r"ipv([46])_(\w+) +BGP ")

IpAddress = IPv4Address | IPv6Address


def request(command: str, timeout_s: float = TIMEOUT_S) -> list[str]:
    """Run a command and return the lines of the reply, without their codes.

    Raises ClusterError: ``no-speaker`` if BIRD does not answer, or ``command-failed``.
    """
    raise_if_aborted()
    try:
        with PatientSocket(socket.AF_UNIX) as connection:
            connection.settimeout(timeout_s)
            connection.connect(str(SOCKET))
            connection.sendall(f"{command}\n".encode())
            lines = []
            with connection.makefile(errors="replace") as reply:
                reply.readline()  # The greeting.
                for line in reply:
                    # A line starts with a code and "-", or with a space. The last one has a code and a space.
                    lines.append(line[1 if line.startswith(" ") else 5 :].strip())
                    if re.match(r"[89]\d{3} ", line):
                        raise ClusterError("command-failed", f"BIRD refuses {command!r}: {lines[-1]}")
                    if re.match(r"\d{4} ", line):
                        return lines
    except TimeoutError as error:
        raise ClusterError(NO_SPEAKER, "the BGP Speaker on this node does not answer") from error
    except OSError:
        pass
    raise ClusterError(NO_SPEAKER, "no BGP Speaker is running on this node")


def is_running() -> bool:
    """Return whether a BIRD listens on the socket."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.setblocking(False)
        return connection.connect_ex(str(SOCKET)) == 0


def session_name(neighbor: IpAddress) -> str:
    """Return the name of the BIRD protocol for a neighbour, such as ``ipv4_192_0_2_1``."""
    return f"ipv{neighbor.version}_{re.sub(r'[.:]', '_', str(neighbor))}"


def sessions(timeout_s: float = TIMEOUT_S) -> dict[IpAddress, bool]:
    """Return for each neighbour whether its BGP session is established. Raises ClusterError."""
    return {
        ip_address(found[2].replace("_", "." if found[1] == "4" else ":")): "Established" in line.split()
        for line in request("show protocols", timeout_s)
        if (found := _SESSION.match(line))
    }


def sessions_are_closed(timeout_s: float) -> bool:
    """Return whether BIRD has finished closing all sessions. Raises ClusterError."""
    return all(line.split()[3] == "down" for line in request("show protocols", timeout_s) if _SESSION.match(line))


def bfd_neighbors() -> set[str]:
    """Return the neighbours whose BFD session is up. Raises ClusterError."""
    return {words[0] for words in map(str.split, request("show bfd sessions")) if words[2:3] == ["Up"]}


def session_problem(versions: tuple[int, ...] = (), timeout_s: float = TIMEOUT_S) -> str:
    """Return why this node cannot announce addresses of these IP versions, or "" if it can.

    The default is every version for which the node has a neighbour.
    """
    try:
        known = sessions(timeout_s)
    except ClusterError as error:
        return error.message
    for version in versions or sorted({each.version for each in known}):
        neighbors = [each for each in known if each.version == version]
        if not neighbors:
            return f"the BGP Speaker has no IPv{version} neighbour on this node"
        if not any(known[each] for each in neighbors):
            return f"no BGP session is established with {' or '.join(map(str, neighbors))}"
    return ""


def make_directories() -> None:
    """Create the directories of the files, so that BIRD can read them under its own account."""
    for directory in (DIRECTORY, ROUTES):
        directory.mkdir(exist_ok=True)
        directory.chmod(0o755)
