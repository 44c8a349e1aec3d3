"""A File Server joins or leaves a domain: a job on its owner, and then the configuration.

The administrator's password is never stored. In the service, the plan hands it to the owner, which keeps it in memory
for the jobs. A client that runs the steps has it itself.
"""

from __future__ import annotations

import contextlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

from clussvc import api
from clussvc.api.engine import waits
from clussvc.api.engine.cluster import Aborted, Cluster, Failed, WaitState
from clussvc.api.engine.kind import Kind, Plan, Planner, Step
from clussvc.api.engine.run import Run
from clussvc.api.requests import Change, plain
from clussvc.api.support.arguments import assigned
from clussvc.model.win32 import Win32
from clussvc.resources.types.shares import requests
from clussvc.resources.types.shares.operations import properties
from clussvc.resources.types.shares.operations.jobs import Server, failure, find_server, owner_of, run_job
from clussvc.resources.types.shares.values import domains

WAIT_S: Final = 180.0
_OUTCOME_UNKNOWN: Final = ("job-interrupted", "node-unreachable", "not-online", "internal-error")
"""After these errors, a job may have changed the domain."""
_REMEDY: Final = "The domain may already have been changed. Repeat the command, which completes the remaining steps."

Row = Mapping[str, Any]


def plan_join(
    cluster: Planner,
    server: str,
    user: str,
    password: str,
    domain: str = "",
    name: str = "",
    unit: str = "",
    controllers: list[str] | None = None,
    id_mapping: str = "",
    id_range: str = "",
    other_id_range: str = "",
    reuse_account: bool = False,
    remap_ids: bool = False,
    no_dns: bool = False,
) -> Plan:
    """Check the properties and the possible owners. The domain is not contacted."""
    described = _locked_server(cluster, server)
    given = {"Domain": domain, "ComputerName": name, "DomainControllers": tuple(controllers or ())}
    ids = {"IdMapping": id_mapping, "IdRange": id_range, "OtherIdRange": other_id_range}
    values = properties.wanted_values(cluster, described, given | ids)
    _require_user(user, "--user, such as --user Administrator")
    warnings = _check_nodes(cluster, described)
    wanted = domains.settings_of(values)
    network_name, name_changes = ("", []) if no_dns else properties.name_changes(cluster, described, wanted)
    cluster.call(api.configuration.suppose([*name_changes]))  # A refusal must come before the account is created.
    own_change = api.resource.set_private(described["name"], [assigned(*pair) for pair in values.items()], [])
    job = {"values": values, "unit": unit, "reuse_account": reuse_account, "remap_ids": remap_ids}
    job["addresses"] = described["ip_addresses"] if network_name else None
    changed = {"name": network_name, "name_changes": bool(name_changes)}
    changed["server_changes"] = values != properties.values_of(described)
    return Plan(
        description=f"join of '{described['name']}' to {wanted.domain}",
        steps=[(join_domain, job), (configure, plain([own_change, *name_changes])), (restart_server, changed)],
        state=_first_state(cluster, described, password),
        warnings=warnings,
        changes=name_changes,
    )


def plan_leave(cluster: Planner, server: str, user: str = "", password: str = "", keep_account: bool = False) -> Plan:
    """Check that nothing needs the domain. The plan has no steps if the server is not in one."""
    described = _locked_server(cluster, server)
    description = f"removal of '{described['name']}' from its domain"
    if not keep_account:
        _require_user(user, "--user to delete the account, or --keep-account")
    is_joined = run_job(cluster, described, "record")["joined"]
    if not is_joined and not described["values"].get("Domain"):
        return Plan(description=description, steps=[])
    if shares := described["shares_with_domain_accounts"]:
        text = f"the Security of {', '.join(map(repr, shares))} has domain accounts: replace them with local ones first"
        raise failure(described, "accounts-in-use", text)
    names = [row["name"] for row in described["network_names"] if properties.uses_keytab_of(described, row)]
    unpublished = ["SecureUpdates", "Keytab", "DnsServers", "RequireDNS", "RequireKerberos"]
    name_changes = [api.resource.set_private(name, [], unpublished) for name in names]
    own_change = api.resource.set_private(described["name"], [], ["Domain", "ComputerName", "DomainControllers"])
    logs_in = is_joined and not keep_account
    return Plan(
        description=description,
        steps=[
            (check_login, logs_in),
            # A name removes its records when it stops, which needs the account.
            (stop_server, [*names, described["name"]]),
            (leave_domain, logs_in),
            (configure, plain([*name_changes, own_change])),
            (start_server, None),
        ],
        state=_first_state(cluster, described, password if logs_in else ""),
        changes=name_changes,
        details={"needs_password": logs_in},
    )


def _locked_server(cluster: Planner, name: str) -> Server:
    server = find_server(cluster, name)
    cluster.lock("group", server["group"])
    return server


def _require_user(user: str, what: str) -> None:
    if not user:
        raise Failed(Win32.INVALID_PARAMETER, f"Give {what}.", "bad-argument")
    if "%" in user or not user.isprintable():
        message = "Give only the name of the user. The password is read from a prompt, a pipe or --password-file."
        raise Failed(Win32.INVALID_PARAMETER, message, "bad-argument")


def _check_nodes(cluster: Cluster, server: Server) -> list[str]:
    """Refuse the join if a possible owner could not run the joined server. Return a warning for each that is down."""
    problems, warnings = [], []
    for node, is_up in server["nodes"].items():
        if is_up:
            problems += [f"{node}: {text}" for text in run_job(cluster, server, "check", node=node)["problems"]]
        else:
            warnings.append(f"{node} is down, so it was not checked for winbind.")
    if problems:
        raise failure(server, "not-ready", ". ".join(problems))
    return warnings


