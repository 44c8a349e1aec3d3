"""``cluster api`` and ``cluster token``: the HTTP API and its credentials."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from clussvc import api
from clussvc.api.token import DEFAULT_VALID_S
from clussvc.model.security.deploy_role import DEPLOY_ROLE
from clussvc.plugin.commands import outcomes
from clussvc.plugin.commands.declaration import argument, change, option, query
from clussvc.plugin.commands.kinds import GROUP, TEXT, Amount, Choice
from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.output import render

_NAME: Final = argument("name", TEXT)


class _Lifetime(Amount):
    """A duration for which a small number without a unit probably means days."""

    def convert(self, text: str) -> int:
        seconds = super().convert(text)
        if text.strip().isdecimal() and seconds < 1_000:
            raise ValueError(f"{seconds} needs a unit; write {seconds}d for days, or {seconds}s for seconds")
        return seconds


@query("api status")
def status(session: Session) -> Screen:
    """Show whether the HTTP API is enabled, and its URL on each node."""
    state = session.call(api.http_api.status())
    if not state["enabled"]:
        return Screen(text="The HTTP API is disabled.", data=state)
    rows = ((node["node"], node["url"] or f"Not served: {node['problem']}") for node in state["nodes"])
    return Screen(text="\n".join(render.ENDPOINTS.lines(rows)), data=state)


@change("api enable")
def enable(session: Session) -> Screen:
    """Serve the HTTP API on every node, on the console's port."""
    session.change(api.http_api.enable())
    return outcomes.done("The HTTP API is enabled; 'cluster api status' shows its URLs.")


@change("api disable")
def disable(session: Session) -> Screen:
    """Stop serving the HTTP API. Tokens are kept."""
    session.change(api.http_api.disable())
    return outcomes.done("The HTTP API is disabled.")


@query("token list")
def list_tokens(session: Session) -> Screen:
    """List the API tokens, without their secrets."""
    tokens = session.call(api.token.status())
    rows = []
    for token in tokens:
        expiry = "Expired" if token["expired"] else render.utc(token["expires_ms"])
        rights = f"{token['role']} {','.join(token.get('groups', ()))}".strip()
        rows.append((token["name"], rights, expiry, token["created_by"]))
    return Screen(text="\n".join(render.TOKENS.lines(rows)), data=tokens)


@change("token create", local=True)
@_NAME
@option("--role", Choice("read-only", "operator", "administrator"), "What it allows; read-only by default.")
@option("--deploy", GROUP, "Instead of a role: read-only, and may deploy this group.", "groups", many=True)
@option("--valid-for", _Lifetime("duration", "s"), "How long it is valid; 90 days by default.", "valid_s")
def create_token(
    session: Session, name: str, role: str | None, valid_s: int | None, groups: Sequence[str] = ()
) -> Screen:
    """Create a token for the HTTP API, and print it."""
    valid_s = valid_s or DEFAULT_VALID_S
    if groups:
        request = api.token.create(name, role or DEPLOY_ROLE, valid_s, session.reason, [*groups])
    else:
        request = api.token.create(name, role or "read-only", valid_s, session.reason)
    created = session.call(request)
    session.note(f"The token is shown only once. It expires on {render.utc(created['expires_ms'])}.")
    return Screen(text=created["token"], data=created)


@change("token revoke")
@_NAME
def revoke_token(session: Session, name: str) -> Screen:
    """Revoke a token, which also ends its event streams."""
    session.change(api.token.revoke(name))
    return outcomes.done(f"Token {name} is revoked.")
