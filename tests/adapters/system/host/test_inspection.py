"""Host validation of a machine that consists of a directory of files and stand-ins for its programs."""

from __future__ import annotations

import os
import subprocess
from dataclasses import replace
from pathlib import Path

import pytest

from clussvc.diagnostics.validate.host import network, system
from clussvc.diagnostics.validate.host.facts import HostFacts, Interface, Needs, Platform, Unit
from clussvc.diagnostics.validate.host.report import machine_report
from clussvc.system.host.inspection import read_confinement, read_platform
from clussvc.system.host.networking import with_managers
from clussvc.system.host.reading import HostReader
from clussvc.system.host.restarts import TIMERS, read_restarts

OVERRIDE = (Path(__file__).parents[4] / "packaging/needrestart/clussvc.conf").read_text()
NEEDRESTART = {"usr/sbin/needrestart": "", "etc/needrestart/needrestart.conf": "#$nrconf{restart} = 'l';\n"}
LOCAL = "etc/needrestart/conf.d/local.conf"
APT = {"usr/bin/unattended-upgrade": ""}
DNF = "etc/dnf/automatic.conf"
UNITS = {name: Unit(name=name, enabled=True) for name in TIMERS if "install" not in name}


def machine(root, files, timeout_s=30):
    """Return a reader for these files. Those in ``bin`` are shell scripts."""
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(f"#!/bin/sh\n{text}" if name.startswith("bin/") else text)
        (root / name).chmod(0o755)
    return HostReader(root, path=str(root / "bin"), timeout_s=timeout_s)


def warnings(found):
    found = [each for each in found if each.level != "pass"]
    assert all(each.level == "warning" and each.next_step for each in found)
    return " ".join(each.sentence for each in found)


@pytest.mark.parametrize(
    ("files", "expected"),
    [
        ({}, ""),
        (NEEDRESTART, "needrestart offers to restart clussvc.service"),
        (NEEDRESTART | {LOCAL: "$nrconf{restart} = 'a';"}, "needrestart restarts"),
        (NEEDRESTART | {LOCAL: "$nrconf{restart} = 'l';"}, ""),
        (NEEDRESTART | {LOCAL: OVERRIDE}, ""),
        (NEEDRESTART | {LOCAL: "$nrconf{blacklist_rc} = [qr(^clussvc),];"}, ""),
        (NEEDRESTART | {LOCAL: "$nrconf{override_rc} = {qr(^clussvc) => 1, qr([) => 0};"}, "needrestart offers"),
        (NEEDRESTART | {"etc/apt/apt.conf.d/99needrestart": 'DPkg::Post-Invoke {"x -m u";};'}, "needrestart restarts"),
        (APT | {"bin/apt-config": "echo \"REBOOT='true'\nDAYS='1'\""}, "unattended-upgrades reboots"),
        (APT | {"bin/apt-config": "echo \"REBOOT='true'\nDAYS='0'\""}, ""),
        ({DNF: "[commands]\napply_updates = yes\nreboot = when-needed"}, "dnf-automatic reboots"),
        ({DNF: "[commands]\napply_updates = no\nreboot = when-needed"}, ""),
    ],
)
def test_automatic_restarts(tmp_path, files, expected):
    facts = HostFacts(units=UNITS, restarts=read_restarts(machine(tmp_path, files), UNITS))

    text = warnings(system.restart_findings(facts, Needs()))

    assert text.startswith(expected) if expected else not text


@pytest.mark.covers("automatic-restart")
def test_the_needrestart_remedy_also_exempts_the_units_of_resources(tmp_path):
    host = machine(tmp_path, NEEDRESTART | {LOCAL: ""})
    needs, units = Needs(units={"my-db@a.service": "DB"}), {"my-db@a.service": Unit(name="my-db@a.service")}

    def check():
        return list(system.restart_findings(HostFacts(units=units, restarts=read_restarts(host, {})), needs))

    (before,) = check()
    command = before.next_step.removeprefix("Run: ").replace(">>/etc", ">>etc")
    subprocess.run(["sh", "-c", command], cwd=tmp_path, check=True)

    assert ("clussvc.service, my-db@a.service" in before.sentence, warnings(check())) == (True, "")