def _first_state(cluster: Planner, server: Server, password: str) -> dict[str, Any]:
    """Return the state of a new operation, and hand the password to the owner."""
    if cluster.is_preview:
        return {}
    state = {"server": {key: server[key] for key in ("name", "group", "owner", "disk")}, "job": cluster.new_id()}
    if password:
        key = cluster.new_id()
        cluster.call(requests.hold_password(owner_of(server), key, password))
        return state | {"password_key": key}
    return state


def _login(run: Run) -> dict[str, Any]:
    key = run.state.get("password_key")
    password = {"password_key": key} if key else {"password": run.arguments["password"]}
    return {"user": run.arguments["user"], **password}


def _change_membership(run: Run, job: str, arguments: Row) -> None:
    """Run the job that changes the domain once, and keep its result."""
    state = run.state
    if "unchanged" in state:
        return
    try:
        result = {**run_job(run, state["server"], job, state["job"], **arguments)}
    except Failed as failed:
        if failed.code in _OUTCOME_UNKNOWN:
            raise
        raise Aborted(failed.status, failed.message, failed.code) from failed
    unchanged = result.pop("unchanged", False)
    run.set_result(**result)
    run.save(unchanged=unchanged)


def join_domain(run: Run, job: Row) -> None:
    """Create the computer account."""
    values = job["values"]
    run.progress(f"Joining {values['ComputerName']} to {values['Domain']} on {run.state['server']['owner']}.")
    _change_membership(run, "join", {**job, **_login(run)})


def configure(run: Run, changes: Sequence[Any]) -> None:
    """Store the properties of the server and its names."""
    run.change_once("configured", [Change(*change) for change in changes])


def restart_server(run: Run, changed: Row) -> None:
    """Restart the server and its name if they run with outdated settings, and start a new name beside the server."""
    if "online" not in run.state:
        run.save(online=[row["name"] for row in _resources(run) if row["state"] == "Online"])
    state = run.state
    server, name, online = state["server"]["name"], changed["name"], state["online"]
    if server in online and (changed["server_changes"] or not state["unchanged"]):
        run.change_once("server_restarted", [api.resource.restart(server)])
        _await(run, "resource online", server)
    if name in online and (changed["name_changes"] or not state["unchanged"]):
        run.change_once("name_restarted", [api.resource.restart(name)])
    elif name and name not in online and server in online:
        run.change_once("name_started", [api.resource.online(name)])
        online.append(name)
    for resource in online:
        _await(run, "resource online", resource)


def check_login(run: Run, logs_in: bool) -> None:
    """Try the password before anything stops."""
    if logs_in:
        run_job(run, run.state["server"], "login", **_login(run))
    else:
        run.skip("No login is needed.")


def stop_server(run: Run, names: Sequence[str]) -> None:
    """Stop these resources in order, and so their dependents."""
    if "started" not in run.state:
        started = [row for row in _resources(run) if row["persistent"]]
        online = [row["name"] for row in started if row["state"] == "Online"]
        run.save(started=[row["name"] for row in started], online=online)
    if not names:
        run.skip("Nothing has to stop.")
    for name in names:
        run.change(api.resource.offline(name))
        _await(run, "resource offline", name)


def leave_domain(run: Run, logs_in: bool) -> None:
    """Delete the computer account if there is a login, and remove the keys."""
    _change_membership(run, "leave", _login(run) if logs_in else {"user": "", "password": ""})


def start_server(run: Run, _: None = None) -> None:
    """Start what was stopped, and wait for that which was online."""
    state = run.state
    stopped = [row["name"] for row in _resources(run) if row["name"] in state["started"] and not row["persistent"]]
    if stopped:
        run.change_many([api.resource.online(name) for name in stopped], started_again=True)
    for name in state["online"]:
        _await(run, "resource online", name)


def clean_up(run: Run) -> None:
    """Erase the password, and start what a leave that did not finish has stopped."""
    state = run.state
    if "password_key" in state:
        with contextlib.suppress(Failed):  # A node that does not answer erases it by itself.
            run.call(requests.hold_password(state["server"]["owner"], state["password_key"], ""))
    if "started" in state and "started_again" not in state:
        start_server(run)


def _resources(run: Run) -> list[Row]:
    group = run.state["server"]["group"]
    return [row for row in run.call(api.resource.status()) if row["group"] == group]


def _await(run: Run, goal: str, name: str) -> None:
    state, reason = waits.wait_for(run, goal, [name], WAIT_S)
    if state is not WaitState.DONE:
        raise Failed(waits.STATUS_RESOURCE_FAILED, f"{reason} Fix that first.", "resource-failed")


_JOIN_STEPS: Final = (
    Step(join_domain, point_of_no_return=_REMEDY),
    Step(configure, label="store settings"),
    Step(restart_server),
)
_LEAVE_STEPS: Final = (
    Step(check_login),
    Step(stop_server),
    Step(leave_domain, point_of_no_return=_REMEDY),
    Step(configure, label="store settings"),
    Step(start_server, point_of_no_return="The server has left the domain. Then start its group."),
)
KINDS: Final = (
    Kind(requests.join, plan_join, _JOIN_STEPS, clean_up),
    Kind(requests.leave, plan_leave, _LEAVE_STEPS, clean_up),
)
