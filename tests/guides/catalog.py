"""Table of the guides that are run, with the prerequisites of each and every deviation from its text.

``setup``, ``cleanup`` and ``reset`` use the markup of the pages. ``$FILES`` is the directory of stand-ins beside this
module. Guides that share a lab are adjacent in ``GUIDES``, but each can also run alone.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import Path

from clussvc.plugin.commands.templates import SCRIPTS
from tests.cluster.timing import LONG_LEASE
from tests.docs.pages import DOCS, section_span


@dataclass(frozen=True, slots=True, kw_only=True, eq=False)
class Guide:
    """One page and the way to run it."""

    page: str
    """The page, or one of its sections as in ``how-to/quorum.md#dynamic-quorum``."""
    without: str = ""
    """The anchor of a section that another guide runs."""
    until: str = ""
    """The anchor of the section at which the page turns to other tasks."""
    after: Guide | None = None
    """The guide whose result this one builds on. Without one, it gets a new lab."""
    needs: tuple[str, ...] = ()
    """Programs and paths without which the test is skipped."""
    setup: str = ""
    """Steps that provide what the page lists as prerequisites."""
    substitutions: Mapping[str, str] = field(default_factory=dict)
    """Text to replace in commands, for things that the lab does not have."""
    cleanup: str = ""
    reset: str = ""
    """Steps that restore the result of this guide after another guide has built on it."""
    destructive: bool = False
    """Whether the guide changes the cluster in a way that ``reset`` does not undo."""

    @property
    def path(self) -> Path:
        return DOCS / self.page.partition("#")[0]

    @property
    def name(self) -> str:
        return self.page.partition("#")[2] or self.path.stem

    @property
    def text(self) -> str:
        """The page, with empty lines in place of the sections that are not run."""
        text = self.path.read_text()
        if self.until:
            text = text[: section_span(text, self.until)[0]]
        if self.without:
            text = _emptied(text, *section_span(text, self.without))
        if anchor := self.page.partition("#")[2]:
            start, end = section_span(text, anchor)
            text = _emptied(text[:end], 0, start)
        return text

    @property
    def root(self) -> Guide:
        """The guide that created the lab."""
        return self.after.root if self.after else self

    @property
    def all_needs(self) -> tuple[str, ...]:
        return (*self.needs, *(self.after.all_needs if self.after else ()))


def _emptied(text: str, start: int, end: int) -> str:
    return text[:start] + "\n" * text.count("\n", start, end) + text[end:]


def run(machines: str, *commands: str) -> str:
    """Return the markup that runs these commands. ``machines`` may be followed by options."""
    return "".join(f"<!-- run {machines} $ {command} -->\n" for command in commands)


def new_lab(options: str) -> str:
    """Return the markup that does what ``script/lab up`` does, with a server that starts services more cheaply."""
    serve = f"mkdir $CLUSSVC_LAB && (cd $FILES/../../.. && setsid --fork $LAB_SERVER serve {options})"
    return run("host", serve) + run("host wait", "script/lab status")


def disks(*names: str) -> str:
    """Return the markup that creates files in place of shared disks, each with a file system."""
    return run("NODE1", *(f"mkfs.ext4 -qF /srv/shared/{name} 256M" for name in names))


NODES = "NODE1 NODE2 NODE3"
DISK_NEEDS = ("mkfs.ext4", "/dev/loop-control")
DISK_FILES = {"/dev/disk/by-id/": "/srv/shared/"}
# Without systemd, Generic Service runs the init script of the same name.
MYAPP = run(NODES, "install $FILES/myapp /etc/init.d/")
HAPROXY = {
    "systemctl restart haproxy": "haproxy -D -n 100 -f /run/haproxy.cfg -p /run/haproxy.pid",
    "systemctl stop haproxy": "sh $FILES/stop-daemon haproxy",
}

LAB = Guide(page="getting-started/lab.md", substitutions={"--cluster": "--cluster loopback"})

QUICKSTART = Guide(
    page="getting-started/quickstart.md",
    needs=("curl",),
    # NODE4 is no member. It plays the DNS server, an external database, and the machine that joins later.
    setup=new_lab("--nodes 4 --networks 2"),
    substitutions={"cluster create PAYROLL ": f"cluster create PAYROLL --profile {LONG_LEASE} "}
    | {command: f"{command} --min-healthy 1s" for command in ("deploy web.yaml", "deploy rollback WEB")},
    cleanup=run("NODE1", "cluster /export:quickstart.yaml"),
    reset=run("NODE1 wait exit=0,3", "cluster /apply:quickstart.yaml /prune /yes")
    + run("NODE1 wait expect='WEB +NODE1 +Online'", "cluster group WEB /online:NODE1 /wait:60"),
)


