"""Handlers that create and revoke API tokens."""

from __future__ import annotations

from dataclasses import replace
from typing import Final

from clussvc.model.config import Config
from clussvc.model.facts.changes.cluster import ApiTokenCreated, ApiTokenRevoked
from clussvc.model.reports import Report, credential_limit_reached, object_exists
from clussvc.model.security.api_tokens import ApiToken
from clussvc.model.win32 import Win32
from clussvc.state.result import Accepted, Result, event_records
from clussvc.state.updates import CreateApiToken, RevokeApiToken

API_TOKENS_MAX: Final = 500


def create_api_token(config: Config, update: CreateApiToken, at_ms: int) -> Result:
    """Record a token under a name that is not in use. In a full table, it replaces the one that expired first."""
    token = update.token
    if any(known.name.casefold() == token.name.casefold() for known in config.api_tokens):
        return object_exists("token", token.name)
    replaced = ""
    if len(config.api_tokens) >= API_TOKENS_MAX:
        oldest = min(config.api_tokens, key=lambda known: known.expires_ms)
        # The new expiry comes from the clocks of several nodes, and so limits a proposer's clock that is far ahead.
        if oldest.expires_ms >= min(at_ms, token.expires_ms):
            return credential_limit_reached("API tokens", API_TOKENS_MAX)
        config = _without(config, oldest)
        replaced = oldest.name
    if update.groups:
        config = replace(config, token_groups={**config.token_groups, token.name: update.groups})
    groups = tuple(config.groups[key].name for key in update.groups if key in config.groups)
    config = replace(config, api_tokens=(*config.api_tokens, token))
    return _accepted(config, ApiTokenCreated(name=token.name, role=token.role, groups=groups, replaced=replaced))


def revoke_api_token(config: Config, update: RevokeApiToken) -> Result:
    """Delete the record of a token."""
    revoked = next((token for token in config.api_tokens if token.name.casefold() == update.name.casefold()), None)
    if revoked is None:
        return Report.of(
            "token-not-found",
            Win32.NOT_FOUND,
            "There is no API token {token!r}; check the list of tokens.",
            token=update.name,
        )
    return _accepted(_without(config, revoked), ApiTokenRevoked(name=revoked.name))


def _without(config: Config, removed: ApiToken) -> Config:
    kept = tuple(token for token in config.api_tokens if token is not removed)
    groups = {name: keys for name, keys in config.token_groups.items() if name != removed.name}
    return replace(config, api_tokens=kept, token_groups=groups)


def _accepted(config: Config, message: str) -> Accepted:
    events = event_records("cluster.api-token", message, kind="cluster", subject=config.name)
    return Accepted(config=config, records=events)
