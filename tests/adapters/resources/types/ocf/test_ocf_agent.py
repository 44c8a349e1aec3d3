"""OCF agents on a real monitor: those of the distribution, and misbehaving ones."""

from __future__ import annotations

import os
import shutil
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import CloseResource, OpenResource, ResourceLogged, TakeOffline, TerminateResource
from clussvc.model.resources.config_check import Remark, split_remarks
from clussvc.model.states import ResourceState
from clussvc.plugin.sdk.validation import call_check, call_ready
from clussvc.plugin.types.config_check import ConfigCheck, run_check
from clussvc.resources.catalogue import installed_types
from clussvc.resources.types.ocf import crm_shims, program
from clussvc.resources.types.ocf.ocf_agent import OcfAgent
from tests.adapters.resources.conftest import WAIT_S, Driver, alive, read_pid, spec, wait_until
from tests.adapters.resources.types.network.test_ip_address import VIP, cabled

AGENTS = Path("/usr/lib/ocf/resource.d/heartbeat")
TYPE = installed_types().find("OCF Agent")
ACTIONS = ("start", "stop", "monitor", "validate-all", "meta-data")

needs_agents = pytest.mark.skipif(not AGENTS.is_dir(), reason="needs the package resource-agents")


def metadata(timeout: str = "5s", parameters: str = "", actions: str = "") -> str:
    """Return valid metadata."""
    known = "".join(f'<action name="{name}" timeout="{timeout}"/>' for name in ACTIONS)
    return (
        '<?xml version="1.0"?>\n<!DOCTYPE resource-agent SYSTEM "ra-api-1.dtd">\n<resource-agent name="a"><parameters>'
        f'<parameter name="state" required="1"><content type="string"/></parameter>{parameters}</parameters>'
        f"<actions>{known}{actions}</actions></resource-agent>"
    )


BODY = """
case $1 in
start) {start} ;;
stop) {stop} ;;
monitor) {monitor} ;;
meta-data) {meta} ;;
validate-all) {validate} ;;
esac
"""


@pytest.fixture
def agent(tmp_path, monkeypatch):
    """Provide a factory for the agent ``ocf:test:own``, built from shell fragments. Omitted actions behave
    correctly.
    """
    monkeypatch.setenv("OCF_ROOT", str(tmp_path / "ocf"))

    def make(told: str | bytes = "", **pieces: str) -> dict[str, str]:
        path = tmp_path / "ocf" / "resource.d" / "test" / "own"
        path.parent.mkdir(parents=True, exist_ok=True)
        text = tmp_path / "metadata"
        text.write_bytes(told if isinstance(told, bytes) else (told or metadata()).encode())
        good = {
            "start": 'touch "$OCF_RESKEY_state"',
            "stop": 'rm -f "$OCF_RESKEY_state"',
            "monitor": '[ -e "$OCF_RESKEY_state" ] || exit 7',
            "meta": f"cat {text}",
            "validate": "exit 0",
        }
        path.write_text("#!/bin/sh" + BODY.format(**{**good, **pieces}))
        path.chmod(0o755)
        return {"Agent": "ocf:test:own", "state": str(tmp_path / "state")}

    return make


@pytest.fixture
def driven(agent, tmp_path):
    """Provide a monitor that was started after OCF_ROOT was set."""
    made = Driver(tmp_path / "run", wait_s=WAIT_S + program.METADATA_TIMEOUT_MS / 1000).start()
    yield made
    made.finish()


def take_offline(driver: Driver, resource) -> str:
    driver.send(TakeOffline(resource=resource.resource, epoch=1))
    return driver.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


# --- agents of the distribution --------------------------------------------------------------------------------------


@needs_agents
@pytest.mark.parametrize("name", ["Dummy", "heartbeat/Dummy", "ocf:heartbeat:Delay", "symlink"])
def test_agents_start_and_stop(driver: Driver, tmp_path, name: str) -> None:
    (tmp_path / "target").write_text("x")
    own = {
        "ocf:heartbeat:Delay": {"startdelay": 0, "stopdelay": "0", "mondelay": 0},
        "symlink": {"link": str(tmp_path / "link"), "target": str(tmp_path / "target")},
    }.get(name, {"state": str(tmp_path / "state")})
    resource = spec("it is", "OCF Agent", Agent=name, **own)

    report = driver.online(resource)
    assert ResourceState.ONLINE is report.state, report.detail
    assert "" == take_offline(driver, resource)
    assert not os.path.lexists(tmp_path / "link") and not (tmp_path / "state").exists()


