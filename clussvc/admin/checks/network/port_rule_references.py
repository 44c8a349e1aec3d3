"""Deleting a resource to which NLB port rules refer by name."""

from __future__ import annotations

from collections.abc import Container

from clussvc.admin.handlers.base import Refused
from clussvc.model.config import Config
from clussvc.model.ids import ResourceId
from clussvc.model.messages import Message
from clussvc.model.objects.resources import Resource
from clussvc.model.reports import Report
from clussvc.model.win32 import Win32
from clussvc.nlb.balancers import rules_following


def refuse_if_followed(config: Config, resource: Resource, also_deleted: Container[ResourceId] = ()) -> None:
    """Refuse to delete a resource that a port rule of a remaining load balancer names."""
    followers = rules_following(config, resource) if resource.instance_of is None else []
    rules = [f"'{rule.title}' of {balancer.name!r}" for balancer, rule in followers if balancer.id not in also_deleted]
    if rules:
        message = Message(
            "Resource {resource!r} cannot be deleted, because these port rules follow it and would accept no traffic:"
            " {rules}. First use 'nlb rule' to remove each rule or to set it without a resource.",
            resource=resource.name,
            rules=", ".join(rules),
        )
        raise Refused(Report(code="resource-followed", status=Win32.DEPENDENT_RESOURCE_EXISTS, message=message))
