"""The suites of each tier. They run one after another, so that computation never competes with real deadlines."""

from __future__ import annotations

import os
from dataclasses import dataclass

TIERS = ("default", "system", "all")
WORKERS_MAX = 8
"""More workers would wait for the disk and for the longest file."""


@dataclass(frozen=True)
class Suite:
    """One row of the summary. Without a ``script``, it consists of the tests whose directory or marker names it."""

    name: str
    tier: str
    contents: str
    has_deadlines: bool = False
    """Whether its tests mostly wait for real processes. Only these are repeated after a timeout."""
    script: tuple[str, ...] = ()
    script_defaults: tuple[str, ...] = ()
    """The arguments of the script, unless the user gives some."""
    needs_root: bool = False
    records_tests: bool = True
    """Whether it is one pytest run on this machine, which can continue after its last completed file."""

    @property
    def workers(self) -> int:
        if chosen := os.environ.get("CLUSSVC_TEST_WORKERS"):
            if not chosen.isdecimal() or not int(chosen):
                raise SystemExit(f"test: CLUSSVC_TEST_WORKERS is {chosen!r}; set it to a positive number or unset it")
            return int(chosen)
        cores = len(os.sched_getaffinity(0))
        return min(2 * cores if self.has_deadlines else cores, WORKERS_MAX)


def _scripted(name: str, contents: str, **details) -> Suite:
    return Suite(name, "all", contents, script=(f"script/test-{name}",), needs_root=True, **details)


def _sweep(name: str, contents: str, *script: str) -> Suite:
    return Suite(name, "all", contents, script=script, records_tests=False)


SUITES = (
    Suite("unit", "default", "linters, types, unit tests, scenarios and short simulations"),
    Suite("loopback", "default", "threads, sockets and a real three-node failover", has_deadlines=True),
    Suite("simulation", "system", "regression seeds, and a sample of mutations for each safety rule"),
    Suite("compatibility", "system", "commands and formats beside earlier releases; the wheel"),
    Suite("services", "system", "a client and a fault for each service, the console, an upgrade", has_deadlines=True),
    Suite("adapters", "all", "the longest tests of resource types", has_deadlines=True),
    Suite("console", "all", "the other pages of the console, in a browser", has_deadlines=True),
    Suite("cluster", "all", "the other tests of real clusters", has_deadlines=True),
    Suite("releases", "all", "clusters of every earlier release", has_deadlines=True),
    Suite("guides", "all", "every guide, command by command", has_deadlines=True),
    Suite("mariadb", "all", "faults, settings and adoption of replicated MariaDB", has_deadlines=True),
    _scripted("postgresql", "settings, backups, restores and upgrades of PostgreSQL"),
    _scripted("sites", "routed networks, sites, witnesses and mocks of cloud APIs"),
    _scripted("file-servers", "SMB, NFS and Active Directory"),
    _scripted("migration", "imports from real Pacemaker and keepalived; PAF and Galera"),
    _scripted("ansible", "the Ansible collection"),
    _scripted("packages", "the release artifacts, installed on Debian 12 and 13"),
    _scripted("kernels", "SCSI, multipath, LVM and NFS in an emulated machine", records_tests=False),
    _sweep("apparmor", "the resource types under AppArmor in an emulated machine", "script/test-kernels", "--apparmor"),
    _scripted("machines", "the Mirrored Disk on two emulated machines"),
    _scripted("pythons", "unit tests and a failover on Python 3.11 to 3.14", records_tests=False),
    _scripted("distribution", "the first two tiers on Debian 13", script_defaults=("trixie",), records_tests=False),
    _sweep("fuzz", "a million inputs for each C parser", "script/fuzz"),
    _sweep("mutations", "known bugs that the simulator must catch", "script/soak", "--mutations"),
    _sweep("soak", "ten thousand simulator seeds", "script/soak"),
    _sweep("torture", "half an hour of faults in five real nodes", "script/torture"),
)
PYTEST_SUITES = tuple(suite.name for suite in SUITES if not suite.script)


def select(name: str) -> list[Suite]:
    """Return the suites that the name of a tier or suite stands for. ``all`` includes the other two tiers."""
    return [suite for suite in SUITES if name in ("all", suite.tier, suite.name)]
