"""The options that name a pgBackRest repository."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from cluster_cli.commands import properties
from cluster_cli.commands.declaration import option, together
from cluster_cli.commands.kinds import SETTING, TEXT, Word
from cluster_cli.commands.secret_values import read_files

repository_options = together(
    option("--repository", Word("path"), "A directory that all nodes share, or the path in an object store."),
    option("--stanza", TEXT, "The name of the database in the repository; by default that of the group."),
    option("--option", SETTING, "A pgBackRest option; NAME= removes it. Can be repeated.", "options", many=True),
    properties.SECRET_FILE,
)


def as_arguments(given: Mapping[str, Any]) -> dict[str, Any]:
    """Return a command's options with those of the repository as requests take them. This reads the secret files."""
    arguments = dict(given)
    secrets = read_files(arguments.pop("secret_files"))
    arguments["options"] = [f"{setting.name}={setting.text}" for setting in given["options"]]
    return arguments | {"secrets": [f"{secret.name}={secret.text}" for secret in secrets]}
