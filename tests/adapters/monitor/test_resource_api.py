"""The resource API beyond starting and stopping, through a real monitor."""

from __future__ import annotations

import os
import pwd
import socket
import textwrap
import time
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.model.monitor_messages import (
    BringOnline,
    EverythingTerminated,
    LeaseExtended,
    LogLevel,
    OpenResource,
    ProviderSpec,
    ResourceLogged,
    SyncSetAnswered,
    SyncSetRequested,
    TakeOffline,
    TerminateEverything,
    TerminateResource,
)
from clussvc.model.settings import CLOUD
from clussvc.model.states import ResourceState, StateChangeReason
from clussvc.system.syscalls import boottime_ms
from tests.adapters.resources.conftest import Driver, spec

AS_ROOT = pytest.mark.skipif(os.geteuid() != 0, reason="only root can start programs as another user")


def script(folder: Path, text: str, **changes: object):
    """Return a script resource with these functions. It is always alive unless they override that."""
    path = folder / f"script{len(list(folder.iterdir()))}.py"
    path.write_text("def is_alive(resource):\n    return True\nlooks_alive = is_alive\n" + textwrap.dedent(text))
    return spec("svc", "Generic Script", ScriptFilepath=str(path), **changes)


def said(driver: Driver) -> str:
    """Return the next informational message that the script logged."""
    return driver.wait(ResourceLogged, lambda each: each.level is LogLevel.INFORMATION).text


# --- Providers --------------------------------------------------------------------------------------------------------


def test_a_resource_can_look_up_its_providers(driver: Driver, tmp_path: Path) -> None:
    """The lookup is by case-insensitive type, nearest first, with a clear error if there is none."""
    near = ProviderSpec(name="IP 1", type="IP Address", private={"Address": "192.0.2.1", "SubnetMask": "24"})
    far = ProviderSpec(name="IP 2", type="IP Address", private={"Address": "192.0.2.2"})
    asking = script(
        tmp_path,
        """
        def online(resource):
            address = resource.provider("ip address")
            every = [each.name for each in resource.providers("IP Address")]
            resource.log_information(f"{address.name} {address.Address} {address.properties['subnetmask']} {every}")
            try:
                address.Adress
            except AttributeError as error:
                resource.log_information(str(error))
            resource.provider("Network Name")
        """,
    )

    report = driver.online(replace(asking, providers=(near, far)))

    told = [each.text for each in driver.reports if isinstance(each, ResourceLogged)]
    assert "IP 1 192.0.2.1 24 ['IP 1', 'IP 2']" == told[0]
    assert "the IP Address 'IP 1' has no property 'Adress'; it has Address, SubnetMask" == told[1]
    assert "'svc' depends on no resource of type Network Name" in report.detail
    assert "cluster resource add-dependency" in report.detail


# --- Waiting ----------------------------------------------------------------------------------------------------------


def test_waiting_outlives_the_pending_timeout(driver: Driver, tmp_path: Path) -> None:
    """``wait_until`` reports progress, so a start may take several times the pending timeout."""
    patient = script(
        tmp_path,
        """
        import time
        def online(resource):
            begun = time.monotonic()
            answer = resource.wait_until(lambda: time.monotonic() - begun > 4.5 and "served", limit_ms=20_000)
            resource.log_information(answer)
        """,
        pending_timeout_ms=2_000,
    )

    report = driver.online(patient)

    assert ResourceState.ONLINE is report.state, report
    assert ["served"] == [each.text for each in driver.reports if isinstance(each, ResourceLogged)]


@pytest.mark.parametrize(
    ("question", "last"),
    [("return 0", "the last result was 0"), ("raise OSError('refused')", "the last error was: OSError: refused")],
)
def test_a_wait_that_times_out_reports_the_last_result(
    driver: Driver, tmp_path: Path, question: str, last: str
) -> None:
    waiting = script(
        tmp_path,
        f"""
        def port_open():
            {question}
        def online(resource):
            resource.wait_until(port_open, limit_ms=300, every_ms=20)
        """,
    )

    assert f"port_open was not true within 0.3 s; {last}" in driver.online(waiting).detail