def on_quickstart(page: str, **details) -> Guide:
    """Return a guide that starts from the three nodes and the group WEB of the quickstart."""
    return Guide(page=page, after=QUICKSTART, **details)


REPLICATION = on_quickstart(
    "postgresql/replication.md",
    until="choose-the-durability-of-commits",
    needs=("psql", "/usr/lib/postgresql"),
    # The page only mentions that readers can use a load-balanced address.
    cleanup=run(
        "NODE1",
        "nlb create READERS /ip:10.77.0.52 /mask:255.255.255.0 /hosts:NODE1,NODE2,NODE3 "
        '/rule:"All 5432 TCP Multiple None probe=tcp"',
        "cluster group start READERS --wait",
    )
    + run(
        "client wait expect=17", "psql 'postgresql://shop:secret@10.77.0.52/shop?connect_timeout=2' -c 'table orders'"
    )
    + run("NODE1", "cluster group stop READERS --wait"),
)

MARIADB_NEEDS = ("mariadbd", "mariadb-backup")
MARIADB_LAB = run("host", "script/lab up --cluster vm")
MARIADB_STEPS = Guide(
    page="how-to/mariadb.md",
    until="mariadb-backups-and-point-in-time-recovery",
    needs=MARIADB_NEEDS,
    without="adopt-an-existing-server",
    setup=MARIADB_LAB,
)

BACKUP = on_quickstart("operations/backup-and-restore.md", until="application-backups", destructive=True)

SHARED_DISK_DATABASE = Guide(
    page="postgresql/shared-disk.md",
    needs=(*DISK_NEEDS, "psql", "/usr/lib/postgresql"),
    setup=new_lab("--nodes 2")
    + run(
        "NODE1",
        "truncate -s 256M /srv/shared/data-disk",
        f"cluster create PAYROLL --profile {LONG_LEASE} --address 10.77.0.11 --quorum /srv/shared/quorum-disk",
        "systemctl enable --now clussvc",
    )
    + run("NODE1 member save='TOKEN:(clj1-\\S+)'", "cluster node add NODE2")
    + run("NODE2", "cluster join TOKEN --node NODE2 --address 10.77.0.12", "systemctl enable --now clussvc")
    + run("NODE2 member", "true"),
    substitutions=DISK_FILES,
)
MARIADB_BACKUPS = Guide(
    page="how-to/mariadb.md#mariadb-backups-and-point-in-time-recovery", needs=MARIADB_NEEDS, after=MARIADB_STEPS
)


def django_release(number: int, *, sql: str = "", checks: str = "") -> str:
    """Return the markup that packs and deploys a release with a migration."""
    pack = f"sh $FILES/next-release {number} '{sql}' && tar -czf releases/{number}.tar.gz -C project ."
    deploy = f"cluster deploy shop.yaml --var RELEASE={number} --min-healthy 1s"
    return run("NODE1", pack) + run(f"NODE1 {checks}", deploy)


SHOP_STATE = "{ cluster config export; pgrep -u shop; }"
SHOP_QUERY = "psql -h /var/lib/postgresql/SHOPDB -U postgres shop -Atc"
DJANGO = on_quickstart(
    "how-to/django.md",
    needs=(
        "nginx",
        "openssl",
        "/usr/lib/postgresql",
        *(f"/usr/lib/python3/dist-packages/{name}" for name in ("django", "gunicorn", "psycopg2")),
    ),
    setup=run(
        "NODE1",
        "cp -r $FILES/django project && sh $FILES/next-release 1 && sh $FILES/shop-certificate 1",
        "mkdir releases; /usr/bin/python3 -m http.server 8099 --directory releases & RELEASE_SERVER=$!",
    ),
    # The page has started the load, and has shipped the first of ten releases.
    cleanup="".join(django_release(number) for number in range(3, 12))
    + run(NODES, f"{SHOP_STATE} >/run/before")
    + django_release(12, sql="select 1 / 0", checks="exit=1 expect='division by zero'")
    + run(NODES, f"{SHOP_STATE} >/run/after", "diff /run/before /run/after")
    + run("NODE1 expect=column_11 reject=column_12", f"{SHOP_QUERY} '\\d orders'")
    + run("NODE1", "cluster status SHOP --check", "cluster status JOBS --check")
    + run("client expect='from 11 releases on 3 nodes, 0 failures'", "touch stop; wait $!; cat load")
    + run("NODE1 wait expect=^t$", f"{SHOP_QUERY} 'select bool_and(shipped) from orders'")
    + run("NODE1", "kill $RELEASE_SERVER"),
)

