"""Template for a resource script: copy it, and fill in your own service.

A script is a file of functions. The resource monitor calls them one at a time, in a thread of this resource. Only
``terminate`` may be called while another one is running. Every function receives the *resource*:

    resource.name                    its name
    resource.properties["Port"]      a private property; resource.Port is the same
    resource.add_property("Port")    creates one, so that administrators can set it:  cluster resource set NAME Port=80
    resource.log_information(text)   writes to the service log; so do log_warning and log_error
    resource.provider("IP Address")  a dependency, with its .name and its properties, such as .Address
    resource.wait_until(function)    calls it until it returns true, or the pending timeout expires
    resource.report_progress(n)      while coming online or going offline: each new n restarts the timeout
    resource.start_process([...])    starts a program that belongs to the resource: it is killed with the resource,
                                     and its exit while the resource is online is an immediate failure
    resource.run([...])              runs a command to completion; the result has .status and .output
    resource.path_on_disk(path)      a path whose methods are safe for root; a relative one is on the group's disk
    resource.failed(reason)          reports a failure, from any thread

Success is True, 0 or None. Any other result or exception is a failure, and is logged. In ``looks_alive`` and
``is_alive`` a true value means healthy. Keep scripts on a local disk of every node. The type annotations are optional.

A script that holds nothing but its processes can declare ``SUSPENDABLE = True``. They are then frozen instead of killed
when the node loses its lease. This one does not, because its state file would stay.

These functions run as root. Another user can replace anything in that user's directories by a link to a file of root,
so reach files through the methods of ``resource.path_on_disk(...)``, which refuse that, and not through ``os``,
``shutil`` or a plain ``Path``. Without a resource, use ``clussvc.plugin.paths.GuardedPath``. Run programs that use such
files as that user.

This script simulates a service whose state is a file. Its properties make it fail or hang on request:

    FailOn    names of functions that are to fail, such as  FailOn=online,is_alive
    StallOn   names of functions that are to hang
    DelayMs   duration of online and offline; progress is reported meanwhile
    StateFile the state file (default: a file in the temporary directory)
"""

import os
import tempfile
import time
from pathlib import Path
from typing import Any


def open(resource: Any) -> None:
    """Prepare the resource. Called on every possible owner when the monitor learns of it, and before each online.

    Check what can be checked, and create the properties that administrators should see. Start nothing: the resource may
    be running on another node.
    """
    for name in ("FailOn", "StallOn", "StateFile"):
        resource.add_property(name, "")
    resource.add_property("DelayMs", 0)
    _misbehave(resource, "open")


def online(resource: Any) -> None:
    """Start the service, and return when it is ready. It should be harmless if the service is already running."""
    _take_time(resource)
    _misbehave(resource, "online")
    state = _state_file(resource)
    state.unlink(missing_ok=True)  # In a shared directory, the file could be another user's.
    state.touch(0o600, exist_ok=False)
    state.write_text("online")
    resource.log_information("the template is online")


def reload(resource: Any, changed: list[str]) -> bool:
    """Apply the properties in ``changed`` while online. Return False to apply them at the next online."""
    _misbehave(resource, "reload")
    return "StateFile" not in changed


def prepare_offline(resource: Any) -> None:
    """Do work that needs the running service, such as a checkpoint. Called right before offline."""
    _misbehave(resource, "prepare_offline")


def offline(resource: Any) -> None:
    """Stop the service gracefully. Processes that are left afterwards are killed."""
    _take_time(resource)
    _misbehave(resource, "offline")
    _remove_state(resource)


def terminate(resource: Any) -> None:
    """Stop the service immediately. Called after failures, and when the node has lost its lease."""
    _misbehave(resource, "terminate")
    _remove_state(resource)


def looks_alive(resource: Any) -> bool:
    """Run a quick health check, every few seconds. If it returns False, is_alive is called at once."""
    _misbehave(resource, "looks_alive")
    return _is_online(resource)


def is_alive(resource: Any) -> bool:
    """Run a thorough health check, once a minute. If it returns False, the resource has failed."""
    _misbehave(resource, "is_alive")
    return _is_online(resource)


def close(resource: Any) -> None:
    """Release what open acquired. Called when the resource is deleted, and before open is called again."""
    _misbehave(resource, "close")


# These two functions are called without a resource. They return problems as text, or None.


def check(values: Any) -> str | None:
    """Validate the properties, by rules that hold on every node."""
    return "DelayMs is longer than a day" if int(values.get("DelayMs") or 0) > 86_400_000 else None


def ready(values: Any) -> str | None:
    """Check the prerequisites on this node, without changing anything."""
    folder = os.path.dirname(str(values.get("StateFile") or tempfile.gettempdir() + "/"))
    is_present = os.path.isdir(folder)  # unguarded: nothing is opened or changed
    return None if is_present else f"there is no directory {folder}"


# Helpers of this script. The monitor never calls a function whose name starts with an underscore.


def _misbehave(resource: Any, function: str) -> None:
    if function in _names(resource.properties.get("FailOn")):
        raise RuntimeError(f"{function} fails because FailOn names it")
    while function in _names(resource.properties.get("StallOn")):
        time.sleep(0.1)


def _names(text: object) -> list[str]:
    return [name.strip() for name in str(text or "").split(",")]


def _take_time(resource: Any) -> None:
    """Wait for DelayMs in small steps, and report progress at each step."""
    for step in range(int(resource.properties.get("DelayMs") or 0) // 100):
        time.sleep(0.1)
        resource.report_progress(step + 1)


def _state_file(resource: Any) -> Path:
    named = resource.properties.get("StateFile")
    name = str(named) if named else os.path.join(tempfile.gettempdir(), f"clussvc-template-{resource.id}")
    path: Path = resource.path_on_disk(os.path.abspath(name))
    return path


def _is_online(resource: Any) -> bool:
    """Return whether the state file is ours. If another user could fake it, the resource would seem not to stop."""
    try:
        status = _state_file(resource).lstat()
    except OSError:
        return False
    return status.st_uid == os.geteuid() and status.st_size == len("online")


def _remove_state(resource: Any) -> None:
    """Remove the state file. A refused path must not make a stop fail, because that can cost the node."""
    try:
        _state_file(resource).unlink(missing_ok=True)
    except OSError as error:
        resource.log_warning(f"the state file cannot be removed: {error}")
