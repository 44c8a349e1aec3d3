"""The operation that runs one restore test and records its result.

It locks nothing, because a test can take hours, and must never hold up a real restore or a patch run.
"""

from __future__ import annotations

import contextlib
import json
from dataclasses import asdict, replace
from typing import Any, Final

from clussvc import api
from clussvc.api.engine.cluster import Failed
from clussvc.api.engine.jobs import JobFailed, await_job
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.engine.running_job import JOB
from clussvc.api.requests import Plain, Query
from clussvc.model.resources.data.restore_tests import RECORD, Record, Result
from clussvc.plugin.replica_admin import requests
from clussvc.plugin.replica_admin.operations.replica_set import ReplicaSet, failure

TEST_JOB: Final = "replica:test_restore"


def description_of(group: str) -> str:
    """Return the description by which the running test of a group is recognised."""
    return f"restore test of {group}"


def require_support(replicas: ReplicaSet) -> None:
    """Fail unless the service can have restore tests."""
    if RECORD not in replicas.parts["options"]:
        raise failure(f"The type of {replicas.replica} has no restore tests.", "not-supported")


def plan(cluster: Planner, group: str, node: str | None = None) -> Plan:
    """Choose the nodes to try."""
    replicas = ReplicaSet(cluster, group)
    require_support(replicas)
    description = description_of(replicas.group)
    for row in cluster.call(api.operation.list()):
        if row["description"] == description and not row["ended"]:
            problem = f"Operation {row['number']} ({description}) is still running"
            raise failure(f"{problem}. Wait for it or cancel it.", "operation-conflict")
    if not replicas.primary_node:
        raise failure(f"{replicas.group} has no primary. Start the group first.", "no-primary")
    if node and not replicas.node(node)["up"]:
        raise failure(f"{node} is down. Choose another node.", "bad-argument")
    nodes = [replicas.node(node)["name"]] if node else _candidates(replicas)
    if cluster.is_preview:
        _require_testable(replicas, nodes)
    notes = ["The newest backup is restored into a scratch directory. The database and its backups are not changed."]
    if nodes[1:]:
        notes.append(f"The test runs on {nodes[0]}. Each further node is tried only if the one before cannot run it.")
    return Plan(
        description=description,
        steps=[(query_primary, None), *((restore_on, name) for name in nodes), (record_result, None)],
        state={"group": replicas.group, "term": replicas.term, "results": []},
        notes=notes,
        details={"group": replicas.group, "nodes": nodes},
    )


def _require_testable(replicas: ReplicaSet, nodes: list[str]) -> None:
    """Fail if the test cannot pass. A start leaves that to the steps, so that a scheduled test gets its record."""
    try:
        replicas.data_job(replicas.primary_node, "inspect_archived")
    except Failed as failed:
        if failed.code == "no-backups":
            raise
    if not nodes:
        raise failure(
            f"No standby of {replicas.group} is running. Start one, or choose a node.", "restore-test-skipped"
        )


def _candidates(replicas: ReplicaSet) -> list[str]:
    """Return the standbys: first the preferred one, and then those for which no commit waits."""
    if len(replicas.nodes) == 1:
        return replicas.names()
    preferred = str(replicas.properties().get("RestoreTestNode") or "").casefold()
    standbys = [node for node in replicas.nodes if node["up"] and node["role"] == "replica"]
    standbys.sort(key=lambda node: (node["name"].casefold() != preferred, node["in_sync"]))
    return [node["name"] for node in standbys]


def query_primary(run: Run, _: None) -> None:
    """Save how far the primary has archived."""
    replicas = ReplicaSet(run, run.state["group"])
    try:
        run.save(archived=replicas.data_job(replicas.primary_node, "inspect_archived"))
    except Failed as failed:
        if failed.code == "no-backups":
            raise
        reason = f"the primary did not report its archive position: {failed.message.rstrip('.')}"
        run.save(results=[asdict(Result(outcome="skipped", reason=reason, retries=True))])


