"""A folder without a shared disk: its owner copies it to the other nodes, now and then and before each move.

    Folder    absolute, the same on all nodes; on the first owner make the empty file .synced in it
    Nodes     their names, with commas between
    Target    where rsync finds it on another node; by default through ssh, with root's key
    Interval  seconds between two rounds

A crash loses what was written since the last round. What a round overwrites or deletes on another node is kept there in
.replaced, one version each. A node that has never got the folder refuses it, so an empty one is never spread; one that
has only missed some rounds takes it as it has it.
"""

import os
import re
import shutil
import threading
from typing import Any

DEFAULTS = {"Folder": "", "Nodes": "", "Target": "{node}:{folder}", "Interval": 60}
KNOWN_PROPERTIES = tuple(DEFAULTS)
MARK = ".synced"
over, one_round = threading.Event(), threading.Lock()
keepers: list[threading.Thread] = []
behind: set[str] = set()


def check(values: Any) -> str:
    """What is wrong with the properties."""
    folder, interval = str(values.get("Folder", "")), str(values.get("Interval", 60))
    if folder and not re.match("/+[^/.]", folder):
        return f"Folder is {folder!r}; it must be an absolute path below /"
    if not interval.isdecimal() or not int(interval):
        return f"Interval is {interval!r}; it must be a number of seconds"
    return ""


def ready(values: Any) -> str:
    """What this node lacks."""
    return "" if shutil.which("rsync") else "there is no rsync on this node: install the package rsync"


def open(resource: Any) -> None:
    """Show the properties to administrators."""
    for name, value in DEFAULTS.items():
        resource.add_property(name, value)


def online(resource: Any) -> None:
    """Begin the rounds."""
    if not (resource.Folder and resource.Nodes):
        raise RuntimeError("set Folder and Nodes")
    _must_have_it(resource)
    keepers.append(threading.Thread(target=_keep, args=(resource,), daemon=True))
    keepers[0].start()


def offline(resource: Any) -> None:
    """A last round: what depends on the folder has stopped."""
    over.set()
    _round(resource)


def terminate(resource: Any) -> None:
    """No further round."""
    over.set()


def _must_have_it(resource: Any) -> None:
    if not os.path.exists(mark := f"{resource.Folder}/{MARK}"):
        raise RuntimeError(f"this node has not got the folder; if what it has is right, say so with 'touch {mark}'")


def _keep(resource: Any) -> None:
    while not over.is_set():
        _round(resource)
        over.wait(int(resource.Interval))


def _round(resource: Any) -> None:
    rsync = ["rsync", "--archive", "--fsync", "--timeout=20", "--modify-window=-1"]
    rsync += ["--delete-after", "--backup", "--backup-dir=.replaced", "--exclude=/.replaced"]
    ssh = {"RSYNC_RSH": "ssh -oBatchMode=yes -oConnectTimeout=5"}
    with one_round:
        for node in re.findall(r"\w[\w.-]*", str(resource.Nodes)):
            if node.casefold() == resource.node_name.casefold():
                continue
            _must_have_it(resource)
            target = resource.Target.replace("{node}", node).replace("{folder}", resource.Folder)
            for words in ([f"--exclude=/{MARK}", f"{resource.Folder}/"], [f"{resource.Folder}/{MARK}"]):
                done = resource.run([*rsync, *words, f"{target}/"], environment=ssh, limit_ms=86_400_000)
                if done.status not in (0, 24):  # 24: a file has vanished meanwhile.
                    if node not in behind:
                        resource.log_warning(f"{node} falls behind: {done.output[:500]}")
                    behind.add(node)
                    break
            else:
                behind.discard(node)


def is_alive(resource: Any) -> bool:
    """Whether the rounds go on."""
    _must_have_it(resource)
    return not over.is_set() and any(keeper.is_alive() for keeper in keepers)


looks_alive = is_alive
