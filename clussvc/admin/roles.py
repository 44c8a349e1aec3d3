"""Role-based access control (RBAC): the three roles, and how a caller's identity maps to one.

* On the Unix socket, the kernel supplies the caller's credentials. Uid 0 and the service's own uid are administrators,
  members of the group ``clussvc`` are operators, and everyone else is refused.
* Over TCP, the caller's certificate, signed by the cluster's certificate authority, names the cluster, role and user in
  a URI: ``clussvc://CLUSTER_ID/admin/ROLE/NAME``. A node certificate gives no access here: nodes communicate over their
  own connections, so a stolen node key is not also an administrator's key.
* Over HTTP, the caller has such a certificate, or an API token whose role is in the configuration.
"""

from __future__ import annotations

import grp
import os
import pwd
from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, replace
from urllib.parse import unquote

from clussvc.api.support.roles import Role as Role
from clussvc.api.support.roles import find_role as find_role
from clussvc.model.security.api_tokens import ApiToken, find_token
from clussvc.model.security.deploy_role import DEPLOY_ROLE

OPERATORS_GROUP = "clussvc"
LOG_READER = Role.OPERATOR
"""The lowest role that may read logs, and with them the output of programs wherever it is quoted."""
LINK_S = 300
"""How long a sign-in link for the web console is valid."""
SESSION_S = 8 * 3_600
"""The maximum duration of a console session."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Caller:
    """The identity of a client. ``who`` is its name in messages; a ``role`` of None permits nothing."""

    who: str
    role: Role | None
    local: bool = False
    address: str = ""
    """The client's address, if it is remote."""
    certificate: str = ""
    """The client's certificate (PEM), if it is remote."""
    key: str = ""
    """The key id by which the certificate can be revoked. Also set for a console session opened with a certificate."""
    ends_ms: int = 0
    """When that certificate or the token expires; 0 without one."""
    session: str = ""
    """The console session that the call belongs to."""
    token: str = ""
    """The hash of the API token that the call was made with."""
    over_http: bool = False
    operation: int = 0
    """The number of the operation whose step makes the request; 0 for a client."""
    deploys: frozenset[str] | None = None
    """For a deploy token and its operations, the ids of the groups; see :mod:`clussvc.admin.checks.deploy_tokens`."""

    @property
    def role_word(self) -> str:
        """The role as it is shown, and stored with an operation."""
        assert self.role is not None
        return self.role.word if self.deploys is None else DEPLOY_ROLE


def caller_by_uid(uid: int, gid: int) -> Caller:
    """Return the caller for a local process, given the credentials that the kernel supplies."""
    try:
        name = pwd.getpwuid(uid).pw_name
        groups = set(os.getgrouplist(name, gid))
    except KeyError, OSError:
        name, groups = f"uid {uid}", {gid}
    if uid in (0, os.geteuid()):
        return Caller(who=name, role=Role.ADMINISTRATOR, local=True)
    return Caller(who=name, role=Role.OPERATOR if operators_gid() in groups else None, local=True)


def on_behalf(
    caller: Caller,
    behalf: object,
    of_session: Callable[[str], Caller | None],
    tokens: Iterable[ApiToken] = (),
    token_groups: Mapping[str, Iterable[str]] | None = None,
) -> Caller:
    """Return the user on whose behalf a local administrator, such as the web console, makes a call.

    ``behalf`` is ``[name, role, address, key]``, ``[console session, address]``, or a mapping with the token or
    certificate of an HTTP client. Any other value, or any other caller, gets no role.
    """
    if not caller.local or caller.role is not Role.ADMINISTRATOR:
        return Caller(who=caller.who, role=None)
    match behalf:
        case [str(who), str(role), str(address), str(key)]:
            return Caller(who=who, role=find_role(role), address=address[:100], key=key)
        case [str(session), str(address)]:
            return replace(of_session(session) or Caller(who="", role=None), address=address[:100], session=session)
        case {"token": str(digest), "address": str(address)}:
            holder = Caller(who="", role=None, address=address[:100], token=digest, over_http=True)
            token = find_token(tokens, digest)
            if token is None:
                return holder
            holder = replace(holder, who=token.holder, ends_ms=token.expires_ms)
            if token.role == DEPLOY_ROLE and token_groups:
                return replace(holder, role=Role.READ_ONLY, deploys=frozenset(token_groups.get(token.name, ())))
            return replace(holder, role=find_role(token.role))
        case {
            "certificate": str(pem),
            "who": str(who),
            "role": str(role),
            "address": str(address),
            "key": str(key),
            "ends_ms": int(ends_ms),
        }:
            holder = Caller(who=who, role=find_role(role), address=address[:100], over_http=True)
            return replace(holder, certificate=pem, key=key, ends_ms=ends_ms)
    return Caller(who=caller.who, role=None)


def operators_gid() -> int | None:
    """Return the id of the operators' group, or None if this machine has no such group."""
    try:
        return grp.getgrnam(OPERATORS_GROUP).gr_gid
    except KeyError:
        return None


def caller_by_certificate(certificate: Mapping[str, object] | None, cluster_id: str) -> Caller:
    """Return the caller for a verified certificate, given in the format of ``ssl.SSLSocket.getpeercert``."""
    uris = subject_uris(certificate)
    for uri in uris:
        scheme, _, rest = uri.partition("://")
        parts = rest.split("/")
        if scheme != "clussvc" or len(parts) != 4 or parts[1] != "admin":
            continue
        if parts[0] != cluster_id:
            return Caller(who=f"the holder of a certificate of another cluster ({uri})", role=None)
        return Caller(who=unquote(parts[3]), role=find_role(parts[2]))
    what = f"a certificate for {uris[0]}" if uris else "a certificate without an administrator's name"
    return Caller(who=f"The holder of {what}", role=None)


def subject_uris(certificate: Mapping[str, object] | None) -> list[str]:
    """Return the URIs that a certificate was issued for."""
    names = (certificate or {}).get("subjectAltName", ())
    assert isinstance(names, tuple)
    return [str(value) for kind, value in names if kind == "URI"]