@needs_agents
def test_a_service_that_vanishes_is_noticed(driver: Driver, tmp_path) -> None:
    state = tmp_path / "state"
    resource = spec("d", "OCF Agent", Agent="Dummy", state=str(state))
    assert ResourceState.ONLINE is driver.online(resource).state

    state.unlink()

    detail = driver.wait_state(resource, ResourceState.FAILED).detail
    assert "monitor of the agent ocf:heartbeat:Dummy returned 7 (not running): No process state file found" in detail
    driver.send(TerminateResource(resource=resource.resource, epoch=1))
    driver.wait_state(resource, ResourceState.OFFLINE)
    assert ResourceState.ONLINE is driver.online(resource, epoch=2).state


@needs_agents
def test_the_service_of_a_dead_monitor_is_stopped(tmp_path) -> None:
    """The next monitor runs the agent's stop, with the parameters with which the service was started."""
    first, state = Driver(tmp_path / "run").start(), tmp_path / "state"
    assert ResourceState.ONLINE is first.online(spec("d", "OCF Agent", Agent="Dummy", state=str(state))).state
    os.kill(first.host.pid, 9)
    wait_until(lambda: first.host.pid is None, "the monitor is dead")
    assert state.exists()

    second = Driver(tmp_path / "run").start()

    assert not state.exists()
    second.finish()
    first.finish()


@needs_agents
@pytest.mark.namespaces
@pytest.mark.skipif(os.geteuid() != 0 or shutil.which("ip") is None, reason="namespaces need root and the ip command")
def test_ipaddr2_adds_and_removes_an_address(tmp_path) -> None:
    with cabled(tmp_path, ("10.77.0.1/24",)) as cable:
        resource = spec("ip", "OCF Agent", Agent="IPaddr2", ip=VIP, cidr_netmask=24, arp_count=1)

        report = cable.driver.online(resource)
        assert ResourceState.ONLINE is report.state, report.detail
        assert cable.has_address()
        assert "" == take_offline(cable.driver, resource)
        assert not cable.has_address()


@needs_agents
@pytest.mark.parametrize(
    ("values", "words"),
    [
        ({"Agent": "Dummy", "colour": "red"}, "colour is not a parameter of the agent ocf:heartbeat:Dummy, which has"),
        ({"Agent": "IPaddr2"}, "ip is required"),
        ({"Agent": "Delay", "startdelay": "soon"}, "requires a number"),
        ({"Agent": "IPaddr2", "ip": "192.0.2.1", "lvs_support": "perhaps"}, "requires true or false"),
        ({"Agent": "../../../bin/true"}, "name an agent as ocf:heartbeat:IPaddr2"),
        ({"Agent": "rabbitmq-cluster"}, "configuration database (CIB)"),
        ({"Agent": "pgsql", "rep_mode": "sync"}, "use the type PostgreSQL Replica"),
        ({"Agent": "Dummy", "state": "/proc/nosuch/state"}, "rejects these values"),
    ],
)  # fmt: skip
def test_values_are_validated_by_the_agent(values, words: str) -> None:
    assert words in "; ".join(call_check(TYPE, values))


@needs_agents
def test_values_are_accepted_on_a_node_where_no_agent_has_run_yet(tmp_path, monkeypatch) -> None:
    """Dummy's validate-all needs the agents' state directory, which is missing after a boot."""
    monkeypatch.setattr(program, "STATE_DIRECTORY", tmp_path / "resource-agents")

    assert () == call_check(TYPE, {"Agent": "Dummy", "state": str(tmp_path / "resource-agents" / "state")})


