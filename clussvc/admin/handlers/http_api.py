"""The API objects HttpApi and Token: the switch of the HTTP API, and its credentials."""

from __future__ import annotations

import re
import secrets
from dataclasses import replace
from typing import TYPE_CHECKING, Final

from clussvc import api
from clussvc.admin.handlers.base import WHO_LENGTH_MAX, BadArgument, Handler, Refused, raise_if_refused
from clussvc.admin.handlers.dispatch import answers, makes
from clussvc.admin.handlers.support.authorization import CLOCKS_AGE_MS
from clussvc.admin.handlers.support.properties import private_changes_of
from clussvc.admin.roles import Role, find_role
from clussvc.api.support.arguments import assigned
from clussvc.api.token import DEFAULT_VALID_S
from clussvc.model.ids import GroupId
from clussvc.model.messages import Listed, Message
from clussvc.model.security.api_tokens import PREFIX, SECRET_BYTES, ApiToken, hash_of
from clussvc.model.security.certificate_expiry import issue_time_ms
from clussvc.model.security.deploy_role import DEPLOY_ROLE
from clussvc.state.instances import check_no_instance
from clussvc.state.updates import CreateApiToken, RevokeApiToken, SetClusterProperties, Update
from clussvc.system.syscalls import wall_ms

if TYPE_CHECKING:
    from clussvc.api.results.access import HttpApiStatus, HttpEndpoint, Identity, NewToken, TokenStatus

SETTING: Final = "HttpApi"
VALID_DAYS_MAX: Final = 3_650


class HttpApiHandler(Handler):
    """The HTTP API."""

    @answers(api.http_api.status)
    def status(self) -> HttpApiStatus:
        if self.config.setting(SETTING) != "1":
            return {"enabled": False, "nodes": []}
        nodes: list[HttpEndpoint] = [
            {"node": node, "url": reply.get("url", ""), "problem": reply.get("silent") or reply.get("problem", "")}
            for node, reply in self.access.inquire({"topic": "http-api"}).items()
        ]
        return {"enabled": True, "nodes": nodes}

    @answers(api.http_api.whoami)
    def whoami(self) -> Identity:
        return {"who": self.caller.who, "role": self.caller.role_word, "expires_ms": self.caller.ends_ms}

    @makes(api.http_api.enable)
    def enable(self) -> Update:
        return SetClusterProperties(private=private_changes_of(self.config, [assigned(SETTING, 1)], []))

    @makes(api.http_api.disable)
    def disable(self) -> Update:
        return SetClusterProperties(private=private_changes_of(self.config, [], [SETTING]))


class TokenHandler(Handler):
    """API tokens."""

    @answers(api.token.status)
    def status(self) -> list[TokenStatus]:
        config = self.config
        rows = []
        for token in config.api_tokens:
            row: TokenStatus = {
                "name": token.name,
                "role": token.role,
                "expires_ms": token.expires_ms,
                "expired": token.expires_ms < wall_ms(),
                "created_by": token.created_by,
            }
            if token.name in config.token_groups:
                keys = config.token_groups[token.name]
                row["groups"] = [config.groups[key].name for key in keys if key in config.groups]
            rows.append(row)
        return rows

    @answers(api.token.create)
    def create(
        self, name: str, role: str, valid_s: int = DEFAULT_VALID_S, why: str = "", groups: list[str] | None = None
    ) -> NewToken:
        self.reason = self.checked_reason(why)
        self._check(name)
        role = role.casefold()
        if find_role(role) is None and role != DEPLOY_ROLE:
            roles = Listed([*(known.word for known in Role), DEPLOY_ROLE])
            raise BadArgument(Message("The role of a token is one of: {known}.", known=roles))
        if (role == DEPLOY_ROLE) != bool(groups):
            raise BadArgument("A token with groups to deploy has the role deploy. Give either groups or another role.")
        keys = tuple(dict.fromkeys(map(self._deployable, groups or ())))
        if not 1 <= valid_s <= VALID_DAYS_MAX * 86_400:
            message = Message("A token can be valid for 1 second to {limit} days.", limit=VALID_DAYS_MAX)
            raise BadArgument(message)
        self.require_quorum_if_remote("An API token")
        secret = PREFIX + secrets.token_hex(SECRET_BYTES)
        token = ApiToken(
            name=name,
            role=role,
            secret_sha256=hash_of(secret),
            expires_ms=issue_time_ms(self.access.clocks_ms(CLOCKS_AGE_MS)) + valid_s * 1_000,
            created_by=self.caller.who[:WHO_LENGTH_MAX],
        )
        raise_if_refused(self.execute(CreateApiToken(token=token, groups=keys), None))
        return {"name": name, "role": token.role, "expires_ms": token.expires_ms, "token": secret}

    @makes(api.token.revoke)
    def revoke(self, name: str) -> Update:
        self._check(name)
        return RevokeApiToken(name=name)

    def _deployable(self, name: str) -> GroupId:
        try:
            group = self.group(name)
        except Refused as refused:
            template = "There is no group {group!r}. Deploy it once as an administrator, which decides its user."
            raise Refused(replace(refused.report, message=Message(template, group=name))) from None
        raise_if_refused(check_no_instance(self.config, group))
        return group.id

    def _check(self, name: str) -> None:
        # The message does not quote the name, which may be a secret that was given by mistake.
        if not re.fullmatch(r"\w[\w.@-]{0,63}", name, re.ASCII):
            raise BadArgument("The name of a token has 1 to 64 letters, digits or the signs _ . @ -.")
