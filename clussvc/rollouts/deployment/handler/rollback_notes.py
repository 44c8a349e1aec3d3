"""Notes on a rollback: the secrets that it restores or keeps, and the groups that it leaves on the newer release."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from clussvc.admin.document.layout import PARAMETERS
from clussvc.model.config import Config
from clussvc.model.objects.groups import Group
from clussvc.model.objects.resources import Resource
from clussvc.model.resources.deployments import in_effect
from clussvc.model.security.secrets import embedded_secrets
from clussvc.model.suggestions import command
from clussvc.model.user_input.config_files import FILES, SECRET_FILES, files_in
from clussvc.model.user_input.file_digests import with_files
from clussvc.model.user_input.programs import ENVIRONMENT, SECRET_ENVIRONMENT
from clussvc.rollouts.deployment.handler import revisions
from clussvc.state.secret_values import wholly_secret


def restored_secrets_notes(before: Config, after: Config, group: Group, *, itemize: bool) -> Iterator[str]:
    """Name the secrets and certificates that change. Only ``itemize`` reveals the names inside a secret property."""
    for restored in after.resources_of(group.id):
        present = before.resources.get(restored.id)
        current = _secrets_of(before, present, itemize) if present else {}
        names = [name for name, value in _secrets_of(after, restored, itemize).items() if current.get(name) != value]
        if names:
            yield f"These secrets and certificates of '{restored.name}' return to older values: {', '.join(names)}."


def kept_secrets_notes(after: Config, group: Group, content: revisions.Content, *, itemize: bool) -> Iterator[str]:
    """Name the secrets and certificates in the ``content`` of the restored revision that do not return."""
    for resource in after.resources_of(group.id):
        stored = content[resource.id].entry.get(PARAMETERS, {}) if resource.id in content else {}
        values = with_files(stored, group.revision_files)
        private = {name: tuple(value) if isinstance(value, list) else value for name, value in values.items()}
        older = _secrets_of(after, replace(resource, private=private), itemize)
        newer = _secrets_of(after, resource, itemize)
        names = [name for name, value in newer.items() if older.get(name, value) != value]
        if names:
            yield (
                f"'{resource.name}' keeps these newer secrets and certificates: {', '.join(names)}. "
                "To roll them back too, add --restore-secrets."
            )
        removed = [name for name in older if name not in newer]
        if removed:
            yield (
                f"'{resource.name}' stays without these secrets, which were removed since: {', '.join(removed)}. "
                "To bring them back, add --restore-secrets."
            )


def _secrets_of(config: Config, resource: Resource, itemize: bool) -> dict[str, object]:
    secrets: dict[str, object] = {}
    secret_names = wholly_secret(config, resource)
    for name, value in resource.private.items():
        may_itemize = itemize or name not in secret_names
        if may_itemize and name in (FILES, SECRET_FILES):
            for _, file in files_in({name: value}):
                if name in secret_names or "-----BEGIN " in file.content:
                    secrets[file.path] = file.content
        elif may_itemize and name == SECRET_ENVIRONMENT and isinstance(value, tuple):
            secrets |= {item.partition("=")[0]: item for item in value}
        elif itemize and name == ENVIRONMENT and name in secret_names and isinstance(value, tuple):
            secrets |= {f"{name}.{item.partition('=')[0]}": item for item in value}
        elif name in secret_names:
            secrets[name] = value
        elif embedded_secrets(value):
            secrets[name] = embedded_secrets(value)
    return secrets


def other_groups_notes(config: Config, group: Group, restores: int) -> Iterator[str]:
    """Name the groups that were deployed together with a revision after ``restores``, and how to roll each back."""
    undone = {revision.operation for revision in group.revisions if revision.number > restores and revision.operation}
    for other in config.groups.values():
        shared = [revision for revision in other.revisions if revision.took_effect and revision.operation in undone]
        if other.id == group.id or not shared:
            continue
        earlier = in_effect([revision for revision in other.revisions if revision.number < shared[0].number])
        stays = f"Group '{other.name}' was deployed together with '{group.name}', and is not rolled back."
        if earlier is None:
            yield f"{stays} It has no revision from before that."
        elif not revisions.is_same(revisions.content_of(config, other), revisions.unpack(earlier.content)):
            yield f"{stays} To roll it back too: {command('deploy', 'rollback', other.name)} --to {earlier.number}"
