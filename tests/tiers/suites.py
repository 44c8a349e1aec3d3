"""The suites of each tier. They run one after another, so that computation never competes with real deadlines."""

from __future__ import annotations

import os
from dataclasses import dataclass

TIERS = ("default", "system", "all")
SEED_VARIABLE = "CLUSSVC_SEED"
WORKERS_MAX = 8
"""More workers would wait for the disk and for the longest file."""


@dataclass(frozen=True)
class Suite:
    """One row of the summary. Without a ``script``, it consists of the tests whose directory or marker names it."""

    name: str
    tier: str
    contents: str
    minutes: float = 1
    """A sweep's time budget. For other suites, a rough estimate on two cores that applies until a pass is recorded."""
    is_sweep: bool = False
    """Whether its script takes ``--minutes``, and a seed in ``SEED_VARIABLE``."""
    packages: str = ""
    """The function ``missing_for_NAME`` of script/lib.sh that lists its servers. Tests need root to start them."""
    has_deadlines: bool = False
    """Whether its tests mostly wait for real processes. Only these are repeated after a timeout."""
    script: tuple[str, ...] = ()
    script_defaults: tuple[str, ...] = ()
    """The arguments of the script, unless the user gives some."""
    needs_root: bool = False
    records_tests: bool = True
    """Whether it is one pytest run on this machine, which can continue after its last completed file."""

    @property
    def can_run_whole(self) -> bool:
        """Whether this user has the privileges for all its tests."""
        return os.geteuid() == 0 or not (self.needs_root or self.packages)

    @property
    def workers(self) -> int:
        if chosen := os.environ.get("CLUSSVC_TEST_WORKERS"):
            if not chosen.isdecimal() or not int(chosen):
                raise SystemExit(f"test: CLUSSVC_TEST_WORKERS is {chosen!r}; set it to a positive number or unset it")
            return int(chosen)
        cores = len(os.sched_getaffinity(0))
        return min(2 * cores if self.has_deadlines else cores, WORKERS_MAX)


def _with_servers(name: str, tier: str, contents: str, minutes: int) -> Suite:
    return Suite(name, tier, contents, minutes, has_deadlines=True, packages="all_tests")


def _scripted(name: str, contents: str, minutes: int, **details) -> Suite:
    details.setdefault("script", (f"script/test-{name}",))
    return Suite(name, "all", contents, minutes, needs_root=True, **details)


def _emulated(name: str, contents: str, minutes: int, *options: str) -> Suite:
    script = ("script/test-kernels", *options)
    contents += " in an emulated machine"
    return _scripted(name, contents, minutes, script=script, packages="all_tests", records_tests=False)


def _mirrored(name: str, contents: str, minutes: int, keywords: str) -> Suite:
    tests = ("tests/machines/test_mirrored_disk.py", "tests/machines/test_volume.py", "-k", keywords)
    return _scripted(name, contents, minutes, script=("script/test-machines",), script_defaults=tests)


def _on_debian_13(name: str, tier: str, minutes: int) -> Suite:
    return _scripted(
        name,
        f"the {tier} tier on Debian 13",
        minutes,
        script=("script/test-distribution",),
        script_defaults=("trixie", tier, "--no-record"),
        records_tests=False,
    )


def _simulated(name: str, contents: str, minutes: int) -> Suite:
    return Suite(name, "all", contents, minutes, script=("script/soak", f"--{name}"), records_tests=False)


def _sweep(name: str, contents: str, minutes: int, script: str, **details) -> Suite:
    return Suite(name, "all", contents, minutes, script=(script,), is_sweep=True, records_tests=False, **details)