def test_waiting_ends_at_once_when_the_resource_is_stopped(driver: Driver, tmp_path: Path) -> None:
    """The next check would be due only in a minute. The exit of a process also ends the wait."""
    waiting = script(
        tmp_path,
        """
        def online(resource):
            if resource.Program:
                resource.start_process(["sh", "-c", f"until [ -e {__file__}.waits ]; do sleep 0.05; done; exit 7"])
            def ask():
                resource.log_information("begins")
                if resource.Program:
                    open(f"{__file__}.waits", "w").close()
            try:
                resource.wait_until(ask, limit_ms=600_000, every_ms=60_000)
            finally:
                resource.log_information("ended")
        """,
        pending_timeout_ms=60_000,
        Program=0,
    )
    driver.send(OpenResource(spec=waiting))
    driver.send(BringOnline(resource=waiting.resource, epoch=1))
    assert "begins" == said(driver)
    begun_s = time.monotonic()
    driver.send(TerminateResource(resource=waiting.resource, epoch=1))
    assert "ended" == said(driver)
    driver.wait_state(waiting, ResourceState.OFFLINE)
    assert time.monotonic() - begun_s < 15

    waiting = replace(waiting, private={**waiting.private, "Program": 1})
    assert "ended with exit status 7" in driver.online(waiting).detail
    assert "ended" == said(driver)


# --- Users and limits -------------------------------------------------------------------------------------------------


def run_as(driver: Driver, folder: Path, how: str, command: str) -> str:
    """Run a command with the options ``how``, and return its output."""
    running = script(
        folder,
        f"""
        import os
        def online(resource):
            os.environ["SECRET_OF_ROOT"] = "1"
            resource.log_information(resource.run(["sh", "-c", {command!r}], {how}).output)
        """,
    )
    already = len(driver.reports)
    report = driver.online(running)
    assert ResourceState.ONLINE is report.state, report
    driver.send(TerminateResource(resource=running.resource, epoch=1))
    driver.wait_state(running, ResourceState.OFFLINE)
    (told,) = [each.text for each in driver.reports[already:] if isinstance(each, ResourceLogged)]
    return told


@AS_ROOT
def test_nothing_of_root_stays_with_a_program_of_another_user(driver: Driver, tmp_path: Path) -> None:
    """It keeps neither root's groups, nor its capabilities, nor its environment."""
    account = pwd.getpwnam("daemon")
    groups = " ".join(str(gid) for gid in os.getgrouplist("daemon", account.pw_gid))

    told = run_as(
        driver,
        tmp_path,
        "user='daemon'",
        "id -u; id -g; id -G; grep -c '^Cap\\(Inh\\|Prm\\|Eff\\|Amb\\):.*0000000000000000$' /proc/self/status;"
        ' echo "$HOME $USER ${SECRET_OF_ROOT-none} $CLUSSVC_RESOURCE"',
    ).splitlines()

    assert [str(account.pw_uid), str(account.pw_gid), groups, "4", f"{account.pw_dir} daemon none svc"] == told


@AS_ROOT
def test_a_program_of_another_user_dies_with_the_monitor(driver: Driver, tmp_path: Path) -> None:
    """The parent-death signal survives the change of user."""
    program = "import ctypes; v = ctypes.c_int(); ctypes.CDLL(None).prctl(2, ctypes.byref(v)); print(v.value)"

    assert "9" == run_as(driver, tmp_path, "user='daemon', group='nogroup'", f"exec python3 -c '{program}'")


def test_limits_apply_only_to_the_program(driver: Driver, tmp_path: Path) -> None:
    """Both the soft and the hard limit are set."""
    told = run_as(driver, tmp_path, "limits={'nofile': 77, 'core': 0}", "ulimit -n; ulimit -Hn; ulimit -c")
    assert ["77", "77", "0"] == told.splitlines()
    assert "77" != run_as(driver, tmp_path, "", "ulimit -n")


