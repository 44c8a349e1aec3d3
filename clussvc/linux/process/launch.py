"""The last steps before a user's program is executed, which must not be taken as root.

Root would enter a directory that the user cannot reach, and its wrappers would load the user's libraries. setpriv(1)
still has root's capabilities when it executes the next program, so it would follow the user's link to any file. env(1)
takes these steps afterwards. It gets the values from its environment, because a command line is public.
"""

from __future__ import annotations

import errno
import os
import re
import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from clussvc.linux.guarded import GuardedPath
from clussvc.model.errors import ClusterError

ENV: Final = "/usr/bin/env"
_LOADER_VARIABLE: Final = re.compile(r"LD_\w+|GCONV_PATH|LOCPATH|NLSPATH", re.ASCII)
_HIDDEN: Final = "CLUSSVC_LATER_"


@dataclass(frozen=True, slots=True, kw_only=True)
class Launch:
    """A command, with the working directory and the environment in which it is started."""

    argv: Sequence[str]
    directory: str
    environment: Mapping[str, str]

    def for_another_user(self) -> Launch:
        """Return an equivalent that root can prepare, and that is executed after the change of user.

        Raises ClusterError(``program-not-found``), and FileNotFoundError as a failed start would.
        """
        options = []
        directory = self.directory
        if GuardedPath(directory).exposure(contents=False):
            options.append(f"--chdir={directory}")
            directory = "/"
        environment = dict(self.environment)
        names = [name for name in environment if _LOADER_VARIABLE.fullmatch(name)]
        for name in names:
            environment[_HIDDEN + name] = environment.pop(name)
        if names:
            removals = [f"--unset={_HIDDEN}{name}" for name in names]
            assignments = [f"{name}=${{{_HIDDEN}{name}}}" for name in names]
            options.append(f"--split-string={' '.join(removals + assignments)}")
        program = GuardedPath(self.directory, self.argv[0])
        if not options and not ("/" in self.argv[0] and program.exposure()):
            return self
        self._require_program()
        return Launch(argv=[ENV, *options, *_as_operand(self.argv)], directory=directory, environment=environment)

    def _require_program(self) -> None:
        """Raise FileNotFoundError, because env would report that only by its exit status."""
        program = self.argv[0]
        if "/" in program:
            exists = os.path.exists(os.path.join(self.directory, program))
        else:
            exists = shutil.which(program, path=self.environment.get("PATH")) is not None
        if not exists:
            raise FileNotFoundError(errno.ENOENT, os.strerror(errno.ENOENT), program)


def _as_operand(argv: Sequence[str]) -> Sequence[str]:
    """Keep env from taking a program for an assignment or an option. Without options, setpriv only executes it."""
    if "=" not in argv[0] and not argv[0].startswith("-"):
        return argv
    setpriv = shutil.which("setpriv")
    if setpriv is None:
        raise ClusterError("program-not-found", f"running {argv[0]} needs the program setpriv (package util-linux)")
    return [setpriv, "--", *argv]
