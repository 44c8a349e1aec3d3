"""The methods of the object Upkeep for console sessions: signing in and out, listing, and ending them."""

from __future__ import annotations

import pwd
from dataclasses import replace
from typing import Final

from clussvc.admin.console_sessions import LINK
from clussvc.admin.dto import Plain
from clussvc.admin.roles import Caller, Role, find_role
from clussvc.admin.servant import WHO_LENGTH_MAX, Refused, Servant, query
from clussvc.model.records import Author
from clussvc.model.reports import Report, bad_argument

_USED_LINK: Final = Report(code="access-denied", status=5, message="This link was used, or is too old.")


class ConsoleAccess(Servant):
    """The base of UpkeepServant."""

    @query(Role.ADMINISTRATOR)
    def sign_in(
        self, address: str, link: str = "", who: str = "", role: str = "", key: str = "", ends_ms: int = 0
    ) -> Plain:
        """For the console process: begin a ``session`` for a link, a certificate, or a password that it has checked."""
        self._require_console()
        sessions = self.access.console_sessions()
        method = "link" if link else "certificate" if key else "password"
        if link:
            found = sessions.find(link)
            if found is None or found.method != LINK or sessions.end(link) is None:
                self._refused_sign_in("a link that is no longer valid", address)
                raise Refused(_USED_LINK)
            caller = replace(found.caller, address=address)
        else:
            caller = Caller(who=who, role=find_role(role), address=address, key=key, ends_ms=ends_ms)
        try:
            Servant(self.access, caller, self.kinds).require(Role.READ_ONLY)
        except Refused:
            self._refused_sign_in(f"the revoked or expired certificate of {caller.who[:WHO_LENGTH_MAX]}", address)
            raise
        session = sessions.begin(caller, method).listed()
        message = f"Console session {session['id']} ({session['role']}) began from {address} with a {method}."
        self.access.audit("sign_in", message, Author(who=caller.who[:WHO_LENGTH_MAX], place=address))
        return {"session": session["id"], "who": caller.who, "role": session["role"]}

    @query(Role.ADMINISTRATOR)
    def sign_in_refused(self, address: str, account: str | None = None) -> None:
        """For the console process: record a refused password, or without an account a refused link."""
        self._require_console()
        try:
            what = "an unknown link" if account is None else f"a password for {pwd.getpwnam(account).pw_name}"
        except (KeyError, ValueError):
            what = "a password for an unknown account"  # People type their password into the wrong field.
        self._refused_sign_in(what, address)

    @query()
    def sign_out(self) -> None:
        """End the console session in which this is called."""
        if self.access.console_sessions().end(self.caller.session):
            self.access.audit("sign_out", f"Console session {self.caller.session} ended.", self.author)

    @query(Role.ADMINISTRATOR)
    def sessions(self) -> Plain:
        """The console ``sessions`` and unused links on all nodes, and the nodes that are ``unreachable``."""
        return self._of_all_nodes({})

    @query(Role.ADMINISTRATOR)
    def end_sessions(self, which: str, why: str = "") -> Plain:
        """End the console session with this id, or all sessions and links of this name; the answer lists them."""
        self.reason = self.reason_given(why)
        if not which:
            raise Refused(bad_argument("Name a session or a person; 'cluster /sessions' lists them."))
        found = self._of_all_nodes({"end": which})
        for each in found["sessions"]:
            message = f"Console session {each['id']} of {each['who']} on {each['node']} was ended."
            self.access.audit("session_ended", message, self.author)
        return found

    def _of_all_nodes(self, question: Plain) -> Plain:
        answers = self.access.inquire({"topic": "sessions", **question})
        return {
            "sessions": [{**each, "node": node} for node, said in answers.items() for each in said.get("sessions", ())],
            "unreachable": [node for node, said in answers.items() if "silent" in said],
        }

    def _require_console(self) -> None:
        if not self.caller.local:
            raise Refused(
                Report(code="access-denied", status=5, message="Only the console of this node may call this.")
            )

    def _refused_sign_in(self, what: str, address: str) -> None:
        message = f"A console sign-in from {address} with {what} was refused."
        self.access.audit("sign_in_refused", message, Author(place=address), warning=True)