def test_a_node_without_the_agent_is_not_ready() -> None:
    """The values are still accepted, because another node may have the agent."""
    assert () == call_check(TYPE, {"Agent": "ocf:heartbeat:nosuch", "x": 1})
    assert "package resource-agents" in "".join(call_ready(TYPE, {"Agent": "ocf:heartbeat:nosuch", "x": 1}).problems)


# --- misbehaving agents -----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("pieces", "words"),
    [
        ({"start": "echo ocf-exit-reason:no licence >&2; exit 5"}, "5 (not installed): no licence"),
        ({"start": "printf 'K\\366ln\\n'; exit 1"}, "1 (generic error): K�ln"),
        ({"start": "kill -9 $$"}, "killed by signal 9"),
        ({"start": "exit 0"}, "7 (not running)"),
        ({"start": "head -c 1000000000 /dev/zero; echo; echo enough; exit 1"}, "1 (generic error): enough"),
        ({"start": "crm_simulate -L >/dev/null 2>&1; exit 1"}, "it sent a query that only Pacemaker can answer: crm"),
        ({"start": "exit 200"}, "200 (not an OCF status)"),
    ],
)  # fmt: skip
def test_a_failed_start_reports_the_reason(driven: Driver, agent, pieces, words: str) -> None:
    report = driven.online(spec("a", "OCF Agent", pending_timeout_ms=30_000, **agent(**pieces)))

    assert ResourceState.FAILED is report.state
    assert words in report.detail
    # The monitor survives, and the resource starts once its agent is fixed.
    assert ResourceState.ONLINE is driven.online(spec("a", "OCF Agent", **agent())).state


def test_a_hung_start_is_killed_with_its_children(driven: Driver, agent, tmp_path) -> None:
    """The report names the action that hung, even if the probe before the start was slow."""
    values = agent(metadata("1s"), monitor="sleep 0.4; exit 7", start=f"sleep 1000 & echo $! >{tmp_path}/pid; wait")

    report = driven.online(spec("a", "OCF Agent", pending_timeout_ms=3000, **values))

    assert ResourceState.FAILED is report.state
    assert "did not finish within 2700 ms" in report.detail
    wait_until(lambda: not alive(read_pid(tmp_path / "pid")), "what it started is gone")


def test_an_advised_timeout_overrides_a_shorter_pending_timeout(driven: Driver, agent) -> None:
    values = agent(metadata("30s"), start='sleep 3; touch "$OCF_RESKEY_state"')

    assert ResourceState.ONLINE is driven.online(spec("a", "OCF Agent", pending_timeout_ms=2500, **values)).state


def test_an_agent_is_given_at_least_the_default_timeout_in_its_environment(driven: Driver, agent) -> None:
    """Filesystem makes one unmount attempt for every two seconds of its timeout, even in a termination."""
    stop = 'if [ "$OCF_RESKEY_CRM_meta_timeout" -ge 20000 ]; then rm -f "$OCF_RESKEY_state"; fi'
    resource = spec("a", "OCF Agent", **agent(stop=stop))
    assert ResourceState.ONLINE is driven.online(resource).state

    driven.send(TerminateResource(resource=resource.resource, epoch=1))

    assert "" == driven.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail


def test_a_detached_daemon_is_killed_with_the_resource(driven: Driver, agent, tmp_path) -> None:
    """The daemon leaves its session and clears its environment, and its agent reports a successful stop."""
    hidden = f"setsid env -i /bin/sh -c 'echo $$ >{tmp_path}/pid; exec sleep 1000' >/dev/null 2>&1 &"
    resource = spec("a", "OCF Agent", **agent(start=f'{hidden} touch "$OCF_RESKEY_state"'))
    assert ResourceState.ONLINE is driven.online(resource).state
    pid = read_pid(tmp_path / "pid")

    assert "" == take_offline(driven, resource)

    assert not alive(pid)


def test_a_successful_stop_is_not_trusted_while_the_service_runs(driven: Driver, agent, tmp_path) -> None:
    """Stop succeeds and changes nothing. The resource is not offline until the monitor action agrees."""
    lets_go = tmp_path / "lets-go"
    resource = spec("a", "OCF Agent", **agent(stop=f'[ -e {lets_go} ] && rm -f "$OCF_RESKEY_state"; exit 0'))
    assert ResourceState.ONLINE is driven.online(resource).state

    assert "returned 0 (running)" in take_offline(driven, resource)

    lets_go.touch()
    driven.send(TerminateResource(resource=resource.resource, epoch=1))
    driven.wait_state(resource, ResourceState.OFFLINE)


