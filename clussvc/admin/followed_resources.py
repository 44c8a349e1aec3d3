"""Renaming and deleting a resource that port rules of load balancing follow by its name."""

from __future__ import annotations

from clussvc.admin.servant import Refused
from clussvc.global_update.apply_cluster import rename
from clussvc.global_update.update import Batch, DeleteResource, Rename, SetResourceProperties, Update
from clussvc.model.config import Config, Resource
from clussvc.model.reports import Report
from clussvc.resources.balancing import rules_after_rename, rules_following


def renaming(config: Config, resource: Resource, name: str) -> Update:
    """Return the update that renames a resource and rewrites the rules that follow it, in one log entry."""
    update = Rename(kind="resource", id=resource.id, name=name)
    rewrites = [
        SetResourceProperties(
            resource=balancer.id,
            private={"PortRules": rules},
            expected_private={"PortRules": balancer.private["PortRules"]},
        )
        for balancer, rules in rules_after_rename(config, resource, name)
    ]
    if not rewrites:
        return update
    # At functional level 0 the parts of a batch are applied one by one, so a refused name must be caught here.
    if isinstance(outcome := rename(config, update), Report):
        raise Refused(outcome)
    return Batch(updates=(update, *rewrites), whole=config.level >= 1)


def deleting(config: Config, resource: Resource) -> Update:
    """Return the update that deletes a resource. Raises Refused while a rule follows it."""
    followers = rules_following(config, resource) if resource.instance_of is None else []
    if followers:
        rules = ", ".join(f"'{rule.title}' of {balancer.name!r}" for balancer, rule in followers)
        message = (
            f"Resource {resource.name!r} cannot be deleted, because no host would take the clients of the port rules"
            f" that follow it: {rules}. First remove each rule, or set it without a resource, with 'nlb rule'."
        )
        raise Refused(Report(code="resource-followed", status=5001, message=message))
    return DeleteResource(resource=resource.id)