@AS_ROOT
def test_a_program_sees_a_host_name_of_its_own(driver: Driver, tmp_path: Path) -> None:
    """Neither the monitor nor the next program sees that name."""
    own = socket.gethostname()
    assert "FSONE FSONE" == run_as(driver, tmp_path, "host_name='FSONE', user='daemon'", 'echo "$(uname -n) $HOSTNAME"')
    assert own == run_as(driver, tmp_path, "", "uname -n")


@pytest.mark.parametrize(
    ("how", "trouble"),
    [
        ("user='nosuchuser'", "there is no user 'nosuchuser'"),
        ("group='nosuchgroup'", "there is no user group 'nosuchgroup'"),
        ("limits={'files': 1}", "there is no limit 'files'; there are nofile, nproc, memlock, core, stack"),
        ("limits={'nofile': 'many'}", "the limit nofile is 'many'; give a number, or 'unlimited'"),
    ],
)
def test_a_wrong_user_or_limit_is_named(driver: Driver, tmp_path: Path, how: str, trouble: str) -> None:
    wrong = script(tmp_path, f"def online(resource):\n    resource.start_process(['true'], {how})\n")
    assert trouble in driver.online(wrong).detail


# --- Reloading properties ---------------------------------------------------------------------------------------------


def informed(driver: Driver, text: str) -> None:
    """Wait until exactly this text is logged."""
    driver.wait(ResourceLogged, lambda each: each.text == text)


def test_changed_properties_are_reloaded_without_going_offline(driver: Driver, tmp_path: Path) -> None:
    """The script receives their names. Those that it refuses or fails to reload keep their old value until it stops."""
    store = script(
        tmp_path,
        """
        def reload(resource, changed):
            resource.log_information(f"{list(changed)} Port={resource.Port}")
            if resource.Port == 3:
                raise OSError("no such port")
            return resource.Port != 2
        def offline(resource):
            resource.log_information(f"ends with {resource.Port}")
        """,
        Port=0,
    )
    assert ResourceState.ONLINE is driver.online(store).state

    driver.send(OpenResource(spec=replace(store, private={**store.private, "Port": 1, "Size": 9})))
    informed(driver, "['Port', 'Size'] Port=1")
    informed(driver, "reloaded without going offline: Port, Size")
    driver.send(OpenResource(spec=replace(store, private={**store.private, "Port": 2, "Size": 9})))
    informed(driver, "['Port'] Port=2")
    informed(driver, "this takes effect when it is next brought online: Port")
    # A refused value is not offered with the next change, which would then be refused too.
    driver.send(OpenResource(spec=replace(store, private={**store.private, "Port": 2, "Size": 8})))
    informed(driver, "['Size'] Port=1")
    informed(driver, "reloaded without going offline: Size")
    driver.send(OpenResource(spec=replace(store, private={**store.private, "Port": 3, "Size": 8})))
    failed = driver.wait(ResourceLogged, lambda each: each.level is LogLevel.ERROR).text
    assert "reload failed: reload of the script failed: OSError: no such port" in failed
    assert "it keeps running with the previous values" in failed
    driver.send(TakeOffline(resource=store.resource, epoch=1))
    informed(driver, "ends with 1")
    driver.wait_state(store, ResourceState.OFFLINE)


def test_properties_set_by_the_resource_itself_cause_no_reload(driver: Driver, tmp_path: Path) -> None:
    """The cluster echoes each value, and by then the script may have set a newer one."""
    counter = script(
        tmp_path,
        """
        def online(resource):
            resource.add_property("Count", 1)
            resource.Count = 2
            resource.Count = 1
        def reload(resource, changed):
            resource.log_information(f"{list(changed)} Count={resource.Count}")
        """,
        Port=0,
    )
    assert ResourceState.ONLINE is driver.online(counter).state

    for count, port in ((1, 0), (2, 7), (1, 7), (5, 7)):
        driver.send(OpenResource(spec=replace(counter, private={**counter.private, "Count": count, "Port": port})))
    assert "['Port'] Count=1" == said(driver)
    informed(driver, "['Count'] Count=5")


