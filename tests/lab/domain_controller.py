"""Active Directory for tests: a Samba domain controller, with its internal DNS, on a lab machine of its own.

    with Lab(directory=directory, nodes=2, own_files=True) as lab:
        dc = DomainController(lab)          # DC1 at 10.77.0.53, for AD.EXAMPLE.COM
        dc.serve_lab()                      # The nodes and the client now resolve names through it.
        dc.tool("user", "list")

The controller is a lab machine, so ``crash``, ``boot``, ``mute`` (drop its packets), ``heal`` and ``run`` work as on a
node. Its DNS accepts only secure updates. A domain is provisioned once, kept in ``CLUSSVC_TEST_CACHE``, and copied.

``python -m tests.lab.domain_controller`` is the command line of ``script/lab`` for a lab with DC1.
"""

from __future__ import annotations

import fcntl
import hashlib
import os
import shlex
import signal
import subprocess
import sys
import tempfile
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from cluster_cli.lab import private_dirs
from cluster_cli.lab.lab import NETWORK, REPOSITORY, Lab, LabError, Node, environment, eventually, signal_all
from cluster_cli.lab.main import main
from tests.programs import usable

PASSWORD: Final = "Secret-123"
"""The password of Administrator and of all users."""
USERS: Final = {"anna": 20001, "otto": 20002, "vera": 20003}
"""The users, each with its attribute uidNumber."""
GROUPS: Final = {"staff": (20101, ("anna", "otto"))}
"""The groups, each with its attribute gidNumber and its members."""
DOMAIN_USERS_GID: Final = 20100
REVERSE_ZONE: Final = "0.77.10.in-addr.arpa"
PACKAGES: Final = "samba samba-ad-provision samba-dsdb-modules samba-vfs-modules winbind ldb-tools bind9-dnsutils"
TIMEOUT_S: Final = 180.0
PROVISION_TIMEOUT_S: Final = 600.0
_ITSELF: Final = ("env", "-C", str(REPOSITORY), sys.executable, "-m", "tests.lab.domain_controller")


@dataclass(frozen=True, slots=True, kw_only=True)
class Domain:
    """A domain in a forest of its own, and its one controller."""

    realm: str
    workgroup: str
    controller: str
    host_number: int
    """The last byte of the controller's address."""

    @property
    def dns_name(self) -> str:
        return self.realm.lower()

    @property
    def address(self) -> str:
        return f"{NETWORK}.{self.host_number}"

    @property
    def base_dn(self) -> str:
        return ",".join(f"DC={label}" for label in self.dns_name.split("."))


AD: Final = Domain(realm="AD.EXAMPLE.COM", workgroup="AD", controller="DC1", host_number=53)
BRANCH: Final = Domain(realm="BRANCH.EXAMPLE.ORG", workgroup="BRANCH", controller="DC2", host_number=54)

TICKETS: Final = "/var/krb5cc"
"""The ticket cache of the lab's client."""

_SMB_CONF: Final = """[global]
    netbios name = {domain.controller}
    realm = {domain.realm}
    workgroup = {domain.workgroup}
    server role = active directory domain controller
    server services = s3fs rpc ldap cldap kdc winbindd dns
    allow dns updates = secure only
    dns forwarder = {forwarder}
    idmap_ldb:use rfc2307 = yes
    tls enabled = no
    load printers = no
    disable spoolss = yes
    disable netbios = yes
{settings}
[sysvol]
    path = /var/lib/samba/sysvol
    read only = no
[netlogon]
    path = /var/lib/samba/sysvol/{domain.dns_name}/scripts
    read only = no
"""
_KRB5_CONF: Final = """[libdefaults]
    default_realm = {domain.realm}
    dns_lookup_kdc = true
    dns_lookup_realm = false
    dns_canonicalize_hostname = false
    rdns = false
"""


