"""The directories in which a program may keep data, as far as its settings show."""

from __future__ import annotations

import posixpath
from collections.abc import Sequence

from clussvc.model.user_input.config_files import files_in
from clussvc.model.user_input.programs import ENVIRONMENT
from clussvc.plugin.sdk.server import listed
from clussvc.resources.types.application.settings import Values, in_directory
from clussvc.system.process.written_files import STATE_DIRECTORIES, ProgramFiles


def program_files(values: Values, argv: Sequence[str]) -> ProgramFiles:
    """Return the paths in the arguments and variables, the conventional state directory, and the declared files."""
    words = (word.rpartition("=")[2] for word in (*argv[1:], *listed(values, ENVIRONMENT)))
    named = [word for word in words if word.startswith("/")]
    return ProgramFiles(
        directories=[*named, f"{STATE_DIRECTORIES}/{posixpath.basename(argv[0])}"],
        declared=[in_directory(values, file.path) for _, file in files_in(values)],
    )
