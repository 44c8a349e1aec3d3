"""Helpers that translate files without a cluster, and compare the result with what Samba and exportfs read."""

from __future__ import annotations

import fnmatch
import ipaddress
import itertools
import re
import subprocess
from pathlib import Path

from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.types.shares import smb_conf
from clussvc.resources.types.shares.file_server import FileServer
from clussvc.resources.types.shares.file_share import FileShare
from clussvc.resources.types.shares.nfs import properties as nfs_properties
from clussvc.resources.types.shares.nfs.access import Level, Squash
from clussvc.resources.types.shares.nfs_share import NFSShare
from clussvc.resources.types.shares.smb_options import lines
from cluster_cli.importers import file_servers
from cluster_cli.importers.file_servers.plan import Destination, Plan
from cluster_cli.importers.file_servers.sources import Source, read_source

SAMPLES = Path(__file__).parent / "samples"
MOUNT_POINT = "/srv/FILES"
TYPES = {each.info.name: each for each in (FileServer, FileShare, NFSShare)}


def planned(*files: str | Path, mount_point: str = MOUNT_POINT) -> Plan:
    """Translate texts or files, and check that the types accept every resource."""
    sources = [read_source(each) if isinstance(each, Path) else Source(text=each) for each in files]
    group = Destination(group="FILES", mount_point=mount_point, providers=("disk", "ip"), addresses=("10.77.0.50",))
    plan = file_servers.translate(sources, group)
    for each in plan.resources:
        assert not TYPES[each.type].check(values_of(each)), each
    return plan


def values_of(resource) -> dict:
    """Return the properties of a planned resource as its type gets them."""
    info = TYPES[resource.type].info
    convert = {"D": int, "S": str, "M": tuple}
    given = {name: convert[info.property_named(name).kind](value) for name, value in resource.private.items()}
    return complete_private(info, given)


def of_type(plan: Plan, type_: str) -> list[dict]:
    """Return the private properties of the planned resources of a type."""
    return [dict(each.private) for each in plan.resources if each.type == type_]


# --- Samba ------------------------------------------------------------------------------------------------------------

ACCOUNTS = ("anna", "otto", "root", "nobody", "guest", "OFFICE\\trainee")
GROUPS = ("office", "interns", "family guests", "OFFICE\\Domain Users")
USER_LISTS = {"valid users", "invalid users", "read list", "write list", "read only"}
ALWAYS_SET = {
    "netbios name", "server role", "security", "interfaces", "bind interfaces only", "smb ports", "disable netbios",
    "private dir", "state directory", "log file", "max log size", "lock directory", "cache directory", "ncalrpc dir",
    "pid directory", "disable spoolss", "load printers", "printing", "printcap name", "smb passwd file",
    "fruit:nfs_aces", "sync always", "print command", "lpq command", "lprm command",
}  # fmt: skip
"""What every clustered server sets, whatever the old one had."""


def read_by_samba(file: Path) -> dict[str, dict[str, str]] | None:
    """Return the value of every parameter for the server and for each share; None if Samba refuses the file."""
    done = subprocess.run(["testparm", "-sv", str(file)], capture_output=True, text=True, timeout=60, check=False)
    sections: dict[str, dict[str, str]] = {}
    for line in done.stdout.splitlines():
        if line.startswith("["):
            current = sections[line[1:-1]] = {}
        elif line.startswith("\t"):
            name, _, value = line.partition("=")
            current[re.sub(" *: *", ":", name.strip())] = value.strip()
    return {name: sections["global"] | each for name, each in sections.items()} if sections else None


def generated_conf(plan: Plan, directory: Path) -> str:
    """Return the smb.conf that the types write for a plan, with the old server's paths."""
    server, *shares = (values_of(each) for each in plan.resources if each.type != "NFS Share")
    sections = [
        smb_conf.section(each["ShareName"], f"/{each['Path']}", each, lines.share_lines(each, server, lambda _: False))
        for each in shares
    ]
    general = smb_conf.global_section("files", ["10.77.0.50"], 445, str(directory), str(directory))
    return general + lines.server_text(server, sections) + "".join(sections)


def right(share: dict[str, str], user: str, groups: tuple[str, ...]) -> str:
    """Return what smb.conf(5) allows a user."""

    def has(name: str) -> bool:
        listed = [each.replace('"', "") for each in re.findall(r'(?:"[^"]*"|[^\s,"])+', share[name])]
        return any(each[1:] in groups if each[0] in "@+" else each.lower() == user.lower() for each in listed)

    if has("invalid users") or (share["valid users"] and not has("valid users")):
        return "none"
    return "write" if has("write list") or (share["read only"] == "No" and not has("read list")) else "read"


def compare_with_samba(file: Path, directory: Path) -> int:
    """Check that Samba reads the same from a file and from its translation. Return the number of compared shares."""
    plan, old = planned(file), read_by_samba(file)
    if old is None:
        assert plan.untranslated
        return 0
    new = {}
    if plan.resources:
        (directory / "generated.conf").write_text(generated_conf(plan, directory))
        new = read_by_samba(directory / "generated.conf")
    reported = "\n".join(plan.untranslated)
    said = f"{reported}\n" + "\n".join(plan.findings.notes)
    assert new.keys() - old.keys() <= {"parent-of-home-directories$"}
    for name in old.keys() - new.keys() - {"global", "homes"}:
        assert f"[{name}] is left out" in reported or "no share is imported" in reported
    shares = (old.keys() & new.keys()) - {"global"}
    for name in shares:
        _compare_share(name, old[name], new[name], said, is_member="Domain" in plan.resources[0].private)
    for each in ("hosts allow", "hosts deny") if new else ():
        assert old["global"][each] == new["global"][each]
    return len(shares)


