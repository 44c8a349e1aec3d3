"""The console session methods of the API object Upkeep: sign in, sign out, list and end sessions."""

from __future__ import annotations

import pwd
from dataclasses import replace
from typing import TYPE_CHECKING, Final, cast

from clussvc import api
from clussvc.admin.console_sessions import LINK
from clussvc.admin.handlers.base import WHO_LENGTH_MAX, BadArgument, Handler, Refused
from clussvc.admin.handlers.dispatch import answers
from clussvc.admin.roles import Caller, Role, find_role
from clussvc.api.requests import Plain
from clussvc.model.facts.changes.audit_entries import SessionBegan, SessionEnded, SignedOut, SignInRefused
from clussvc.model.messages import Suggestion
from clussvc.model.records import Author
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32

if TYPE_CHECKING:
    from clussvc.api.results.upkeep import SessionRow, Sessions, SignedIn

_USED_LINK: Final = Report(
    code="access-denied", status=Win32.ACCESS_DENIED, message="This link has expired or was already used."
)


class ConsoleAccess(Handler):
    """Base class of the Upkeep handler, with the methods for console sessions."""

    @answers(api.upkeep.sign_in)
    def sign_in(
        self, address: str, link: str = "", who: str = "", role: str = "", key: str = "", ends_ms: int = 0
    ) -> SignedIn:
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
            Handler(self.access, caller, self.kinds).require(Role.READ_ONLY)
        except Refused:
            self._refused_sign_in(f"the revoked or expired certificate of {caller.who[:WHO_LENGTH_MAX]}", address)
            raise
        session = sessions.begin(caller, method).as_row()
        message = SessionBegan(session=session["id"], role=session["role"], address=address, method=method)
        self.access.audit("sign_in", message, Author(who=caller.who[:WHO_LENGTH_MAX], place=address))
        return {"session": session["id"], "who": caller.who, "role": session["role"]}

    @answers(api.upkeep.sign_in_refused)
    def sign_in_refused(self, address: str, account: str | None = None) -> None:
        self._require_console()
        try:
            what = "an unknown link" if account is None else f"a password for {pwd.getpwnam(account).pw_name}"
        except KeyError, ValueError:
            # Do not log the name: it may be a password typed into the wrong field.
            what = "a password for an unknown account"
        self._refused_sign_in(what, address)

    @answers(api.upkeep.sign_out)
    def sign_out(self) -> None:
        if self.access.console_sessions().end(self.caller.session):
            self.access.audit("sign_out", SignedOut(session=self.caller.session), self.author)

    @answers(api.upkeep.sessions)
    def sessions(self) -> Sessions:
        return self._query_all_nodes({})

    @answers(api.upkeep.end_sessions)
    def end_sessions(self, which: str, why: str = "") -> Sessions:
        self.reason = self.checked_reason(why)
        if not which:
            raise BadArgument(
                "Give a session id or a user name; '{command}' lists them.", command=Suggestion("session list")
            )
        found = self._query_all_nodes({"end": which})
        for each in found["sessions"]:
            message = SessionEnded(session=each["id"], user=each["who"], node=each["node"])
            self.access.audit("session_ended", message, self.author)
        return found

    def _query_all_nodes(self, request: Plain) -> Sessions:
        answers = self.access.inquire({"topic": "sessions", **request})
        return {
            "sessions": [
                cast("SessionRow", {**each, "node": node})
                for node, reply in answers.items()
                for each in reply.get("sessions", ())
            ],
            "unreachable": [node for node, reply in answers.items() if "silent" in reply],
        }

    def _require_console(self) -> None:
        if not self.caller.local:
            raise Refused(
                Report(
                    code="access-denied",
                    status=Win32.ACCESS_DENIED,
                    message="Only the console of this node may call this.",
                )
            )

    def _refused_sign_in(self, what: str, address: str) -> None:
        message = SignInRefused(address=address, credential=what)
        self.access.audit("sign_in_refused", message, Author(place=address), warning=True)
