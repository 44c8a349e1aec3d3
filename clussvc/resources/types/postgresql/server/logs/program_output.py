"""Errors for output of PostgreSQL's programs that cannot be parsed. Even a successful program may print nothing."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator

from clussvc.model.errors import ClusterError
from clussvc.plugin import masking


@contextlib.contextmanager
def parsing(program: str, output: str) -> Iterator[None]:
    """Turn a failure to parse ``output`` into ClusterError(``bad-output``)."""
    try:
        yield
    except (ValueError, LookupError) as error:
        raise _bad_output(program, output, "unexpected output") from error


class ControlFields(dict[str, str]):
    """The fields in the output of pg_controldata. A missing one raises ClusterError(``bad-output``)."""

    def __init__(self, output: str) -> None:
        super().__init__()
        self._output = output
        for line in output.splitlines():
            name, _, value = line.partition(":")
            if value.strip():
                self[name] = value.strip()

    def __missing__(self, name: str) -> str:
        raise _bad_output("pg_controldata", self._output, f'no "{name}"')


def _bad_output(program: str, output: str, problem: str) -> ClusterError:
    if not output.strip():
        remedy = "Check for a full file system, and for denials by SELinux or AppArmor in the audit log"
        return ClusterError("bad-output", f"{program} printed nothing. {remedy}")
    excerpt = masking.head(output.strip(), 200)
    return ClusterError("bad-output", f"{program} printed {problem} ({excerpt}). Check its installation and version")
