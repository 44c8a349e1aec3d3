"""The service's side of hooks and one-off commands: builds a job from the configuration, and starts its process."""

from __future__ import annotations

import fcntl
import json
import os
import subprocess
import sys
import threading
import time
from collections.abc import Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc.admin.access import ClusterAccess
from clussvc.groups.preparations import Preparation
from clussvc.groups.providers import absent_paths, providers_of
from clussvc.model.config import Config
from clussvc.model.errors import ClusterError, error_text
from clussvc.model.ids import NodeId, ResourceId
from clussvc.model.monitor_messages import ResourceSpec
from clussvc.model.objects.resources import Resource
from clussvc.model.programs.hooks import CommandState
from clussvc.model.user_input.program_hooks import IMAGE, PREPARE_COMMAND, has_command, timeout_of
from clussvc.rollouts.deployment.handler.command_queries import COMMAND, CommandOrder, CommandQuestion, lease_s
from clussvc.rollouts.deployment.node.records import CommandRecord, Job, prune
from clussvc.state.instances import resource_instances
from clussvc.state.resources.connections import with_connections
from clussvc.state.secret_values import wholly_secret
from clussvc.state.sharing.users import users_needed_by
from clussvc.system import codec
from clussvc.system.files import sync_directory

RUNNING_MAX: Final = 32
_LOCK: Final = threading.RLock()


def answer_command(access: ClusterAccess, run: Path, payload: Mapping[str, Any]) -> Mapping[str, Any]:
    """Answer the node query."""

    def answer(question: CommandQuestion) -> CommandState:
        record = record_of(run, question.id)
        if question.start is not None and not record.directory.exists():
            _await_index(access, payload["index"])
            try:
                job = _ordered_job(access.config(), question.start, access.node_id())
                start(record, job, lease_s(access.config()))
            except (OSError, ClusterError) as error:
                return CommandState(phase="failed", reason=f"could not start: {error_text(error)}")
        with _LOCK:
            if question.stop and record.is_running():
                record.request_stop()
            elif question.renew and record.directory.exists():
                record.renew(lease_s(access.config()))
            state = record.state(question.offset)
        return replace(state, reason=access.redactor().redact(state.reason))

    return COMMAND.reply(payload, answer)


def record_of(run: Path, command_id: str) -> CommandRecord:
    """Return the record of a command, which need not exist."""
    assert command_id.isalnum()
    return CommandRecord(run.absolute() / "commands" / command_id)


def _await_index(access: ClusterAccess, index: int) -> None:
    """Wait until this node has the values that the asking node has."""
    deadline_s = time.monotonic() + access.config().timing.waits.peer_reply_ms / 1000
    while access.view().index < index:
        if time.monotonic() > deadline_s:
            raise ClusterError("not-in-time", "its configuration is out of date")
        time.sleep(0.02)


def _ordered_job(config: Config, order: CommandOrder, node: NodeId) -> Job:
    """Give a hook the stored values, and a one-off command those that are in effect on this node."""
    resource = config.resources.get(ResourceId(order.resource))
    if resource is None:
        raise ClusterError("resource-not-found", "its resource was deleted")
    if order.purpose != "run":
        return job_of(config, replace(resource, pinned={}), order, node)
    forms = resource_instances(config, resource) or [resource]
    return job_of(config, min(forms, key=lambda form: config.groups[form.group].owned != node), order, node)


def job_of(config: Config, resource: Resource, order: CommandOrder, node: NodeId) -> Job:
    """Return the job for a resource or an instance."""
    values = with_connections(config, resource, resource.effective_private)
    base = config.resources[resource.instance_of or resource.id]
    secret_names = {name.casefold() for name in wholly_secret(config, replace(base, private=values))}
    spec = ResourceSpec(
        resource=base.id,
        name=base.name,
        type=base.type,
        group=base.group,
        group_name=config.groups[base.group].name,
        node_name=config.node_name(node),
        private=values,
        providers=providers_of(config, resource, node),
        secret_names=tuple(sorted(secret_names)),
        system_users=users_needed_by(config, resource),
    )
    return Job(
        purpose=order.purpose,
        spec=spec,
        argv=order.argv,
        timeout_s=order.timeout_s or timeout_of(values),
        preparation=Preparation(resource).key if IMAGE in values or has_command(values, PREPARE_COMMAND) else "",
        reuse=order.reuse,
        absent_paths=tuple(path for path in absent_paths(config, resource, node) if path != "/"),
    )


def start(record: CommandRecord, job: Job, first_lease_s: int) -> None:
    """Start the process, unless it was ever started, even before a power loss. Raises OSError and ClusterError."""
    commands = record.directory.parent
    with _LOCK:
        if record.directory.exists():
            return
        commands.mkdir(0o700, exist_ok=True)
        prune(commands)
        if job.purpose == "run" and sum(CommandRecord(path).is_running() for path in commands.iterdir()) >= RUNNING_MAX:
            raise ClusterError("job-running", f"{RUNNING_MAX} commands are already running on that node")
        record.directory.mkdir(0o700)
        sync_directory(commands)
        record.renew(first_lease_s)
        lock = os.open(record.directory, os.O_RDONLY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            argv = [sys.executable, "-m", "clussvc.rollouts.deployment.node.main", str(record.directory)]
            process = subprocess.Popen(argv, stdin=subprocess.PIPE, start_new_session=True, pass_fds=[lock])
        finally:
            os.close(lock)
    request = json.dumps(codec.to_plain(job)).encode()
    threading.Thread(target=process.communicate, args=(request,), name="command", daemon=True).start()
