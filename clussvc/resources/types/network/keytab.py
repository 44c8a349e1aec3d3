"""Kerberos keytab of a Network Name: checks it, and obtains tickets with it."""

from __future__ import annotations

import contextlib
import re
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.plugin.sdk.paths import on_disk
from clussvc.plugin.types.base import Finished, Resource, update_warning
from clussvc.system.guarded import GuardedPath
from clussvc.system.host.distribution import package_hint

KINIT_TIMEOUT_MS: Final = 30_000
NETBIOS_MAX: Final = 15
NO_IDENTITY: Final = "no-identity"
"""Error code for a keytab that is missing or not accepted, or a realm that is unreachable."""
PACKAGES: Final = {"klist": "krb5-user", "kinit": "krb5-user", "nsupdate": "bind9-dnsutils"}
"""The programs that secure updates need, each with its Debian package."""

CLOCK_REMEDY: Final = "Kerberos needs clocks that agree within 5 minutes; synchronize them with NTP"
_CAUSES: Final = {
    "Clock skew too great|not yet valid|Ticket expired": f"the domain controller has a different time: {CLOCK_REMEDY}",
    "Cannot contact any KDC|Cannot find KDC|Cannot resolve network address|temporarily unavailable|did not finish": (
        "no domain controller (KDC) answers: check that one is running, and that this node's DNS servers know it"
    ),
    "Preauthentication failed|Password incorrect|integrity check failed|no suitable keys": (
        "the keys are out of date: join the domain again, or export a new keytab"
    ),
    "Client .*not found in Kerberos database": "the account does not exist: join the domain again",
    "credentials have been revoked|has expired": "the account is disabled, locked or expired: enable it in the domain",
}
"""Messages of MIT Kerberos, each with its cause and remedy."""


class Keytab:
    """The file in a resource's property Keytab. A ``krb5.conf`` beside it replaces the node's."""

    def __init__(self, resource: Resource, path: str, name: str) -> None:
        """Raises ClusterError(``no-provider``) for a relative path without a disk."""
        self._resource = resource
        self._name = name
        self.path = on_disk(resource, path)

    def principals(self) -> list[str]:
        """Return the principals that have keys in the file. Raises ClusterError."""
        if reason := self.path.redirection():
            raise ClusterError(NO_IDENTITY, f"Keytab: {reason}")
        if not _is_file(self.path):
            raise ClusterError(
                NO_IDENTITY,
                f"the keytab {self.path} does not exist: join the domain first, or correct Keytab; if the file is on a "
                "disk of the group, make the name depend on that disk",
            )
        listed = self.run(["klist", "-k", f"FILE:{self.path}"])
        found = list(dict.fromkeys(re.findall(r"(?m)^ *\d+ (\S+@\S+)$", listed.output)))
        if not found:
            raise ClusterError(NO_IDENTITY, f"{self.path} is not a keytab, or has no keys: correct Keytab")
        return found

    def log_in(self, tickets: Path, limit_ms: int) -> str:
        """Write a new ticket to the cache ``tickets``, and return its principal. Raises ClusterError."""
        principal = login_principal(self.principals(), self._name)
        try:
            done = self.run(["kinit", "-k", "-t", f"FILE:{self.path}", "--", principal], tickets, limit_ms)
            if not done.status:
                return principal
            output = done.output
        except ClusterError as error:
            if error.code != "command-stuck":
                raise
            output = error.message
        raise ClusterError(NO_IDENTITY, f"{principal} cannot log in with {self.path}: {explain(output)}")

    def run(self, words: Sequence[str], tickets: Path | None = None, limit_ms: int = KINIT_TIMEOUT_MS) -> Finished:
        """Run a Kerberos program with a ticket cache that is never the node's. Raises ClusterError."""
        environment = {"KRB5CCNAME": f"FILE:{tickets}" if tickets else "MEMORY:", "LC_ALL": "C"}
        if settings := trusted_configuration(self._resource, self.path):
            environment["KRB5_CONFIG"] = str(settings)
        try:
            return self._resource.run(words, environment=environment, limit_ms=limit_ms)
        except ClusterError as error:
            if error.code == "program-not-found":
                raise ClusterError(error.code, missing_program(words[0])) from error
            raise


def trusted_configuration(resource: Resource, keytab: GuardedPath) -> GuardedPath | None:
    """Return the ``krb5.conf`` beside a keytab, unless another user can change it: it can make root load libraries."""
    path = keytab.with_name("krb5.conf")
    exists = _is_file(path)
    exposure = path.exposure() if exists else ""
    warning = exposure and f"{path} is ignored, because {exposure}: move it and the keytab to a directory of root"
    update_warning(resource, "krb5.conf", warning)
    return path if exists and not exposure else None


def _is_file(path: GuardedPath) -> bool:
    with contextlib.suppress(OSError):
        return path.is_file()
    return False


def missing_program(program: str) -> str:
    """Return the message for one of ``PACKAGES`` that is not installed."""
    return f"there is no program {program}: install {package_hint(PACKAGES[program])}"


def own_principals(principals: Sequence[str], name: str) -> list[str]:
    """Return the principals of the host ``name``, with its computer account first."""
    host, account = re.escape(name), re.escape(name[:NETBIOS_MAX])
    own = [each for each in principals if re.fullmatch(rf"(?i)\S+/{host}(\.\S+)?@\S+|({host}|{account})\$@\S+", each)]
    return sorted(own, key=lambda each: "/" in each)


def login_principal(principals: Sequence[str], name: str) -> str:
    """Choose the principal that signs updates. In Active Directory only accounts may log in, but not their services."""
    own = own_principals(principals, name)
    return min(principals, key=lambda each: ("$@" not in each, each not in own, not each.startswith("host/")))


def explain(output: str) -> str:
    """Return the cause and remedy of a Kerberos error if they are known, and the error itself."""
    output = " ".join(output.split())
    cause = next((text for pattern, text in _CAUSES.items() if re.search(pattern, output)), "")
    return f"{cause} ({output})" if cause else output


def verify_keytab(resource: Resource, path: str, name: str, *, required: bool) -> None:
    """Check that the keytab has a key for ``name``, and if ``required`` that the realm accepts it.

    Servers accept tickets without contacting the realm, so by default a failover does not wait for it.
    """
    try:
        keytab = Keytab(resource, path, name)
        own = own_principals(keytab.principals(), name)
        if not own:
            raise ClusterError(NO_IDENTITY, f"{keytab.path} has no key of {name}: add one (kadmin, ktadd host/NAME)")
        if required and (done := keytab.run(["kinit", "-kt", str(keytab.path), own[0]])).status:
            raise ClusterError(NO_IDENTITY, f"the realm does not accept the keys in {keytab.path}: {done.output}")
    except ClusterError as error:
        if required:
            raise
        resource.log_warning(f"Kerberos logins will fail: {error.message}")