def test_script_functions_with_other_signatures_are_not_entry_points(driver: Driver, tmp_path: Path) -> None:
    store = script(
        tmp_path,
        """
        def reload(resource):
            resource.log_information("called")
        def prepare_offline(resource, why):
            resource.log_information("called")
        """,
        Port=0,
    )
    assert ResourceState.ONLINE is driver.online(store).state
    driver.send(OpenResource(spec=replace(store, private={**store.private, "Port": 1})))
    assert "a restart is needed to apply Port" == said(driver)
    assert "this takes effect when it is next brought online: Port" == said(driver)
    driver.send(TakeOffline(resource=store.resource, epoch=1))
    assert "" == driver.wait_state(store, ResourceState.OFFLINE).detail
    assert not [each for each in driver.reports if isinstance(each, ResourceLogged) and each.text == "called"]


def test_a_reload_that_hangs_is_a_failure(driver: Driver, tmp_path: Path) -> None:
    """The resource could not be polled while the reload hangs."""
    store = script(
        tmp_path,
        """
        import time
        def reload(resource, changed):
            time.sleep(60)
        """,
        Port=0,
    )
    assert ResourceState.ONLINE is driver.online(store).state
    driver.send(OpenResource(spec=replace(store, private={**store.private, "Port": 1}, pending_timeout_ms=300)))
    assert "reload did not return within its limit" in driver.wait_state(store, ResourceState.FAILED).detail


# --- Going offline ----------------------------------------------------------------------------------------------------


def test_a_pending_timeout_changed_while_online_applies_to_the_stop(driver: Driver, tmp_path: Path) -> None:
    """Administrators raise the timeout before they stop something slow."""
    store = script(tmp_path, "def offline(resource):\n    resource.log_information(str(resource.pending_timeout_ms))")
    assert ResourceState.ONLINE is driver.online(store).state

    driver.send(OpenResource(spec=replace(store, pending_timeout_ms=777_000)))
    driver.send(TakeOffline(resource=store.resource, epoch=1))

    driver.wait_state(store, ResourceState.OFFLINE)
    assert ["777000"] == [each.text for each in driver.reports if isinstance(each, ResourceLogged)]


def test_a_service_can_prepare_while_it_still_serves(driver: Driver, tmp_path: Path) -> None:
    """Offline gets its own timeout however long that takes, and a failure is only logged. Terminate skips the
    preparation, even where ``offline`` has to stand in for it.
    """
    store = script(
        tmp_path,
        """
        import time
        def prepare_offline(resource):
            resource.log_information("prepares")
            time.sleep(1.6)
            raise OSError("no checkpoint")
        def offline(resource):
            time.sleep(1.6)
            resource.log_information("goes offline")
        """,
        pending_timeout_ms=3_000,
    )
    assert ResourceState.ONLINE is driver.online(store).state
    driver.send(TakeOffline(resource=store.resource, epoch=1))
    assert "" == driver.wait_state(store, ResourceState.OFFLINE).detail
    told = [each.text for each in driver.reports if isinstance(each, ResourceLogged)]
    assert ["prepares", "goes offline"] == [told[0], told[-1]]
    assert "prepare_offline failed: prepare_offline of the script failed: OSError: no checkpoint" in told[1]

    already = len(driver.reports)
    assert ResourceState.ONLINE is driver.online(store).state
    driver.send(TerminateResource(resource=store.resource, epoch=1))
    driver.wait_state(store, ResourceState.OFFLINE)
    assert ["goes offline"] == [each.text for each in driver.reports[already:] if isinstance(each, ResourceLogged)]


# --- Reasons ----------------------------------------------------------------------------------------------------------


