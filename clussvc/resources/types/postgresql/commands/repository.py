"""The options that name a pgBackRest repository."""

from __future__ import annotations

from clussvc.plugin.commands import secret_values
from clussvc.plugin.commands.declaration import option, together
from clussvc.plugin.commands.kinds import SETTING, TEXT, Word

repository_options = together(
    option("--repository", Word("path"), "A directory that all nodes share, or the path in an object store."),
    option("--stanza", TEXT, "The name of the database in the repository; by default that of the group."),
    option("--option", SETTING, "A pgBackRest option; NAME= removes it. Can be repeated.", "options", many=True),
    secret_values.SECRET_FILE,
)
