"""Answers the requests for hooks and one-off commands. All functions raise Refused."""

from __future__ import annotations

import hashlib
import re
from collections.abc import Sequence
from dataclasses import replace
from typing import Final

from clussvc.admin.handlers.base import BadArgument, Handler, Refused
from clussvc.admin.typed_queries import NoAnswer
from clussvc.groups.preparations import is_program
from clussvc.model.facts.changes.audit_entries import CommandStarted
from clussvc.model.messages import Message
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.hooks import CommandState
from clussvc.model.reports import Report
from clussvc.model.user_input.program_hooks import TIMEOUT_S_MAX
from clussvc.model.win32 import Win32
from clussvc.rollouts.deployment.handler.command_queries import COMMAND, CommandOrder, CommandQuestion
from clussvc.state.constraints.dependencies import instances_or_self
from clussvc.state.instances import possible_nodes

COMMAND_LENGTH_MAX: Final = 32_768


def start_hook(handler: Handler, name: str, node: str, command_id: str, *, release: bool, reuse: bool) -> CommandState:
    """Start a hook with the stored values."""
    order = CommandOrder(purpose="release" if release else "prepare", resource=_program(handler, name).id, reuse=reuse)
    return ask(handler, node, CommandQuestion(id=command_id, start=order))


def start_command(
    handler: Handler, name: str, argv: Sequence[str], command_id: str, node: str | None, timeout_s: int | None
) -> CommandState:
    """Start a one-off command, and audit it without its arguments, which may be secret."""
    resource = _program(handler, name)
    line = " ".join(argv)
    if not argv or not argv[0] or "\0" in line or len(line) > COMMAND_LENGTH_MAX:
        raise BadArgument("A command needs a program, and at most {most} characters.", most=COMMAND_LENGTH_MAX)
    if timeout_s is not None and not 1 <= timeout_s <= TIMEOUT_S_MAX:
        raise BadArgument("The time limit of a command must be from 1 to {most} s.", most=TIMEOUT_S_MAX)
    handler.catch_up()
    chosen = _node_for(handler, resource, node)
    order = CommandOrder(purpose="run", resource=resource.id, argv=tuple(argv), timeout_s=timeout_s)
    state = ask(handler, chosen, CommandQuestion(id=command_id, start=order))
    program = handler.access.redactor().redact(argv[0]).partition(" ")[0].partition("=")[0]
    message = CommandStarted(name=program[:100], resource=resource.name, node=chosen)
    handler.access.audit("resource-job", message, handler.author)
    return state


def ask(handler: Handler, node: str, question: CommandQuestion) -> CommandState:
    """Query a node. An operation has ids of its own, so that no client can reach its hooks."""
    if not re.fullmatch(r"[0-9a-f]{8,64}", question.id) or question.offset < 0:
        raise BadArgument("A command id consists of 8 to 64 hexadecimal digits, and an offset is not negative.")
    if handler.caller.operation and handler.config.node_named(node) is None:
        return CommandState(phase="unreachable", node=node, reason="it was evicted")
    name = handler.node(node).name
    scoped_id = hashlib.sha256(f"{handler.caller.operation} {question.id}".encode()).hexdigest()[:32]
    answer = COMMAND.ask(handler.access, replace(question, id=scoped_id), [name])[name]
    if isinstance(answer, NoAnswer):
        return CommandState(phase="unreachable", node=name, reason=answer.reason, offset=question.offset)
    return replace(answer, node=name)


def _program(handler: Handler, name: str) -> Resource:
    resource = handler.resource(name)
    if not is_program(handler.config, resource):
        template = "Resource {name!r} is a {type}, which runs no commands. Name an application, container or task."
        raise BadArgument(template, name=resource.name, type=resource.type)
    return resource


def _node_for(handler: Handler, resource: Resource, named: str | None) -> str:
    """Return the named node, or else an owner, or else any possible owner that is up."""
    config = handler.config
    possible = possible_nodes(config, resource.group)
    if named is not None:
        node = handler.node(named)
        if node.id not in possible:
            raise BadArgument("{node} is not a possible owner of {name!r}.", node=node.name, name=resource.name)
        possible = [node.id]
    owners = {instance.owned for instance in instances_or_self(config, config.groups[resource.group])}
    running = [key for key in possible if config.nodes[key].up]
    if not running:
        nodes = ", ".join(map(config.node_name, possible))
        message = Message("No command can run for {name!r}: {nodes} is down.", name=resource.name, nodes=nodes)
        raise Refused(Report(code="node-unreachable", status=Win32.INVALID_STATE, message=message))
    return config.node_name(min(running, key=lambda key: key not in owners))