@pytest.mark.parametrize(
    ("module", "label", "warns"),
    [
        ({"sys/fs/selinux/enforce": "1"}, "system_u:system_r:unconfined_service_t:s0\0", False),
        ({"sys/fs/selinux/enforce": "1"}, "system_u:system_r:init_t:s0\0", True),
        ({"sys/fs/selinux/enforce": "0"}, "system_u:system_r:init_t:s0\0", False),
        ({"sys/module/apparmor/parameters/enabled": "Y\n"}, "unconfined\n", False),
        ({"sys/module/apparmor/parameters/enabled": "Y\n"}, "strict (enforce)\n", True),
    ],
)
def test_a_confined_service_is_reported(tmp_path, module, label, warns):
    facts = HostFacts(confinement=read_confinement(machine(tmp_path, module | {"proc/self/attr/current": label})))

    assert bool(warnings(system.confinement_findings(facts, Needs()))) == warns


def test_the_remedy_for_debians_policy_names_a_type_that_it_has(tmp_path):
    files = {"sys/fs/selinux/enforce": "1", "proc/self/attr/current": "system_u:system_r:initrc_t:s0\0"}
    facts = HostFacts(confinement=read_confinement(machine(tmp_path, files)))

    (finding,) = system.confinement_findings(facts, Needs())

    assert "SELinuxContext=unconfined_u:unconfined_r:unconfined_t:s0" in finding.next_step


def test_network_manager_is_recognised(tmp_path):
    host = machine(tmp_path, {"run/NetworkManager/x": "", "bin/nmcli": "echo eth0:connected; echo eth1:unmanaged"})
    bare = tuple(Interface(name=f"eth{n}", index=n, subnets=(f"10.{n}.0.0/24",)) for n in (0, 1))
    facts = HostFacts(interfaces=with_managers(host, bare))

    found = network.manager_findings(facts, Needs(floating=("10.0.0.9", "10.1.0.9")))

    assert [each.sentence.split()[0] for each in found] == ["NetworkManager", "Neither"]


def test_a_watchdog_that_systemd_holds_is_reported_without_opening_it(tmp_path):
    host = machine(tmp_path, {"run/systemd/system/x": "", "dev/x": "", "bin/systemctl": "echo RuntimeWatchdogUSec=30s"})
    os.mkfifo(tmp_path / "dev/watchdog0")  # Opening it would block.
    facts = HostFacts(platform=read_platform(host, "/dev/watchdog0", generation_id=False))

    assert "systemd holds" in warnings(system.watchdog_findings(facts, Needs(watchdog="/dev/watchdog0", fenced=True)))
    assert not warnings(system.watchdog_findings(facts, Needs(watchdog="/dev/watchdog1", fenced=True)))


def test_a_missing_watchdog_matters_unless_the_node_is_fenced_otherwise():
    cases = (Needs(), Needs(fenced=True), Needs(fenced=True, watchdog="/dev/watchdog"))

    assert [bool(warnings(system.watchdog_findings(HostFacts(), each))) for each in cases] == [True, False, True]


def test_a_virtual_machine_needs_a_generation_id():
    kvm = Platform(hypervisor="kvm")
    cases = (kvm, Platform(hypervisor="vmware"), replace(kvm, generation_id=True), Platform(hypervisor=""))

    found = [warnings(system.hypervisor_findings(HostFacts(platform=each), Needs())) for each in cases]

    assert list(map(bool, found)) == [True, True, False, False]


def test_a_program_that_hangs_is_reported(tmp_path):
    host = machine(tmp_path, {"bin/nft": "exec sleep 100"}, timeout_s=0.05)

    assert host.run("nft", "list") is None
    found = machine_report(HostFacts(failures=tuple(host.failures)), Needs())
    assert "'nft list' did not finish" in warnings(found)
    assert "firewall" not in [each.area for each in found]


@pytest.mark.parametrize(
    ("program", "claim"),
    [
        ("nmcli", "Neither systemd-networkd nor NetworkManager"),
        ("apt-config", "No automatic restart or reboot"),
        ("systemd-detect-virt", "No hypervisor"),
    ],
)
def test_nothing_is_reported_as_absent_if_the_program_that_would_find_it_fails(tmp_path, program, claim):
    def report(name, script):
        files = {"run/NetworkManager/x": "", "usr/bin/unattended-upgrade": "", f"bin/{program}": script}
        host = machine(tmp_path / name, files)
        facts = HostFacts(
            interfaces=with_managers(host, (Interface(name="eth0", index=1, subnets=("10.0.0.0/24",)),)),
            units={},
            restarts=read_restarts(host, {each: Unit(name=each, active=True) for each in TIMERS}),
            platform=read_platform(host, "/dev/watchdog", generation_id=False),
            failures=tuple(host.failures),
        )
        return " ".join(each.sentence for each in machine_report(facts, Needs(floating=("10.0.0.9",))))

    assert claim in report("working", "echo none")
    assert claim not in report("failing", "exit 3")
