"""Validation findings about properties: mistakes in stored values, and programs that run as root."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from clussvc.diagnostics.snapshot import about_resource
from clussvc.model.config import Config
from clussvc.model.ids import GroupId, ResourceId
from clussvc.model.problems import Level, Problem, Subject
from clussvc.model.properties.reading import kind_of
from clussvc.model.suggestions import command
from clussvc.model.user_input.known_settings import PropertyOwner
from clussvc.state.hooks.calls import Answer
from clussvc.state.hooks.problems import HOOK_FAILED
from clussvc.state.resources.accounts import account_of_resource
from clussvc.state.resources.mistakes import mistakes_of


def property_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Problem]:
    """Yield the findings for these groups and their resources, or for the whole cluster."""
    chosen = [each for each in config.groups.values() if each.instance_of is None and (not groups or each.id in groups)]
    owners: list[PropertyOwner] = [*chosen, *(each for group in chosen for each in config.resources_of(group.id))]
    if not groups:
        owners += [config, *config.nodes.values(), *config.all_networks]
    for owner in owners:
        for mistake in mistakes_of(config, owner):
            text, remedy = _heading(owner, mistake.name), _unset_remedy(owner, mistake.name)
            level = Level.FAIL if mistake.certain else Level.WARNING
            subject = Subject("configuration", kind_of(owner), owner.name)
            yield subject.result(level, "property-mistake", text, remedy, cause=mistake.reason)


def root_findings(config: Config, groups: Collection[GroupId] = ()) -> Iterator[Problem]:
    """List the resources that run a program as root. It is a warning unless the resource names root."""
    for resource in config.resources.values():
        if resource.instance_of is not None or (groups and resource.group not in groups):
            continue
        account = account_of_resource(config, resource)
        if account is None or not account.is_root:
            continue
        subject = about_resource(config, resource, "configuration")
        if account.is_named:
            yield subject.passed("runs-as-root", f"{resource.name} runs as root, as its User says")
        elif account.is_declared:
            naming = command("resource", "set", resource.name, "User=USER")
            yield subject.warning(
                "runs-as-root",
                f"{resource.name} has no User, and runs as {account.description}",
                f"Name its user, even if that is root: {naming}",
            )
        else:
            yield subject.passed("runs-as-root", f"The script or agent of {resource.name} runs as root")


def verdict_findings(config: Config, answers: Mapping[ResourceId, Answer]) -> Iterator[Problem]:
    """Yield what the types say about the stored values of these resources. What two of them say is reported once."""
    reported: set[object] = set()
    for key, answer in answers.items():
        resource = config.resources[key]
        subject = about_resource(config, resource, "configuration")
        if answer.error:
            summary = f"The type {resource.type} did not check {resource.name}"
            yield subject.warning(
                HOOK_FAILED, summary, "Install a version of its package that works.", cause=answer.error
            )
        for violation in answer.violations:
            if violation not in reported:
                reported.add(violation)
                yield subject.warning(violation.code, violation.summary, violation.remedy)
        for verdict in answer.verdicts:
            level = Level.FAIL if verdict.kind == "refusal" else Level.WARNING
            if verdict.property:
                code = "property-mistake" if verdict.code == "bad-property" else verdict.code
                summary, remedy = _heading(resource, verdict.property), _unset_remedy(resource, verdict.property)
                yield subject.result(level, code, summary, remedy, cause=verdict.text)
            elif verdict not in reported:
                reported.add(verdict)
                yield subject.result(level, verdict.code, verdict.text, verdict.remedy)


def _heading(owner: PropertyOwner, name: str) -> str:
    return f"Property {name} of {kind_of(owner)} {owner.name}"


def _unset_remedy(owner: PropertyOwner, name: str) -> str:
    if name.casefold() not in map(str.casefold, owner.private):
        return ""
    unset = ("config", "unset") if isinstance(owner, Config) else (kind_of(owner), "unset", owner.name)
    return f"Correct it, or remove it: {command(*unset, name, '--private')}"