def restore_on(run: Run, node: str) -> None:
    """Run the test on a node, unless an earlier one has reached a verdict."""
    results = run.state["results"]
    if "archived" not in run.state:
        run.skip("The primary did not report its archive position.")
        return
    if any(one["outcome"] != "skipped" and one["node"] != node for one in results):
        run.skip("Another node has run the test.")
        return
    if not any(one["node"] == node for one in results):
        _test_on(run, node)
    if run.state["results"][-1]["outcome"] == "skipped":
        run.skip("The test could not run there.")


def _test_on(run: Run, node: str) -> None:
    results = run.state["results"]
    replicas = ReplicaSet(run, run.state["group"])
    if run.state.get("node") != node:
        record = Record.of(replicas.properties())
        unfinished = {**record.unfinished, node: _started_s(run)}
        _store(run, replicas, replace(record, started_s=_started_s(run), unfinished=unfinished), node=node)
    cleaned = run.state.get("cleaned", [])
    try:
        result = Result.of(_run_job(run, replicas.replica, node))
        cleaned.append(node)
    except JobFailed as failed:
        result = Result(outcome="failed", reason=failed.error)
    except Failed as failed:
        result = Result(outcome="skipped", reason=failed.message.rstrip("."), retries=True)
    reason = " ".join(run._driver.redact(result.reason).split())  # It may quote a program.
    run.save(results=[*results, asdict(replace(result, node=node, reason=reason))], cleaned=cleaned)


def _run_job(run: Run, resource: str, node: str) -> Any:
    arguments = json.dumps({"archived": run.state["archived"]})

    def job_requests(job_id: str) -> tuple[Query[Plain], Query[Plain]]:
        return api.resource.start_job(resource, node, job_id, TEST_JOB, arguments), api.resource.job(node, job_id)

    return await_job(run, node, TEST_JOB, job_requests)


def record_result(run: Run, _: None) -> None:
    """Store the result. The operation fails unless the test has passed."""
    replicas = ReplicaSet(run, run.state["group"])
    if "recorded" not in run.state:
        result = replace(_verdict(run, replicas), started_s=_started_s(run))
        record = Record.of(replicas.properties()).with_result(result)
        remaining = set(replicas.names()) - set(run.state.get("cleaned", ()))
        unfinished = {node: at_s for node, at_s in record.unfinished.items() if node in remaining}
        _store(run, replicas, replace(record, unfinished=unfinished), recorded=asdict(result))
    result = Result.of(run.state["recorded"])
    verb = {"passed": "passed", "failed": f"failed on {result.node}", "skipped": "was skipped"}[result.outcome]
    summary = f"The restore test of {replicas.group} {verb}: {result.detail}."
    if result.outcome != "passed":
        raise failure(summary, f"restore-test-{result.outcome}")
    run.set_result(group=replicas.group, summary=summary, **asdict(result))


def _verdict(run: Run, replicas: ReplicaSet) -> Result:
    results = [Result.of(stored) for stored in run.state["results"]]
    if not results:
        return Result(outcome="skipped", reason="no standby is running", retries=True)
    last = results[-1]
    if last.outcome == "failed" and replicas.term != run.state["term"]:
        # A real restore or an upgrade may have changed the repository under the test.
        return replace(last, outcome="skipped", reason=f"the primary changed meanwhile ({last.reason})", retries=True)
    if last.outcome != "skipped":
        return last
    reasons = [f"on {result.node}, {result.reason}" if result.node else result.reason for result in results[:3]]
    return replace(last, reason="; ".join(reasons), retries=any(result.retries for result in results))


def _started_s(run: Run) -> int:
    return run.current().started_ms // 1_000


def _store(run: Run, replicas: ReplicaSet, record: Record, **state: Any) -> None:
    run.change(replicas.change_of({RECORD: record.text}), **state)


def stop_job(run: Run) -> None:
    """Kill the job of a cancelled test. Its node then removes the scratch data; see :mod:`.scheduler`."""
    job = JOB.load(run).running_job
    if job is not None:
        with contextlib.suppress(Failed):
            run.call(api.resource.job(job.node, job.id, True))


_STEPS: Final = (
    Step(query_primary, label="query the primary's archive position"),
    Step(restore_on, label="restore and check the newest backup", on_node=True),
    Step(record_result, label="evaluate and record the result"),
)
KINDS: Final = (Kind(requests.test_restore, plan, _STEPS, stop_job),)