_MIRROR_FAULTS = "failed_disk or split_brain or held_write"
SUITES = (
    Suite("unit", "default", "linters, types, unit tests, scenarios and short simulations", 3),
    Suite("loopback", "default", "threads, sockets and a real three-node failover", 1, has_deadlines=True),
    Suite("simulation", "system", "simulated faults, regression seeds, and mutations for each safety rule", 3),
    Suite("exhaustive", "system", "every interruption of each operation, large and random inputs, slow tools", 2),
    Suite("compatibility", "system", "commands and formats beside the previous release; the wheel", 2),
    _with_servers("services", "system", "a client and a fault for each service, the console, an upgrade", 10),
    Suite("scale", "all", "patching with 2,000 groups and with 64 nodes", 3),
    _with_servers("adapters", "all", "the longest tests of resource types", 9),
    _with_servers("console", "all", "the other pages of the console, in a browser", 3),
    _with_servers("cluster", "all", "the other tests of real clusters", 19),
    _with_servers("releases", "all", "clusters with the previous release; stored data of all", 40),
    _with_servers("guides", "all", "every guide, command by command", 8),
    _with_servers("mariadb", "all", "faults, settings and adoption of replicated MariaDB", 3),
    _scripted(
        "mariadb-11",
        "the MariaDB tests with version 11.8, on Debian 13",
        10,
        script=("script/test-mariadb", "--11.8"),
        records_tests=False,
    ),
    _scripted("postgresql", "settings, backups, restores and upgrades of PostgreSQL", 19, packages="postgresql"),
    _scripted("sites", "routed networks, sites, witnesses and mocks of cloud APIs", 30, packages="sites"),
    _scripted("file-servers", "SMB, NFS and Active Directory", 26, packages="file_servers"),
    _scripted("migration", "imports from real Pacemaker and keepalived; PAF and Galera", 22, packages="migration"),
    _scripted("ansible", "the Ansible collection", 10),
    _scripted("packages", "the release artifacts, installed on Debian 12 and 13", 40),
    _emulated("kernels", "SCSI, NFS, the packet filter and cgroup limits", 25),
    _emulated("volumes", "LVM, LUKS and growing disks", 20, "--volumes"),
    _emulated("multipath", "disks with several paths", 20, "--multipath"),
    _emulated("apparmor", "the resource types under AppArmor", 33, "--apparmor"),
    _mirrored("machines", "the Mirrored Disk and volumes on two emulated machines", 40, f"not ({_MIRROR_FAULTS})"),
    _mirrored("mirror-faults", "failed disks and split brain of the Mirrored Disk", 25, _MIRROR_FAULTS),
    _scripted(
        "application",
        "Gitea on a volume and PostgreSQL, through power cuts and a failed upgrade",
        60,
        script=("script/test-machines",),
        script_defaults=("--exitfirst", "tests/machines/test_packaged_application.py"),
    ),
    _scripted(
        "self-fencing",
        "watchdogs, sysrq and pauses on two emulated machines",
        12,
        script=("script/test-machines",),
        script_defaults=("--exitfirst", "tests/machines/test_self_fencing.py"),  # The tests build on each other.
    ),
    _scripted(
        "nfs-witness",
        "a witness on an NFS share, chosen in the console of two emulated machines",
        5,
        script=("script/test-machines",),
        script_defaults=("tests/machines/test_nfs_witness.py",),
    ),
    _scripted("hosts", "the .deb on two emulated Debian 13 machines with SELinux", 45),
    _on_debian_13("distribution", "default", 15),
    _on_debian_13("distribution-system", "system", 40),
    _simulated("mutations", "known bugs that the simulator must catch", 24),
    _simulated("largest", "a simulated cluster of 64 nodes", 3),
    _sweep("fuzz", "random inputs for each C parser", 30, "script/fuzz"),
    _sweep("soak", "random scenarios in the simulator", 30, "script/soak"),
    _sweep("torture", "random faults in five real nodes", 30, "script/torture", packages="all_tests"),
    _sweep("mirror-soak", "random power and link failures of a mirror", 30, "script/test-machines", needs_root=True),
)
PYTEST_SUITES = tuple(suite.name for suite in SUITES if not suite.script)


def select(name: str) -> list[Suite]:
    """Return the suites that the name of a tier or suite stands for. ``all`` includes the other two tiers."""
    return [suite for suite in SUITES if name in ("all", suite.tier, suite.name)]