class DomainController(Node):
    """The machine of a domain controller. It runs from its creation until the lab is closed."""

    def __init__(self, lab: Lab, domain: Domain = AD, *, forwarder: str = "", settings: str = "") -> None:
        """``forwarder`` is the DNS server for all other names. ``settings`` are further global lines of smb.conf."""
        assert lab.own_files, "a domain controller needs a lab with own_files=True"
        super().__init__(lab, domain.host_number - 10)
        self.domain = domain
        self.name = domain.controller
        self.host_name = f"{domain.controller.lower()}.{domain.dns_name}"
        self.log = self.directory / "samba.out"
        self._samba: subprocess.Popen[bytes] | None = None
        self._clock_offset_s = 0
        private_dirs.prepare(self.directory, self.name, {f"{self.host_name} {self.name}": self.address})
        subprocess.run(["cp", "-a", provisioned(domain), self.directory / "samba"], check=True)
        etc = self.directory / "disk/files/etc"
        (etc / "samba").mkdir()
        (etc / "samba/smb.conf").write_text(_SMB_CONF.format(domain=domain, forwarder=forwarder, settings=settings))
        (etc / "krb5.conf").write_text(_KRB5_CONF.format(domain=domain))
        (etc / "resolv.conf").write_text(self._resolv_conf)
        lab.servers.append(self)
        self.boot()

    @staticmethod
    def missing() -> bool:
        """Return whether one of ``PACKAGES`` is missing or confined."""
        path = f"{os.environ['PATH']}:/usr/sbin"
        programs = all(usable(each, path) for each in ("samba", "samba-tool", "smbd", "winbindd", "ldbmodify", "dig"))
        return not (programs and os.path.isdir("/usr/share/samba/setup/ad-schema"))

    def boot(self) -> None:
        """Power the machine on, and start Samba."""
        super().boot()
        self._samba = None
        self.check("mount", "-n", "--bind", str(self.directory / "samba"), "/var/lib/samba")
        self.start()

    def start(self, *, clock_offset_s: int = 0) -> None:
        """Start Samba and wait until it serves. An offset of its clock needs the package faketime."""
        assert self._samba is None, f"Samba already runs on {self.name}"
        self._clock_offset_s = clock_offset_s
        # Deep binding would give the database modules the real clock.
        shifted = ("env", "LDB_MODULES_DISABLE_DEEPBIND=1", "faketime", "--exclude-monotonic", "-f")
        clock = (*shifted, f"{clock_offset_s:+d}") if clock_offset_s else ()
        words = ("setsid", *clock, "samba", "--foreground", "--no-process-group", "--debug-stdout", "--model=single")
        with self.log.open("ab") as log:
            self._samba = samba = subprocess.Popen(
                self.enter(*words), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=environment()
            )
        self._services.append(samba)
        eventually(lambda: samba.poll() is not None or self._serves(), f"{self.name} serves", timeout_s=TIMEOUT_S)
        assert samba.poll() is None, f"Samba has exited on {self.name}\n{self.tail()}"

    def stop(self) -> None:
        """Stop Samba. The machine stays up and refuses connections."""
        eventually(lambda: not self._kill_samba(), f"Samba stops on {self.name}", timeout_s=TIMEOUT_S)
        self._forget_services()
        self._samba = None

    def restore(self) -> None:
        """Undo ``crash``, ``mute``, ``cut``, ``stop`` and a clock offset."""
        if not self.up:
            self.boot()
        self.heal()
        if self._clock_offset_s:
            self.stop()
        if self._samba is None:
            self.start()

    def serve_lab(self) -> None:
        """Make this the DNS server of the lab's nodes, also after a reboot, and of its client.

        The client also gets a krb5.conf for the realm with a ticket cache of its own, and a minimal smb.conf.
        """
        client = self._lab.client
        for machine in (*self._lab.nodes, client):
            if machine.up:
                _write_file(machine, "/etc/resolv.conf", self._resolv_conf)
        # MIT Kerberos and Samba's Heimdal have different names for this setting. The default is in the shared /tmp.
        cache = "".join(f"    {name} = FILE:{TICKETS}\n" for name in ("default_ccache_name", "default_cc_name"))
        _write_file(client, "/etc/krb5.conf", _KRB5_CONF.format(domain=self.domain) + cache)
        samba = f"[global]\nworkgroup = {self.domain.workgroup}\nrealm = {self.domain.realm}\n"
        _write_file(client, "/etc/samba/smb.conf", samba)

    def check(self, *words: str) -> str:
        """Run a command on the controller and return its output. It must succeed."""
        done = self.run(*words, timeout_s=TIMEOUT_S)
        assert not done.returncode, f"on {self.name}: {shlex.join(words)}\n{done.stdout}{done.stderr}"
        return done.stdout

    def tool(self, *words: str) -> str:
        """Run ``samba-tool`` on the controller's database."""
        return self.check("samba-tool", *words)

    def dns(self, action: str, *words: str) -> str:
        """Run ``samba-tool dns`` as Administrator, as in ``dns("add", "ad.example.com", "www", "A", "10.77.0.9")``."""
        return self.tool("dns", action, self.address, *words, f"-UAdministrator%{PASSWORD}", "--use-kerberos=off")

    def query(self, name: str, kind: str = "A") -> list[str]:
        """Return the DNS records of a name, or with PTR those of an address."""
        question = ("-x", name) if kind == "PTR" and name[0].isdigit() else (name, kind)
        done = self.run("dig", "+short", "+norecurse", "+time=5", "+tries=1", f"@{self.address}", *question)
        return sorted(line for line in done.stdout.splitlines() if not line.startswith(";"))

    @property
    def _resolv_conf(self) -> str:
        return f"search {self.domain.dns_name}\nnameserver {self.address}\n"

    def _serves(self) -> bool:
        listening = self.run("ss", "-Hltn").stdout
        ports = all(f":{port} " in listening for port in (53, 88, 135, 389, 445, 464))
        return ports and not self.run("wbinfo", "--ping").returncode and bool(self.query(self.host_name))

    def _kill_samba(self) -> bool:
        processes = self.processes()
        signal_all(processes, signal.SIGKILL)
        return bool(processes)


