"""The client authentication rules of a replicated server: the property Access, followed by its ``pg_hba.conf``.

A server ignores a reload of invalid rules, and a replica has other rules than a primary. So every change is checked
with ``pg_hba_file_rules`` when it is made, on replicas too, and only rules that passed are kept for use.
"""

from __future__ import annotations

import re
from pathlib import Path
from typing import Final

from clussvc.resources.types.postgresql_home import ACCEPTED_RULES, Home
from clussvc.resources.types.postgresql_talk import Talk

INVALID_RULES: Final = """
select line_number, coalesce(error, 'the line is invalid'), to_jsonb(rule) ->> 'file_name'
from pg_hba_file_rules as rule where type is null limit 1
"""
"""A rule that has a type and an error is only a warning, such as hostssl on a server without TLS."""
REJECT_ALL: Final = "".join(
    f"{kind} all,replication all {address}reject\n" for kind, address in (("local", ""), ("host", "all "))
)
_TOKEN: Final = re.compile(r'#.*|(?:"[^"\n]*"|[^\s,"#])+')
_INCLUDE: Final = re.compile(r'^([ \t]*include(?:_if_exists|_dir)?[ \t]+)("[^"\n]*"|[^\s#]+)', re.MULTILINE)


def with_absolute_paths(rules: str, directory: Path) -> tuple[str, list[Path]]:
    """Rules that mean the same in a file outside ``directory``, and the files that they refer to."""
    files: list[Path] = []

    def absolute(name: str) -> str:
        files.append(directory / name.replace('"', ""))
        return f'"{files[-1]}"'

    def reference(token: re.Match[str]) -> str:
        return f"@{absolute(token[0][1:])}" if token[0].startswith("@") and token[0] != "@" else token[0]

    return _INCLUDE.sub(lambda line: line[1] + absolute(line[2]), _TOKEN.sub(reference, rules)), files


class Access:
    """Checks the rules of one running server whenever they change."""

    def __init__(self, home: Home) -> None:
        self._home = home
        self._checked: tuple[object, ...] = ()
        self.problem = ""
        """Why the present rules are not in use; empty if they are."""

    @property
    def property_problem(self) -> str:
        """The problem if it lies in the property Access, and not in a file of this node."""
        return self.problem if self.problem.startswith("rule ") else ""

    def update(self, talk: Talk, *, leads: bool) -> None:
        """Check changed rules, and make the server use the last ones that were valid."""
        home = self._home
        shared, shared_files = with_absolute_paths((home.folder / "clients").read_text(), home.folder)
        local, files = with_absolute_paths((home.data / "pg_hba.conf").read_text(errors="replace"), home.data)
        state = (shared, local, *(path.exists() and path.stat().st_mtime_ns for path in shared_files + files))
        changed = state != self._checked
        if changed and self._accept(talk, shared, local, leads=leads):
            self._checked = state
        if home.write_access(leads=leads) or changed:
            talk.ask("select pg_reload_conf()")

    def _accept(self, talk: Talk, shared: str, local: str, *, leads: bool) -> bool:
        """Store the rules to be used. Returns False if the check was disturbed and must be repeated."""
        home, rules = self._home, shared + local
        verdict = self._first_error(talk, rules, leads=leads)
        if verdict is None:
            return False
        line, error = verdict
        problem = ""
        if error:
            count = shared.count("\n")
            where = f"line {line - count} of {home.data / 'pg_hba.conf'}" if line > count else f"rule {line} of Access"
            kept = home.accepted_rules
            if kept and self._first_error(talk, kept, leads=leads) in (None, (0, "")):
                rules, effect = kept, "The last valid rules stay in effect"
            else:
                # The first matching rule decides, so a prefix admits nobody whom the whole file would reject.
                rules = "".join(rules.splitlines(keepends=True)[: max(line - 1, 0)])
                effect = "Only the rules before it are in effect"
            problem = f"{where if line else 'an included file'} is invalid: {error}. {effect} until it is corrected"
        if rules != home.accepted_rules:
            home.write(ACCEPTED_RULES, rules, durable=True)
        self.problem = problem
        return True

    def _first_error(self, talk: Talk, rules: str, *, leads: bool) -> tuple[int, str] | None:
        """The first invalid line and the reason, or ``(0, "")``. None if the primary's resource replaced the file."""
        home = self._home
        head = home.own_rules + ("" if home.admits_clients(leads=leads) else REJECT_ALL)
        home.write("access.conf", head + rules)
        errors = talk.ask(INVALID_RULES)
        if (home.folder / "access.conf").read_text() != head + rules:
            return None
        for line, error, file in errors:
            if file not in ("", str(home.folder / "access.conf")):
                return 0, f"{error} (line {line} of {file})"
            return int(line) - head.count("\n"), error
        return 0, ""
