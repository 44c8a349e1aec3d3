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

from clussvc.model.errors import ClusterError
from clussvc.system.guarded import GuardedPath

ENV: Final = "/usr/bin/env"
_LOADER_VARIABLE: Final = re.compile(
    r"(LD_|GLIBC_|MALLOC_|NSS_|_?SSS_|_?SYSTEMD_|OPENSSL_|GNUTLS_|KRB5|GSS_|SASL_|LDAP|RES_|RESOLV_)\w*"
    r"|GCONV_PATH|LOCPATH|NLSPATH|HOSTALIASES|LOCALDOMAIN|SSLKEYLOGFILE|TZDIR",
    re.ASCII,
)
"""What the loader, the C library and the modules that look up a user's groups obey."""
_LOCALE_VARIABLE: Final = re.compile(r"LANG|LANGUAGE|LC_\w+", re.ASCII)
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
        has_loader_variables = bool(self._unsafe_for_root())
        is_directory_exposed = bool(GuardedPath(self.directory).exposure(contents=False))
        is_program_exposed = "/" in self.argv[0] and bool(GuardedPath(self.directory, self.argv[0]).exposure())
        if not (has_loader_variables or is_directory_exposed or is_program_exposed):
            return self
        self._require_program()
        return self.through_env(enters_directory=is_directory_exposed)

    def through_env(self, *, enters_directory: bool) -> Launch:
        """Return an equivalent in which env sets the loader's variables and finds the program.

        Raises ClusterError(``program-not-found``).
        """
        options = []
        directory = self.directory
        if enters_directory:
            options.append(f"--chdir={directory}")
            directory = "/"
        environment = dict(self.environment)
        names = self._unsafe_for_root()
        for name in names:
            environment[_HIDDEN + name] = environment.pop(name)
        if names:
            removals = [f"--unset={_HIDDEN}{name}" for name in names]
            assignments = [f"{name}=${{{_HIDDEN}{name}}}" for name in names]
            # The env of uutils 0.8 (Ubuntu 26.04) reads only this form of --split-string correctly.
            options.append(f"-S{' '.join(removals + assignments)}")
        return Launch(argv=[ENV, *options, *_as_operand(self.argv)], directory=directory, environment=environment)

    def _unsafe_for_root(self) -> list[str]:
        """Return the variables that could make root's wrappers load or write a file of the user's choice."""
        return [
            name
            for name, value in self.environment.items()
            if _LOADER_VARIABLE.fullmatch(name) or (_LOCALE_VARIABLE.fullmatch(name) and "/" in value)
        ]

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
    return through_setpriv(argv)


def through_setpriv(argv: Sequence[str], options: Sequence[str] = ()) -> Sequence[str]:
    """Prefix a command with the system's setpriv, whatever its PATH is. Raises ClusterError(``program-not-found``)."""
    setpriv = shutil.which("setpriv")
    if setpriv is None:
        raise ClusterError("program-not-found", f"running {argv[0]} needs the program setpriv (package util-linux)")
    return [setpriv, *options, "--", *argv]