def test_a_successful_stop_is_trusted_after_a_kill(driven: Driver, agent, tmp_path) -> None:
    """An agent with a stale pid file returns an error forever, instead of running or not running."""
    own = f"{tmp_path}/own-pid"
    look = f"[ -e {own} ] || exit 7; kill -0 $(cat {own}) || exit 1"
    stop = f"if kill -0 $(cat {own}); then kill $(cat {own}); rm {own}; fi"
    resource = spec("a", "OCF Agent", **agent(start=f"sleep 1000 & echo $! >{own}", monitor=look, stop=stop))
    assert ResourceState.ONLINE is driven.online(resource).state

    os.kill(read_pid(Path(own)), 9)

    assert "1 (generic error)" in driven.wait_state(resource, ResourceState.FAILED).detail
    driven.send(TerminateResource(resource=resource.resource, epoch=1))
    assert "" == driven.wait_state(resource, ResourceState.OFFLINE, ResourceState.FAILED).detail
    assert ResourceState.ONLINE is driven.online(resource, epoch=2).state


@pytest.mark.parametrize(
    ("told", "pieces", "words"),
    [
        (b"no XML at all", {}, "cannot be used"),
        (metadata().encode("utf-16"), {}, "cannot be used"),
        (metadata(parameters='<parameter name="a;rm b"/>').encode(), {}, "name a parameter 'a;rm b'"),
        (b'<!DOCTYPE x [<!ENTITY a "b">]><resource-agent/>', {}, "define entities"),
        (b"", {"meta": "head -c 1000000000 /dev/zero"}, "prints endless metadata"),
        (b"", {"meta": "exit 3"}, "3 (unimplemented action)"),
        (b"", {"meta": "sleep 1000"}, "did not end within"),
    ],
)
def test_invalid_metadata_are_refused(driven: Driver, agent, monkeypatch, told, pieces, words: str) -> None:
    if words == "did not end within":
        monkeypatch.setattr(program, "METADATA_TIMEOUT_MS", 500)
    values = agent(told, **pieces)

    assert words in "; ".join(call_check(TYPE, values))
    report = driven.online(spec("a", "OCF Agent", pending_timeout_ms=60_000, **values))
    assert ResourceState.FAILED is report.state
    assert words in report.detail


def test_metadata_in_latin_1_are_read(agent) -> None:
    """Only names matter, and these are ASCII."""
    told = metadata(parameters='<parameter name="b"><longdesc>Köln</longdesc></parameter>').encode("latin-1")

    assert () == call_check(TYPE, agent(told) | {"b": "x"})


def test_validation_leaves_no_process(agent, tmp_path) -> None:
    """A background process of validate-all is killed when the action ends."""
    values = agent(validate=f"setsid sleep 1000 & echo $! >{tmp_path}/pid; exit 6")

    assert "6 (not configured)" in "".join(call_check(TYPE, values))
    assert not alive(read_pid(tmp_path / "pid"))


def test_deeper_monitor_checks_count_once_they_have_succeeded(driven: Driver, agent, tmp_path) -> None:
    well = tmp_path / "well"
    look = f'[ -e "$OCF_RESKEY_state" ] || exit 7; [ "$OCF_CHECK_LEVEL" != 10 ] || [ -e {well} ]'
    told = metadata(actions='<action name="monitor" depth="0"/><action name="monitor" depth="10"/>')
    values = agent(told, monitor=look)
    resource = spec("a", "OCF Agent", **values)
    assert ResourceState.ONLINE is driven.online(resource).state
    take_offline(driven, resource)
    driven.send(CloseResource(resource=resource.resource))

    well.touch()
    driven.send(OpenResource(spec=resource))
    assert ResourceState.ONLINE is driven.online(resource, epoch=2).state
    well.unlink()
    assert "1 (generic error)" in driven.wait_state(resource, ResourceState.FAILED).detail