GUIDES = (
    LAB,
    QUICKSTART,
    on_quickstart(
        "getting-started/your-application.md",
        needs=("psql", "/usr/lib/postgresql"),
        substitutions={"deploy hello.yaml": "deploy hello.yaml --min-healthy 1s"},
    ),
    on_quickstart("operations/changes.md#moving-starting-and-stopping-groups"),
    on_quickstart("operations/maintenance.md", until="patch-and-reboot-the-nodes"),
    on_quickstart("operations/changes.md#changing-properties"),
    on_quickstart("operations/configuration-as-code.md", until="ansible"),
    on_quickstart(
        "operations/deployments.md",
        until="deploy-from-ci",
        substitutions={"cluster deploy farm.yaml": "cluster deploy farm.yaml --min-healthy 1s"}
        | {command: f"{command} --min-healthy 1s" for command in ("CurrentDirectory=/usr/share", "rollback FARM")},
    ),
    on_quickstart(
        "operations/deployments.md#deploy-from-ci",
        needs=("jq",),
        substitutions={"cat >blog.yaml": "sed '/BLOG:/a\\    MinHealthyTime: 1' >blog.yaml"},
    ),
    on_quickstart("operations/troubleshooting.md"),
    on_quickstart("operations/monitoring.md#logs-events-and-availability"),
    on_quickstart("getting-started/production-checklist.md", substitutions={"--for 10min": "--for 1s"}),
    on_quickstart("operations/web-console.md"),
    on_quickstart("operations/monitoring.md", until="logs-events-and-availability", needs=("haproxy",)),
    on_quickstart(
        "operations/security.md#remote-administration-and-roles",
        needs=("openssl",),
        substitutions={"-out me.p12": "-out me.p12 -passout pass:secret"},  # Nobody is there to answer the prompt.
    ),
    on_quickstart(
        "operations/security.md#secrets-passwords-and-keys",
        setup=run("NODE1", "echo s3cret-word >db-password", "echo http://10.77.0.14/hook >hook-url"),
    ),
    on_quickstart("how-to/placement.md#restart-failover-and-failback-policies"),
    on_quickstart("how-to/timing-profiles.md#recovery-times-rto"),
    on_quickstart("how-to/copied-files.md#replicating-configuration-files-checkpoints"),
    on_quickstart(
        "how-to/copied-files.md#copying-a-directory-without-a-shared-disk",
        needs=("rsync",),
        # The lab has no ssh.
        substitutions={
            "Interval=10": "Interval=10 Target=rsync://{node}/srv/uploads",
            "/usr/share/clussvc/scripts": str(SCRIPTS),
        },
    ),
    on_quickstart("how-to/load-balancing.md#parallel-groups-activeactive"),
    on_quickstart("how-to/placement.md#dependencies-between-groups-ordering-and-colocation"),
    on_quickstart("how-to/placement.md#capacity-priority-and-ni"),
    on_quickstart(
        "how-to/applications.md#scheduled-tasks",
        substitutions={"deploy jobs.yaml": "deploy jobs.yaml --min-healthy 1s"},
    ),
    on_quickstart(
        "how-to/applications.md",
        until="scheduled-tasks",
        substitutions={"deploy site.yaml": "deploy site.yaml --min-healthy 1s"},
    ),
    on_quickstart(
        "how-to/existing-services.md#ocf-agents",
        needs=("/usr/lib/ocf/resource.d/heartbeat",),
        cleanup=run("NODE1", "cluster group delete LINKS --force"),
    ),
    on_quickstart(
        "how-to/existing-services.md#an-address-that-follows-a-healthy-daemon",
        needs=("haproxy",),
        substitutions=HAPROXY,
        cleanup=run(NODES, "systemctl stop haproxy"),
    ),
    on_quickstart(
        "how-to/existing-services.md#taking-over-an-existing-service",
        setup=MYAPP,
        substitutions={"systemctl disable --now myapp": "/etc/init.d/myapp stop"},
        cleanup=run("NODE1", "cluster group APP /offline /wait:60"),
    ),
    on_quickstart(
        "how-to/shared-disks.md",
        needs=DISK_NEEDS,
        setup=MYAPP + run("NODE1", "truncate -s 64M /srv/shared/app-disk"),
        substitutions=DISK_FILES,
    ),
    on_quickstart(
        "how-to/networks.md#dns-names-and-kerberos",
        without="secure-updates-in-active-directory",
        needs=("named", "tsig-keygen", "dig", "kadmin.local", "krb5kdc"),
        setup=run("NODE4", "sh $FILES/dns-server") + run("NODE1", "sh $FILES/kerberos-realm"),
        substitutions={
            "rndc reconfig": "named -n 1 -u bind",  # The server is started only once it is configured.
            "kadmin ": "kadmin.local ",  # The realm's database is on the node itself.
        },
        cleanup=run("host", "script/lab crash NODE4", "script/lab boot NODE4"),
    ),
    on_quickstart(
        "how-to/file-server.md",
        until="share-features-and-samba-settings",
        needs=(*DISK_NEEDS, "smbd", "smbclient"),
        setup=run("NODE1", "truncate -s 64M /srv/shared/files-disk"),
        substitutions=DISK_FILES
        | {
            # Nobody is there to answer a password prompt.
            "smbpasswd ": "printf 'secret\\nsecret\\n' | smbpasswd -s ",
            "-U anna": "-U anna%secret",
        },
    ),
    on_quickstart(
        "how-to/other-servers.md",
        until="qemukvm-guests-and-live-migration",
        needs=(*DISK_NEEDS, "cupsd", "lpadmin", "kea-dhcp4", "rabbitmqctl", "redis-server", "mariadbd", "nginx"),
        setup=disks("print-disk", "dhcp-disk", "mq-disk", "cache-disk", "db-disk", "site-disk")
        + run(NODES, "ln -sf /bin/cat /usr/local/bin/book"),
        substitutions=DISK_FILES | {" -m everywhere": ""},  # This driver would query the printer, and there is none.
    ),
    on_quickstart(
        "how-to/other-servers.md#distributed-transactions-two-phase-commit",
        needs=(*DISK_NEEDS, "psql", "/usr/lib/postgresql"),
        setup=disks("dtc-disk") + run("NODE4", "sh $FILES/two-databases"),
        substitutions=DISK_FILES,
        cleanup=run("host", "script/lab crash NODE4", "script/lab boot NODE4"),
    ),
    on_quickstart(
        "how-to/other-servers.md#qemukvm-guests-and-live-migration",
        needs=("qemu-system-x86_64", "/dev/net/tun"),
        setup=run(NODES, "ip link add br0 up type bridge") + run("NODE1", "sh $FILES/guest-disk /srv/shared/vm1-disk"),
        # The guest is a boot sector, which needs little memory, ignores the power button, and is emulated.
        substitutions=DISK_FILES
        | {"memory=4096": "memory=16", " Options=": " Accelerator=tcg ShutdownTimeout=1 Options="},
    ),
    on_quickstart("how-to/load-balancing.md", until="parallel-groups-activeactive", needs=("nginx",)),
    DJANGO,
    REPLICATION,
    Guide(
        page="postgresql/backups.md#postgresql-point-in-time-recovery",
        after=REPLICATION,
        setup=run("NODE2", "sh $FILES/base-backup"),
        substitutions={"2026-03-01 12:00:00+00": "$(cat /srv/shared/target-time)"},
    ),
    on_quickstart("how-to/timing-profiles.md", until="recovery-times-rto", substitutions={"--for 10min": "--for 2s"}),
    on_quickstart(
        "how-to/fencing.md",
        needs=("/usr/sbin/fence_ipmilan", "/usr/sbin/fence_apc"),
        setup=run(
            NODES,
            'sed "/^lab=/s|@LAB@|${HOME%/*}|" $FILES/fence-agent | install /dev/stdin /usr/local/bin/fence_ipmilan',
            "ln -sf fence_ipmilan /usr/local/bin/fence_apc",
        ),
    ),
    on_quickstart("how-to/quorum.md", until="two-node-clusters"),
    on_quickstart(
        "operations/security.md", until="remote-administration-and-roles", setup=run("NODE1", "useradd alice")
    ),
    on_quickstart("operations/adding-and-removing-nodes.md", without="uninstall"),
    on_quickstart("operations/disaster-recovery.md", until="replacing-or-repairing-the-quorum-disk"),
    on_quickstart(
        "how-to/networks.md",
        until="dns-names-and-kerberos",
        cleanup=run("NODE1", 'cluster network rename Public "Cluster Network 1"'),
    ),
    BACKUP,
    Guide(page="operations/adding-and-removing-nodes.md#uninstall", after=BACKUP, destructive=True),
    MARIADB_STEPS,
    MARIADB_BACKUPS,
    Guide(page="operations/backup-and-restore.md#restore-tests", needs=MARIADB_NEEDS, after=MARIADB_BACKUPS),
    Guide(
        page="how-to/mariadb.md#adopt-an-existing-server",
        needs=MARIADB_NEEDS,
        setup=MARIADB_LAB
        + run("NODE1", "sh $FILES/existing-mariadb")
        + run("NODE1 wait", "mariadb -e 'CREATE DATABASE shop'"),
        substitutions={
            "--node NODE1": "--node NODE1 --data /var/lib/existing",
            "systemctl disable --now mariadb": "mariadb-admin shutdown",
        },
        cleanup=run("NODE1", "test -d /var/lib/existing/shop"),
    ),
    SHARED_DISK_DATABASE,
    Guide(page="operations/disaster-recovery.md#replacing-or-repairing-the-quorum-disk", after=SHARED_DISK_DATABASE),
)