_EMPTY_DIRECTORIES: Final = (
    "for each in /run /var/lib/samba /var/cache/samba /var/log/samba; do mount -n -t tmpfs tmpfs $each || exit; done"
)


def _write_file(machine: Node, path: str, text: str) -> None:
    """Replace a file on a machine. It may be a link into /run, as /etc/resolv.conf often is."""
    words = machine.enter("sh", "-ec", 'mkdir -p "${0%/*}"; rm -f "$0"; cat >"$0"', path)
    subprocess.run(words, input=text, text=True, check=True, timeout=TIMEOUT_S)


def provisioned(domain: Domain) -> Path:
    """Return the /var/lib/samba of a new domain from the test cache. Provisioning takes 15 s of processor time."""
    version = subprocess.run(["samba-tool", "--version"], capture_output=True, text=True, check=False).stdout
    script = _provisioning_script(domain)
    cache = Path(os.environ.get("CLUSSVC_TEST_CACHE", "/var/cache/clussvc-tests"), "domains")
    cache.mkdir(parents=True, exist_ok=True)
    result = cache / f"{domain.dns_name}-{hashlib.sha256((version + script).encode()).hexdigest()[:12]}"
    with result.with_suffix(f"{result.suffix}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if not result.exists():
            with tempfile.TemporaryDirectory(dir=cache) as work:
                namespaces = ("--net", "--mount", "--uts", "--pid", "--fork", "--kill-child", "--mount-proc")
                words = ["unshare", *namespaces, "sh", "-ec", script]
                done = subprocess.run(words, cwd=work, capture_output=True, text=True, timeout=PROVISION_TIMEOUT_S)
                if done.returncode:
                    raise LabError(f"cannot provision {domain.realm}: {(done.stdout + done.stderr)[-2000:]}")
                Path(work, "samba").rename(result)
    return result


def _provisioning_script(domain: Domain) -> str:
    lines = [
        f"hostname {domain.controller}; ip link set lo up; {_EMPTY_DIRECTORIES}",
        "mkdir -m 755 samba; mount -n --bind samba /var/lib/samba; mount -n -t tmpfs tmpfs /etc/samba",
        "samba-tool domain provision --server-role=dc --dns-backend=SAMBA_INTERNAL --use-rfc2307"
        f" --realm={domain.realm} --domain={domain.workgroup} --host-name={domain.controller.lower()}"
        f" --host-ip={domain.address} --adminpass={PASSWORD}",
        "samba_spnupdate",
        # The cached domain is used for months.
        "samba-tool domain passwordsettings set --min-pwd-age=0 --max-pwd-age=0",
        f"printf '%s\\n' 'dn: CN=Domain Users,CN=Users,{domain.base_dn}' 'changetype: modify' 'add: gidNumber'"
        f" 'gidNumber: {DOMAIN_USERS_GID}' | ldbmodify -H /var/lib/samba/private/sam.ldb",
    ]
    for user, uid in USERS.items():
        lines.append(f"samba-tool user create {user} {PASSWORD} --uid-number={uid} --gid-number={DOMAIN_USERS_GID}")
    for group, (gid, members) in GROUPS.items():
        lines.append(f"samba-tool group add {group} --gid-number={gid} --nis-domain={domain.workgroup.lower()}")
        lines.append(f"samba-tool group addmembers {group} {','.join(members)}")
    return "\n".join(lines)


def new_domain_lab(options: str) -> str:
    """Return the markup of a guide's setup that does what ``script/lab-domain`` does."""
    return f"<!-- run host $ {shlex.join(_ITSELF)} up {options} -->\n"


def _add_controller(lab: Lab) -> None:
    if DomainController.missing():
        raise LabError(f"a domain controller needs these packages: {PACKAGES}")
    if type(lab) is not Lab:
        raise LabError("a lab with a domain controller has one site; leave out --sites")
    DomainController(lab).serve_lab()


if __name__ == "__main__":
    sys.exit(main(server=_ITSELF, equip=_add_controller))