def test_every_entry_point_knows_why_it_is_called(driver: Driver, tmp_path: Path) -> None:
    """This includes a terminate-all by the monitor."""
    asking = script(
        tmp_path,
        "".join(
            f"def {name}(resource):\n    resource.log_information('{name} ' + resource.reason.value)\n"
            for name in ("open", "online", "prepare_offline", "offline", "terminate")
        ),
    )
    driver.send(OpenResource(spec=asking))
    for epoch, stop in ((1, TakeOffline), (2, TerminateResource)):
        driver.send(BringOnline(resource=asking.resource, epoch=epoch, reason=StateChangeReason.FAILOVER))
        driver.wait_state(asking, ResourceState.ONLINE)
        driver.send(stop(resource=asking.resource, epoch=epoch, reason=StateChangeReason.MOVE))
        driver.wait_state(asking, ResourceState.OFFLINE)
    driver.send(BringOnline(resource=asking.resource, epoch=3))
    driver.wait_state(asking, ResourceState.ONLINE)
    driver.send(TerminateEverything(ticket=9, why="a test"))
    driver.wait(EverythingTerminated)

    told = [each.text for each in driver.reports if isinstance(each, ResourceLogged)]
    start = ["open Failover", "online Failover"]
    stops = [*start, "prepare_offline Move", "offline Move", *start, "terminate Move"]
    assert [*stops, "open Unknown", "online Unknown", "terminate Rundown"] == told[-10:]


LEADER = """
from clussvc.plugin.types.type_info import ResourceTypeInfo
from clussvc.plugin.types.base import ResourceType

class Leader(ResourceType):
    info = ResourceTypeInfo(name="Leader", description="Leads.")
    def online(self):
        copies = self.resource.tell_copies(None)
        self.resource.log_information(f"term {copies.term} with {sorted(copies.nodes)}")
        self.resource.tell_copies({"NODE1", *copies.nodes}, term=copies.term)
    def offline(self):
        pass
    def looks_alive(self):
        return True
    is_alive = looks_alive
"""


def install_leader(tmp_path, monkeypatch, source):
    metadata = tmp_path / "site" / "leader-1.0.dist-info"
    metadata.mkdir(parents=True)
    (tmp_path / "site" / "leader_type.py").write_text(source)
    (metadata / "METADATA").write_text("Metadata-Version: 2.1\nName: leader\nVersion: 1.0\n")
    (metadata / "entry_points.txt").write_text("[clussvc.resource_types]\nLeader = leader_type:Leader\n")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "site"))


def test_a_primary_that_starts_waits_for_the_log_as_long_as_a_stall_is_tolerated(tmp_path, monkeypatch):
    """With a long lease, the coordinator may pause for longer than the usual timeout."""
    impatient = "import clussvc.model.waits as waits\nwaits._COMMIT_MS = waits._RELAY_MS = 5\n"
    install_leader(tmp_path, monkeypatch, impatient + LEADER)
    driver = Driver(tmp_path / "run").start()
    try:
        leader = spec("lead", "Leader")
        driver.send(LeaseExtended(until_ms=boottime_ms() + CLOUD.lease_ms, pause_ms=CLOUD.waits.pause_ms))
        driver.send(OpenResource(spec=leader))
        driver.send(BringOnline(resource=leader.resource, epoch=3))
        for _ in range(2):
            request = driver.wait(SyncSetRequested)
            time.sleep(0.3)  # The stall.
            driver.send(SyncSetAnswered(resource=leader.resource, ticket=request.ticket, term=5))
        driver.wait_state(leader, ResourceState.ONLINE)
    finally:
        driver.finish()


@pytest.mark.parametrize("refusal", ["", "another node leads by now"])
def test_a_primary_waits_for_the_replicated_log(tmp_path, monkeypatch, refusal):
    """Its online call finishes after the second reply, or fails with the log's refusal."""
    install_leader(tmp_path, monkeypatch, LEADER)
    driver = Driver(tmp_path / "run").start()
    try:
        leader = spec("lead", "Leader")
        driver.send(OpenResource(spec=leader))
        driver.send(BringOnline(resource=leader.resource, epoch=3))
        first = driver.wait(SyncSetRequested)
        assert (first.epoch, first.term, first.nodes) == (3, 0, None)
        driver.send(SyncSetAnswered(resource=leader.resource, ticket=first.ticket, nodes=("NODE2",), term=5))
        second = driver.wait(SyncSetRequested)
        assert (second.term, second.nodes) == (5, ("NODE1", "NODE2"))
        driver.send(SyncSetAnswered(resource=leader.resource, ticket=second.ticket, refusal=refusal, term=5))
        ended = driver.wait_state(leader, ResourceState.FAILED if refusal else ResourceState.ONLINE)
        assert refusal in ended.detail
    finally:
        driver.finish()
