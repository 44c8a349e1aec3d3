"""Audit entries: actions of administrators that change no configuration."""

from __future__ import annotations

from clussvc.model.facts.fact import Fact, Text
from clussvc.model.service_log.lines import format_time


class RecordedLate(Fact, code="recorded-late"):
    """An audit entry could be added to the history only when the node had quorum again."""

    at_ms: int
    event: Text

    def wording(self) -> str:
        return f"At {format_time(self.at_ms)}: {self.event}"


class JoinTokenIssued(Fact, code="audit.join_token"):
    """A join token was given to an administrator."""

    node: str = ""

    def wording(self) -> str:
        return f"A join token for {self.node or 'any node'} was issued."


class UnrecordedCertificateIssued(Fact, code="audit.certificate"):
    """A certificate was issued while the cluster could not record it."""

    key: str
    name: str
    role: str

    def wording(self) -> str:
        issued = f"Certificate {self.key} was issued to {self.name} ({self.role})"
        return f"{issued}; the cluster could not record it."


class CertificateRenewed(Fact, code="audit.certificate.renewed"):
    """The certificate of an administrator was renewed."""

    key: str

    def wording(self) -> str:
        return f"Certificate {self.key} was renewed."


class AuthorityRenewed(Fact, code="audit.certificate.authority"):
    """The certificate of the cluster's CA was renewed."""

    path: str
    old_expiry: str

    def wording(self) -> str:
        return (
            f"The CA certificate was renewed. Before {self.old_expiry}, copy {self.path} to the browsers and "
            "HTTP clients that trust the old one."
        )


class SessionBegan(Fact, code="audit.sign_in"):
    """A console session has begun."""

    session: str
    role: str
    address: str
    method: str

    def wording(self) -> str:
        return f"Console session {self.session} ({self.role}) began from {self.address} with a {self.method}."


class SignedOut(Fact, code="audit.sign_out"):
    """A user has ended a console session."""

    session: str

    def wording(self) -> str:
        return f"Console session {self.session} ended."


class SessionEnded(Fact, code="audit.session_ended"):
    """An administrator has ended a console session."""

    session: str
    user: str
    node: str

    def wording(self) -> str:
        return f"Console session {self.session} of {self.user} on {self.node} was ended."


class SignInRefused(Fact, code="audit.sign_in_refused"):
    """A sign-in to the console was refused."""

    address: str
    credential: str

    def wording(self) -> str:
        return f"A console sign-in from {self.address} with {self.credential} was refused."


class ConsoleLinkIssued(Fact, code="audit.console_link"):
    """A link for signing in to the console was issued."""

    link: str
    role: str

    def wording(self) -> str:
        return f"Console link {self.link} ({self.role}) was issued."


class BackupMade(Fact, code="audit.backup"):
    """A backup with all keys and secrets was made."""

    is_encrypted: bool

    def wording(self) -> str:
        return f"An {'encrypted' if self.is_encrypted else 'unencrypted'} backup with all keys and secrets was made."


class TokenRefused(Fact, code="audit.token_refused"):
    """A request had an unknown or expired API token."""

    address: str
    expired: str = ""

    def wording(self) -> str:
        token = f"the expired token {self.expired}" if self.expired else "an unknown token"
        return f"A request from {self.address} with {token} was refused."


class ResourceJobStarted(Fact, code="audit.resource-job"):
    """An administrator has started a job of a resource."""

    name: str
    resource: str
    node: str

    def wording(self) -> str:
        return f"The job {self.name!r} of {self.resource!r} was started on {self.node}."


class CommandStarted(Fact, code="audit.resource-job.command"):
    """An administrator has run a command in the environment of a resource."""

    name: str
    resource: str
    node: str

    def wording(self) -> str:
        return f"The command {self.name!r} was started for {self.resource!r} on {self.node}."


class DatabaseJobStarted(Fact, code="audit.database-job"):
    """An administrator has started a PostgreSQL job."""

    name: str
    node: str
    group: str = ""

    def wording(self) -> str:
        return (
            f"The PostgreSQL job {self.name!r} was started on {self.node}{f' for {self.group}' if self.group else ''}."
        )


class DomainJobStarted(Fact, code="audit.domain-job"):
    """An administrator has started a job of a File Server."""

    resource: str
    job: str

    def wording(self) -> str:
        activities = {
            "join": "joining a domain",
            "leave": "leaving its domain",
            "password": "changing its machine password",
            "chown": "changing the owner of a directory",
        }
        return f"The File Server {self.resource!r} began {activities.get(self.job, 'a job')}."