def test_reloadable_parameters_need_no_restart(driven: Driver, agent, tmp_path) -> None:
    """Other parameters wait for the next online."""
    told = metadata(
        parameters='<parameter name="colour" reloadable="1"/><parameter name="size"/>',
        actions='<action name="reload-agent" timeout="5s"/>',
    )
    values = agent(told, validate=f'exit 0 ;;\nreload-agent) echo "$OCF_RESKEY_colour" >{tmp_path}/colour')
    assert ResourceState.ONLINE is driven.online(spec("a", "OCF Agent", colour="red", **values)).state

    driven.send(OpenResource(spec=spec("a", "OCF Agent", colour="blue", **values)))
    driven.wait(ResourceLogged, lambda report: "reloaded without going offline: colour" in report.text)
    assert "blue\n" == (tmp_path / "colour").read_text()

    driven.send(OpenResource(spec=spec("a", "OCF Agent", colour="blue", size="7", **values)))
    driven.wait(ResourceLogged, lambda report: "when it is next brought online: size" in report.text)
    for name, remark in (("colour", Remark.RELOADS), ("size", Remark.CANNOT_RELOAD)):
        check = ConfigCheck(type="OCF Agent", name="a", values={**values, name: "1"}, changed=(name,), online=True)
        assert ([], {remark: ""}) == split_remarks(run_check(OcfAgent, check))


def test_crm_shims_answer_from_local_state(tmp_path) -> None:
    """Covers the node name, setting and reading attributes, and queries that cannot be answered."""
    crm_shims.install_shims(tmp_path)

    def ask(line: str) -> tuple[int, str]:
        environment = {"PATH": f"{tmp_path}:/usr/bin:/bin", "OCF_RESKEY_CRM_meta_on_node": "NODE1"}
        done = subprocess.run(line, shell=True, env=environment, capture_output=True, text=True, check=False)
        return done.returncode, done.stdout.strip()

    assert (0, "NODE1") == ask("crm_node -n")
    assert (0, "1 NODE1 member") == ask("crm_node -l")
    assert 105 == ask("crm_attribute -l reboot --name a --query -q")[0]
    assert (0, "7") == ask("crm_attribute -N NODE1 -l reboot --name a -v 7 && crm_attribute -n a -G --quiet")
    assert (0, 'name="b" host="NODE1" value="x y"') == ask("attrd_updater -p -n b -U 'x y' && attrd_updater -Q -n b")
    assert (0, "5") == ask("crm_master -l reboot -v 5 && crm_master -G -q")
    assert (0, "1") == ask("crm_attribute -D -n a; crm_attribute -G -q -n a -d 1")
    assert (1, "") == ask("crm_mon -1")
    assert "crm_mon -1" == crm_shims.take_unanswered(tmp_path)
    assert "" == crm_shims.take_unanswered(tmp_path)


@pytest.mark.parametrize("answer", ["NOAUTH Authentication required.", "ERR max number of clients reached"])
def test_redis_keeps_running_while_it_turns_its_agent_away(driven: Driver, agent, tmp_path, answer: str) -> None:
    client, calls = tmp_path / "client", tmp_path / "calls"
    client.write_text(f"#!/bin/sh\necho >>{calls}; [ $(wc -l <{calls}) -gt 4 ] || echo {answer}\n")
    client.chmod(0o755)
    (tmp_path / "redis.conf").touch()
    (tmp_path / "redis.sock").touch()
    given = {"client_bin": str(client), "config": str(tmp_path / "redis.conf"), "rundir": str(tmp_path)}
    values = agent(metadata(parameters="".join(f'<parameter name="{name}"/>' for name in given)))
    (tmp_path / "ocf/resource.d/test/own").rename(tmp_path / "ocf/resource.d/test/redis")
    made = spec("a", "OCF Agent", **values | {"Agent": "ocf:test:redis"}, **given)
    assert ResourceState.ONLINE is driven.online(replace(made, looks_alive_interval_ms=50)).state

    (tmp_path / "state").unlink()
    driven.wait_state(made, ResourceState.FAILED)

    assert calls.read_text().count("\n") > 4, "it fails only when the server no longer answers"
