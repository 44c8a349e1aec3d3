"""Test helpers that call the hooks of built-in types."""

from clussvc.diagnostics.validate.resource_findings import verdict_findings
from clussvc.plugin.sdk.hook_runner import run_hook
from clussvc.resources.catalogue import built_in_declarations, installed_types
from clussvc.state.apply.resource_types import with_types
from clussvc.state.hooks.calls import HookCall


def call_hook(config, call):
    answers = run_hook(installed_types().find(call.type), with_types(config, built_in_declarations()), call)
    assert not any(answer.error for answer in answers), answers
    return answers


def verdicts(config, resource, *names):
    """Return the verdicts on setting these properties of the resource, or on its stored values."""
    return call_hook(config, HookCall(hook="check_change", resources=(resource,), names=names))[0].verdicts


def refusals(config, resource, *names):
    return [one.sentence(resource.name) for one in verdicts(config, resource, *names) if one.kind == "refusal"]


def findings(config):
    """Return what the types add to a validation."""
    originals = [resource for resource in config.resources.values() if resource.instance_of is None]
    found = []
    for hook in ("check_change", "find_violations"):
        answers = {one.id: call_hook(config, HookCall(hook=hook, resources=(one,)))[0] for one in originals}
        found += verdict_findings(config, answers)
    return found
