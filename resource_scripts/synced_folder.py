"""A directory without a shared disk: its owner copies it to the other nodes with rsync, periodically and before a move.

    Folder    absolute, the same on all nodes; on the first owner, create the empty file .synced in it
    Nodes     the node names, separated by commas
    Target    the rsync destination on another node; by default through ssh, with root's key
    Interval  seconds between two rounds
    User      the user that reads and writes the files on all nodes; needed unless only root can change Folder.
              It must own Folder on every node. User=root keeps all owners, but trusts everybody who can write there.

A crash loses what was written since the last round. Files that a round overwrites or deletes on another node are kept
there in .replaced, one version each. A node that has never received the directory refuses to go online, so an empty one
is never propagated. A node that has only missed some rounds uses the data that it has.
"""

import pathlib
import re
import shutil
import threading
from typing import Any

try:
    from clussvc.plugin.paths import GuardedPath
except ImportError:  # Releases before 0.5.0 lack it.
    GuardedPath = pathlib.Path  # type: ignore[assignment,misc]

DEFAULTS = {"Folder": "", "Nodes": "", "Target": "{node}:{folder}", "Interval": 60}
KNOWN_PROPERTIES = (*DEFAULTS, "User")
MARK = ".synced"
over, one_round = threading.Event(), threading.Lock()
keepers: list[threading.Thread] = []
behind: set[str] = set()


def check(values: Any) -> str:
    """Validate the properties."""
    folder, interval = str(values.get("Folder", "")), str(values.get("Interval", 60))
    if folder and not re.match("/+[^/.]", folder):
        return f"Folder is {folder!r}; it must be an absolute path below /"
    if not interval.isdecimal() or not int(interval):
        return f"Interval is {interval!r}; it must be a number of seconds"
    return ""


def ready(values: Any) -> str:
    """Check the prerequisites on this node."""
    if not shutil.which("rsync"):
        return "there is no rsync on this node: install the package rsync"
    return _exposure(values)


def _exposure(values: Any) -> str:
    """Return why rsync must not run as root, or "". It would follow the links of another user."""
    if values.get("User") or not values.get("Folder") or not hasattr(GuardedPath, "exposure"):
        return ""
    reason = GuardedPath(values["Folder"]).exposure()
    return reason and f"root cannot copy {values['Folder']} safely, because {reason}. Set User to the files' owner"


def open(resource: Any) -> None:
    """Create the properties with their defaults, so that administrators can see them."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Start the synchronisation thread."""
    if not (resource.Folder and resource.Nodes):
        raise RuntimeError("set Folder and Nodes")
    if problem := _exposure(resource.properties):
        raise RuntimeError(problem)
    _require_marker(resource)
    keepers.append(threading.Thread(target=_sync_loop, args=(resource,), daemon=True))
    keepers[0].start()


def offline(resource: Any) -> None:
    """Run a last round, now that the resources which depend on the directory have stopped."""
    over.set()
    try:
        _sync_once(resource)
    except (OSError, RuntimeError) as error:
        resource.log_warning(f"the last round was left out: {error}")


def terminate(resource: Any) -> None:
    """Start no further round."""
    over.set()


def _require_marker(resource: Any) -> None:
    mark = GuardedPath(resource.Folder, MARK)
    if not mark.exists():
        raise RuntimeError(
            f"this node has never received the directory; if its contents are correct, run 'touch {mark}'"
        )


def _sync_loop(resource: Any) -> None:
    while not over.is_set():
        _sync_once(resource)
        over.wait(int(resource.Interval))


def _sync_once(resource: Any) -> None:
    rsync = ["rsync", "--archive", "--fsync", "--timeout=20", "--modify-window=-1"]
    rsync += ["--delete-after", "--backup", "--backup-dir=.replaced", "--exclude=/.replaced"]
    user = resource.properties.get("User")
    if user and user != "root":  # rsync gives up root on both nodes, after ssh has used root's key.
        rsync += [f"--copy-as={user}", f"--remote-option=--copy-as={user}"]
    ssh = {"RSYNC_RSH": "ssh -oBatchMode=yes -oConnectTimeout=5"}
    with one_round:
        for node in re.findall(r"\w[\w.-]*", str(resource.Nodes)):
            if node.casefold() == resource.node_name.casefold():
                continue
            _require_marker(resource)
            target = resource.Target.replace("{node}", node).replace("{folder}", resource.Folder)
            for words in ([f"--exclude=/{MARK}", f"{resource.Folder}/"], [f"{resource.Folder}/{MARK}"]):
                done = resource.run([*rsync, *words, f"{target}/"], environment=ssh, limit_ms=86_400_000)
                if done.status not in (0, 24):  # 24: a file has vanished meanwhile.
                    if node not in behind:
                        resource.log_warning(f"{node} falls behind: {done.output}")
                    behind.add(node)
                    break
            else:
                behind.discard(node)


def is_alive(resource: Any) -> bool:
    """Check that the synchronisation thread runs."""
    _require_marker(resource)
    return not over.is_set() and any(keeper.is_alive() for keeper in keepers)


looks_alive = is_alive