def _compare_share(name: str, old: dict[str, str], new: dict[str, str], said: str, *, is_member: bool) -> None:
    memberships = (groups for size in range(3) for groups in itertools.combinations(GROUPS, size))
    for user, groups in itertools.product(ACCOUNTS, memberships):
        assert right(old, user, groups) == right(new, user, groups), (name, user, groups)
    assert Path(old["path"].strip('"').replace("%S", name)) == Path(new["path"])
    assert old["comment"].strip('"').replace("%S", name) == new["comment"].replace("\N{WORD JOINER}", "")
    assert sorted(old["vfs objects"].split()) == sorted(new["vfs objects"].split())
    assert (old["server smb encrypt"] == "required") <= (new["server smb encrypt"] == "required")
    assert (old["guest ok"], new["guest ok"]) != ("No", "Yes")
    compared = {*USER_LISTS, *ALWAYS_SET, "path", "comment", "vfs objects", "copy", "include"}
    compared |= {"browseable"} if name.endswith("$") else set()
    if old["hosts allow"] and (old["hosts deny"], new["hosts deny"]) == ("", "ALL EXCEPT 127.0.0.1 ::1"):
        compared.add("hosts deny")  # Both deny the hosts that are not allowed.
    for each in (old.keys() | new.keys()) - compared:
        if old.get(each) == new.get(each) or (is_member and re.match("realm|idmap config .*: *(backend|range)", each)):
            continue  # A joined server gets those from its properties.
        words = {"guest ok": "guests cannot use", "server smb encrypt": "encryption cannot be turned off"}
        is_default = each == "server smb encrypt" and old[each] in ("default", "if_required", "desired")
        assert is_default or words.get(each, f"{each} ") in said, (name, each, old.get(each), new.get(each))


# --- NFS --------------------------------------------------------------------------------------------------------------

HOSTS = {
    "10.77.0.9": ("build.example.com", "@staff"),
    "10.77.0.200": ("desk.example.com", "@guests"),
    "10.77.1.7": ("kiosk.lab.example.com", "@staff"),
    "10.77.2.1": ("other.example.org", "@staff"),
    "192.0.2.1": ("unknown.example.net", ""),
}
"""Clients with their names and netgroups."""
_EXPORTFS = """
set -e
mount -t tmpfs none /var/lib/nfs; mount -t tmpfs none /srv; mount -t tmpfs none /run
mkdir -p /srv/nfs/projects /srv/nfs/builds /srv/nfs/drop
[ ! -d /etc/exports.d ] || mount -t tmpfs none /etc/exports.d
for file; do
    mount --bind "$file" /etc/exports; : > /var/lib/nfs/etab
    exportfs -r 2> /dev/null || true
    cp /var/lib/nfs/etab "$file.etab"; umount /etc/exports
done
"""


def run_exportfs(files: list[Path]) -> None:
    """Write FILE.etab for each file: the table that exportfs makes of it, in the order in which clients match."""
    command = ["unshare", "--mount", "--net", "sh", "-c", _EXPORTFS, "sh", *map(str, files)]
    subprocess.run(command, check=True, timeout=300)


def matches(client: str, address: str) -> bool:
    """Return whether a client of an export stands for one of HOSTS."""
    if client[:1].isdigit():
        return ipaddress.ip_address(address) in ipaddress.ip_network(client, strict=False)
    return client == HOSTS[address][1] != "" or fnmatch.fnmatch(HOSTS[address][0], client or "*")


def compare_with_exportfs(file: Path) -> int:
    """Check that no client gains a right, and that each loss is reported. Return the number of rights that are kept."""
    plan, kept = planned(file), 0
    table = re.findall(r"(\S+)\t([^(]*)\((.*)\)", Path(f"{file}.etab").read_text())
    rules = nfs_properties.parse(values_of(plan.resources[0])).rules if plan.resources else {}
    paths = {path for path, _, _ in table} | {f"/{name}" for name in rules}
    for path, address, flavor in itertools.product(paths, HOSTS, ("sys", "krb5", "krb5p")):
        options = next((text for each, client, text in table if each == path and matches(client, address)), "")
        rights = next((each.rights for each in rules.get(path[1:], ()) if matches(each.client, address)), None)
        old, new = _kernel_rights(options, flavor), None
        if rights is not None and flavor in rights.flavors:
            ids = (rights.anonymous_uid, rights.anonymous_gid)
            new = (rights.level, rights.squash, not rights.reserved_port, ids)
        context = (file.read_text(), path, address, flavor, old, new)
        assert old == new or plan.untranslated, context
        if new is not None:
            assert old is not None and old[3] == new[3], context
            assert all(after <= before for before, after in zip(old[:3], new[:3], strict=True)), context
            kept += 1
    return kept


def _kernel_rights(text: str, flavor: str) -> tuple | None:
    general, *by_flavor = text.split(",sec=")
    for flavors, *options in (each.split(",") for each in by_flavor):
        if flavor in flavors.split(":"):
            squash = Squash.ALL if "all_squash" in options else Squash.ROOT if "root_squash" in options else Squash.NONE
            ids = tuple(int(re.search(rf"{name}=(-?\d+)", general)[1]) % 2**32 for name in ("anonuid", "anongid"))
            return Level.WRITE if "rw" in options else Level.READ, squash, "insecure" in general.split(","), ids
    return None
