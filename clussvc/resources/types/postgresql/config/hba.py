"""The client authentication rules of a replicated server: the property Access, followed by its ``pg_hba.conf``.

A server ignores a reload of invalid rules, and a replica has other rules than a primary. So every change is checked
with ``pg_hba_file_rules`` when it is made, on replicas too, and only rules that passed are kept for use.
"""

from __future__ import annotations

import contextlib
import re
from typing import Final

from clussvc.resources.types.postgresql.server.connection import SqlSession
from clussvc.resources.types.postgresql.server.layout import ACCEPTED_RULES, ReplicaLayout
from clussvc.system.guarded import GuardedPath, UnsafePathError

INVALID_RULES: Final = """
select line_number, coalesce(error, 'the line is invalid'), to_jsonb(rule) ->> 'file_name'
from pg_hba_file_rules as rule where type is null limit 1
"""
"""Query for the first invalid rule. An error on a rule that has a type is only a warning, such as hostssl
without TLS.
"""
REJECT_ALL: Final = "".join(
    f"{kind} all,replication all {address}reject\n" for kind, address in (("local", ""), ("host", "all "))
)
_TOKEN: Final = re.compile(r'#.*|(?:"[^"\n]*"|[^\s,"#])+')
_INCLUDE: Final = re.compile(r'^([ \t]*include(?:_if_exists|_dir)?[ \t]+)("[^"\n]*"|[^\s#]+)', re.MULTILINE)


def with_absolute_paths(rules: str, directory: GuardedPath) -> tuple[str, list[GuardedPath]]:
    """Rewrite rules so that they mean the same outside ``directory``. Return them and the files that they refer to."""
    files: list[GuardedPath] = []

    def absolute(name: str) -> str:
        files.append(directory / name.replace('"', ""))
        return f'"{files[-1]}"'

    def reference(token: re.Match[str]) -> str:
        return f"@{absolute(token[0][1:])}" if token[0].startswith("@") and token[0] != "@" else token[0]

    return _INCLUDE.sub(lambda line: line[1] + absolute(line[2]), _TOKEN.sub(reference, rules)), files


def _modified_ns(path: GuardedPath) -> int:
    with contextlib.suppress(OSError):
        return path.stat().st_mtime_ns
    return 0


class HbaRules:
    """Checks the rules of one running server whenever they change."""

    def __init__(self, layout: ReplicaLayout) -> None:
        self._layout = layout
        self._checked: tuple[object, ...] = ()
        self.problem = ""
        """Why the present rules are not in use; empty if they are."""
        self.property_problem = ""
        """The same, if it lies in the property Access and not in a file of this node."""

    def update(self, talk: SqlSession, *, is_primary: bool) -> None:
        """Check changed rules, and make the server use the last ones that were valid."""
        layout = self._layout
        try:
            clients = (layout.directory / "clients").read_text()
            own = (layout.data / "pg_hba.conf").read_text(errors="replace")
        except UnsafePathError as error:
            self._checked = ()
            self.problem = f"{error}. The last valid rules stay in effect until then"
            if layout.write_access(is_primary=is_primary):
                talk.query("select pg_reload_conf()")
            return
        shared, shared_files = with_absolute_paths(clients, layout.directory)
        local, files = with_absolute_paths(own, layout.data)
        state = (shared, local, *map(_modified_ns, shared_files + files))
        changed = state != self._checked
        if changed and self._accept(talk, shared, local, is_primary=is_primary):
            self._checked = state
        if layout.write_access(is_primary=is_primary) or changed:
            talk.query("select pg_reload_conf()")

    def _accept(self, session: SqlSession, shared: str, local: str, *, is_primary: bool) -> bool:
        """Store the rules to be used. Return False if the check was disturbed and must be repeated."""
        layout, rules = self._layout, shared + local
        verdict = self._first_error(session, rules, is_primary=is_primary)
        if verdict is None:
            return False
        line, error = verdict
        problem, count = "", shared.count("\n")
        if error:
            where = (
                f"line {line - count} of {layout.data / 'pg_hba.conf'}" if line > count else f"rule {line} of Access"
            )
            accepted = layout.accepted_rules
            if accepted and self._first_error(session, accepted, is_primary=is_primary) in (None, (0, "")):
                rules, effect = accepted, "The last valid rules stay in effect"
            else:
                # The first matching rule decides, so a prefix admits no client that the whole file would reject.
                rules = "".join(rules.splitlines(keepends=True)[: max(line - 1, 0)])
                effect = "Only the rules before it are in effect"
            problem = f"{where if line else 'an included file'} is invalid: {error}. {effect} until it is corrected"
        if rules != layout.accepted_rules:
            layout.write(ACCEPTED_RULES, rules, durable=True)
        self.problem = problem
        self.property_problem = problem if 0 < line <= count else ""
        return True

    def _first_error(self, session: SqlSession, rules: str, *, is_primary: bool) -> tuple[int, str] | None:
        """Return the number of the first invalid line and the reason, or ``(0, "")`` if all are valid.

        Returns None if the PostgreSQL Primary resource rewrote the file during the check.
        """
        layout = self._layout
        head = layout.own_rules + ("" if layout.admits_clients(is_primary=is_primary) else REJECT_ALL)
        layout.write("access.conf", head + rules)
        errors = session.query(INVALID_RULES)
        if (layout.directory / "access.conf").read_text() != head + rules:
            return None
        for line, error, file in errors:
            if file not in ("", str(layout.directory / "access.conf")):
                return 0, f"{error} (line {line} of {file})"
            return int(line) - head.count("\n"), error
        return 0, ""
