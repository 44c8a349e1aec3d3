"""What the files and the service of a machine reveal about its membership."""

import json
import os
import re

from .command import NODE_FILE, CommandError, is_node

DATA_DIRECTORY = "/var/lib/clussvc"
UNIT = "clussvc"
NOT_UTF8 = (
    "{file} is not UTF-8 text (line {line}). Convert it with 'iconv -f ENCODING -t UTF-8 OLD > NEW', or in "
    "PowerShell with 'Get-Content OLD | Set-Content -Encoding UTF8 NEW'; encode binary data as base64."
)
"""The product's message. A module cannot import the product."""


def identity():
    """Return ``cluster``, ``cluster_id`` and ``node`` from the node configuration file. Old Pythons lack tomllib."""
    try:
        with open(NODE_FILE, encoding="utf-8-sig") as file:
            text = file.read()
    except UnicodeDecodeError as error:
        line = error.object.count(b"\n", 0, error.start) + 1
        raise CommandError(NOT_UTF8.format(file=NODE_FILE, line=line), "node-file-bad") from None
    except OSError as error:
        raise CommandError(f"{NODE_FILE} cannot be read: {error.strerror}.") from None
    found = {}
    for key in ("cluster", "cluster_id", "node"):
        match = re.search(rf"""^\s*{key}\s*=\s*(?:("(?:[^"\\\n]|\\["\\]|\\u[0-9a-fA-F]{{4}})*")|'(.*?)')""", text, re.M)
        if not match:
            raise CommandError(f"{NODE_FILE} has no valid '{key}'; repair the file.", "node-file-bad")
        found[key] = json.loads(match[1], strict=False) if match[1] else match[2]
    return found


def has_leftovers():
    """Return whether the machine has the data of a node, but no node configuration file."""
    signs = (f"{NODE_FILE}.cleanup", f"{DATA_DIRECTORY}/birth.json", f"{DATA_DIRECTORY}/cluster.db")
    return not is_node() and any(os.path.exists(each) for each in signs)


def is_running(module):
    """Return whether the cluster service runs."""
    return module.program("systemctl", "is-active", UNIT)[0] == 0
