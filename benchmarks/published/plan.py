"""The parts of a run. The most important come first.

Every part of the README's table runs alone. A stage with several parts has only outages that consist of timeouts, or
costs that are measured in processor time. ``tables.method`` describes this to the reader.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from benchmarks.bulk import subjects as bulk
from benchmarks.faults.catalogue import PARTIAL
from benchmarks.filter import farm, frames
from benchmarks.pauses.trials import SLOW_START_S
from benchmarks.published import measurements
from benchmarks.published.runner import Part, Stage
from tests.releases.released import PREVIOUS

ROUNDS: Final = 5
WEB_FAULTS: Final = tuple(PARTIAL)
DATABASE_FAULTS: Final = ("isolated", "pair-cut", "no-tcp", "loss")
"""A trial of Patroni takes a minute, so the databases get the faults that are hardest for either product."""

PACEMAKER: Final = ("pacemakerd", "corosync")
QDEVICE: Final = (*PACEMAKER, "corosync-qdevice", "corosync-qnetd")
KEEPALIVED: Final = ("keepalived",)
POSTGRESQL: Final = ("psql",)
PATRONI: Final = ("patroni", "etcd", "psql")
MARIADB: Final = ("mariadbd", "mariadb-backup")
MACHINES: Final = ("systemd-nspawn", "dpkg-scanpackages", "psql", "gunicorn")


def _web(
    name: str, expected_s: int, contender: str, faults: str, programs=(), rounds: int = ROUNDS, commit: str = ""
) -> Part:
    arguments = {"contender": contender, "faults": faults.split(), "commit": commit}
    return Part(name, expected_s, measurements.web, rounds, arguments, programs)


def _postgresql(name: str, expected_s: int, contender: str, faults: str, programs: tuple[str, ...]) -> Part:
    arguments = {"contender": contender, "faults": faults.split()}
    return Part(name, expected_s, measurements.postgresql, ROUNDS, arguments, programs)


def _mariadb(name: str, expected_s: int, contender: str, faults: str, programs=(), rounds: int = ROUNDS) -> Part:
    arguments = {"contender": contender, "faults": faults.split()}
    return Part(name, expected_s, measurements.mariadb, rounds, arguments, (*MARIADB, *programs))


def _pauses(name: str, expected_s: int, sequences: str, rounds: int = 1, *, slow: bool = False) -> Part:
    """The last word of the name is the product."""
    product = name.rpartition("-")[2]
    arguments = {"contender": product, "sequences": sequences.split(), "start_s": SLOW_START_S if slow else 0}
    programs = {"pacemaker": PACEMAKER, "keepalived": KEEPALIVED}.get(product, ())
    return Part(name, expected_s, measurements.pauses, rounds, arguments, programs)


def _partial(name: str, expected_s: int, contender: str, faults, programs=(), *, coordinates: bool = False) -> Part:
    arguments = {"contender": contender, "faults": faults, "coordinates": coordinates}
    return Part(name, expected_s, measurements.partial_faults, len(faults), arguments, ("nft", "cc", *programs))


def _idle(product: str, programs: tuple[str, ...] = ()) -> Part:
    return Part(f"idle-{product}", 80, measurements.idle_node, 2, {"product": product}, programs)


def _releases() -> Iterator[Stage]:
    """Yield the same faults for this release and the previous one, directly after each other."""
    commits = {"current": "", "previous": PREVIOUS.commit}
    for age, commit in commits.items():
        yield [_web(f"release-program-{age}", 40, "clussvc-lan-program", "crash", commit=commit)]
    for age, commit in commits.items():
        yield [_web(f"release-script-{age}", 55, "clussvc-lan", "crash server", commit=commit)]
    for age, commit in commits.items():
        yield [_postgresql(f"release-postgresql-{age}", 50, f"lan@{commit}" if commit else "lan", "crash", POSTGRESQL)]


SUBJECTS: Final[dict[str, tuple[Stage, ...]]] = {
    "bulk": (
        [Part("bulk-clussvc", 150, bulk.clussvc, 1)],
        [Part("bulk-pacemaker", 240, bulk.pacemaker, 1, programs=PACEMAKER)],
    ),
    "release": tuple(_releases()),
    "standby": (
        [
            _web("standby-clussvc", 70, "clussvc-checked-address", "crash server"),
            _web("standby-keepalived", 70, "keepalived-1", "crash server", KEEPALIVED),
        ],
    ),
    "idle": (
        [
            _idle("clussvc"),
            _idle("pacemaker", PACEMAKER),
            _idle("keepalived", KEEPALIVED),
            Part("idle-addresses", 60, bulk.idle_addresses, 3),
        ],
    ),
    "recovery": ([Part("recovery", 540, bulk.recovery, 1)],),
    "filter": (
        [Part("filter-frames", 50, frames.measure, 7)],
        [Part("filter-one-host", 80, farm.one_host, 11, programs=("nginx", "wrk"))],
        [Part("filter-haproxy", 70, farm.beside_haproxy, 11, programs=("nginx", "wrk", "haproxy"))],
    ),
}
"""Parts whose tables use no others, so that they can be measured again without the rest."""


def parts_of(*subjects: str) -> list[str]:
    """Return the names of the parts of some subjects."""
    return [part.name for subject in subjects for stage in SUBJECTS[subject] for part in stage]


PLAN: Final[tuple[Stage, ...]] = (
    [_postgresql("postgresql", 160, "auto", "crash move pause", POSTGRESQL)],
    [_postgresql("patroni-sync", 450, "patroni-sync", "crash move pause", PATRONI)],
    [_pauses("light-clussvc", 90, "crash pause", ROUNDS)],
    [_pauses("light-pacemaker", 160, "crash pause", ROUNDS)],
    [_pauses("light-keepalived", 70, "crash pause", ROUNDS)],
    [_pauses("slow-clussvc", 160, "crash pause", 3, slow=True)],
    [_pauses("slow-pacemaker", 180, "crash pause", 3, slow=True)],
    [_web("web", 85, "clussvc-auto", "crash move")],
    [_web("witness", 50, "clussvc-witness", "crash")],
    [_mariadb("mariadb", 120, "clussvc", "crash move")],
    [
        _postgresql("patroni-async", 260, "patroni", "crash", PATRONI),
        _postgresql("patroni-tuned", 200, "patroni-tuned", "crash", PATRONI),
        _mariadb("mariadb-pacemaker", 240, "pacemaker", "crash", PACEMAKER, rounds=3),
        _web("pacemaker-qdevice", 160, "pacemaker-qdevice", "crash", QDEVICE),
    ],
    [
        _partial("partial-postgresql", 130, "clussvc-postgresql", DATABASE_FAULTS, POSTGRESQL),
        _partial("partial-patroni-sync", 300, "patroni-sync", DATABASE_FAULTS, PATRONI),
        _partial("partial-patroni-async", 240, "patroni", DATABASE_FAULTS, PATRONI),
    ],
    [
        _partial("partial", 260, "clussvc", WEB_FAULTS),
        _partial("partial-coordinator", 260, "clussvc", WEB_FAULTS, coordinates=True),
        _partial("partial-pacemaker", 330, "pacemaker", WEB_FAULTS, PACEMAKER),
        _partial("partial-keepalived", 190, "keepalived", WEB_FAULTS, KEEPALIVED),
    ],
    [
        _pauses("silence-clussvc", 90, "silences", slow=True),
        _pauses("silence-pacemaker", 150, "silences", slow=True),
        _pauses("silence-keepalived", 60, "silences"),
    ],
    [
        _pauses("slow-trace-clussvc", 170, "trace", slow=True),
        _pauses("slow-trace-pacemaker", 210, "trace", slow=True),
        _pauses("light-trace-clussvc", 80, "trace"),
        _pauses("light-trace-pacemaker", 125, "trace"),
        _pauses("light-trace-keepalived", 80, "trace"),
    ],
    [
        _pauses("after-pause-clussvc", 50, "crash-after-pause", 3),
        _pauses("after-pause-pacemaker", 90, "crash-after-pause", 3),
        _pauses("after-pause-keepalived", 45, "crash-after-pause", 3),
    ],
    [
        Part("stalls", 70, measurements.stalls, 4, {"subject": "clussvc"}),
        Part("stalls-pacemaker", 110, measurements.stalls, 4, {"subject": "pacemaker"}, PACEMAKER),
    ],
    [_web("pacemaker-move", 60, "pacemaker-default", "move", PACEMAKER)],
    [_web("keepalived-move", 30, "keepalived-1", "move", KEEPALIVED)],
    [_web("web-fast", 30, "clussvc-fast", "crash")],
    [_web("address-fast", 30, "clussvc-fast-address", "crash")],
    [_web("keepalived-tuned", 25, "keepalived-0.1", "crash", KEEPALIVED)],
    [_web("pacemaker-tuned", 70, "pacemaker-tuned", "crash", PACEMAKER)],
    [Part("updates", 35, measurements.updates, ROUNDS, programs=("etcd",))],
    [Part("lost-host", 40, measurements.lost_host, 3)],
    [Part("planner", 20, measurements.planner, 3, programs=PACEMAKER)],
    [_web("quorum-disk", 35, "clussvc-disk", "crash", ("tgtd",), rounds=3)],
    [Part("deployment", 190, measurements.deployments, 3, {"scenarios": ["good"]}, MACHINES)],
    [Part("patching", 180, measurements.deployments, 1, {"scenarios": ["exits", "patch"]}, MACHINES)],
    *(stage for stages in SUBJECTS.values() for stage in stages),
)
