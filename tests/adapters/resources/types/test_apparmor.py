"""Real servers under the distribution's enforcing AppArmor profiles, with the rules that their readiness checks print.

These tests change the kernel's policy, so they run only in the virtual machine of ``script/test-kernels --apparmor``.
"""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from clussvc.diagnostics.validate.host.needs import node_needs
from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import ProviderSpec
from clussvc.plugin.types.type_info import complete_private
from clussvc.resources.catalogue import built_in_declarations, installed_types
from clussvc.setup.host_check import missing_rules
from clussvc.state.apply.resource_types import with_types
from tests.adapters.resources.types.conftest import FIRST, TIMEOUT_S, rejected
from tests.adapters.resources.types.container import test_container as containers
from tests.adapters.resources.types.messaging import test_message_queuing as messaging
from tests.adapters.resources.types.network import test_dhcp_service as dhcp
from tests.adapters.resources.types.printing import test_print_spooler as printing
from tests.adapters.resources.types.script import test_ready_scripts as scripts
from tests.unit.groups.samples import cluster, group, resource
from tests.unit.state.hooks.samples import call_hook
from tests.waiting import wait_until

pytestmark = [
    pytest.mark.suite("adapters"),
    pytest.mark.skipif("CLUSSVC_APPARMOR" not in os.environ, reason="runs only in script/test-kernels"),
]
REMEDY = re.compile(r"add the rules `(.*)` (to|before the last brace of) (\S+), and run `(.*)`")
PROFILES = Path("/etc/apparmor.d")
image = containers.image


@pytest.fixture(scope="module")
def run_directory():
    return Path("/var/lib/clussvc/run/default")


@pytest.fixture(autouse=True)
def show_kernel_messages():
    yield
    subprocess.run(["dmesg"], check=True)


def load(*names):
    subprocess.run(["apparmor_parser", "--skip-cache", "-r", *(PROFILES / each for each in names)], check=True)
    subprocess.run(["dmesg", "--clear"], check=True)
    Path("/proc/sys/kernel/printk_ratelimit").write_text("0")


def ready(type_name, **values):
    found = installed_types().find(type_name)
    return found.ready(complete_private(found.info, values))


def follow(problems):
    """Do what the messages say."""
    for problem in problems:
        rules, where, name, command = REMEDY.search(problem).groups()
        Path(name).touch()
        text = Path(name).read_text()
        at = len(text) if where == "to" else text.rindex("}")
        Path(name).write_text(f"{text[:at]}{rules}\n{text[at:]}")
        subprocess.run(command, shell=True, check=True)


def denied(site):
    """Return the kernel's messages about denied access to the cluster's files."""
    lines = subprocess.check_output(["dmesg"], text=True).splitlines()
    return [each for each in lines if "DENIED" in each and ("clussvc" in each or site.disk.name in each)]


@dhcp.real
def test_dhcp_service(site):
    load("usr.sbin.kea-dhcp4", "usr.sbin.kea-lfc")
    values = {"Scopes": (dhcp.SCOPE,), "DatabasePath": f"{site.disk}/dhcp"}
    assert "AppArmor denies kea-dhcp4" in site.fails(site.resource("DHCP Service", **values))
    with pytest.raises(ClusterError, match="AppArmor denies"):
        rejected("DHCP Service", **values)

    problems = ready("DHCP Service", **values)
    assert len(problems) == 2
    follow(problems)
    assert not ready("DHCP Service", **values)

    assert not rejected("DHCP Service", **values)
    assert "rooters" in rejected("DHCP Service", Scopes=("10.77.0.0/24 rooters=10.77.0.1",))
    dhcp.test_an_error_of_kea_is_reported(site)
    dhcp.test_leases_survive_a_kill_and_reservations_apply_online(site)

    # Kea runs this only once an hour.
    site.online(site.resource("DHCP Service", **values))
    leases, runtime = f"{site.disk}/dhcp/leases.csv", site.run("sh", "-c", "dirname /run/clussvc-servers/*/kea.sock")
    site.run("cp", leases, f"{leases}.1")
    suffixes = {"x": "2", "i": "1", "o": "output", "f": "completed", "p": "pid"}
    files = [word for option, suffix in suffixes.items() for word in (f"-{option}", f"{leases}.{suffix}")]
    site.run("env", f"KEA_LOCKFILE_DIR={runtime}", "kea-lfc", "-4", *files, "-c", "ignored")
    assert "10.77.0.120" in Path(f"{leases}.2").read_text()
    assert not denied(site)


@printing.pytestmark
def test_print_spooler(site):
    load("usr.sbin.cupsd")
    assert "AppArmor denies cupsd" in site.fails(site.resource("Print Spooler"))
    follow(ready("Print Spooler", DefaultSpoolDirectory=f"{site.disk}/spool"))
    assert not ready("Print Spooler", DefaultSpoolDirectory=f"{site.disk}/spool")
    assert not rejected("Print Spooler")

    spooler, paper = site.online(site.resource("Print Spooler")), site.disk / "paper"
    local = ("-h", site.disk / "spool/cups.sock")
    site.run("lpadmin", *local, "-p", "hall", "-v", "socket://127.0.0.1:9100")
    site.run("cupsaccept", *local, "hall")
    site.run("lp", "-h", FIRST, "-d", "hall", "-o", "raw", input="the only page")
    site.kill(spooler)
    site.online(site.resource("Generic Application", CommandLine=f"busybox nc -ll -p 9100 -e sh -c 'cat >>{paper}'"))
    site.online(spooler)
    site.run("cupsenable", *local, "hall")
    wait_until(lambda: paper.exists() and paper.read_text() == "the only page", "it is printed", limit_s=TIMEOUT_S)
    site.offline(spooler)
    assert not denied(site)


@dhcp.real
def test_special_characters_in_a_directory_are_escaped():
    load("usr.sbin.kea-dhcp4")
    values = {"Scopes": (dhcp.SCOPE,), "DatabasePath": '/srv/a b,[c]{d}*"'}
    follow(ready("DHCP Service", **values)[:1])
    assert "denies kea-dhcp4" not in str(ready("DHCP Service", **values))
    assert "denies kea-dhcp4" in str(ready("DHCP Service", **{**values, "DatabasePath": '/srv/a b,[c]{d}x"'}))


def allow(site, run_directory, server, **values):
    """Add the rules that host validation prints for a server, and return the programs that needed some."""
    kind = "File Share" if server == "Samba" else "Generic Script"
    values |= {} if server == "Samba" else {"ScriptFilepath": f"/{server.lower()}.py"}
    disk = resource("disk", "G", type="Physical Disk", private={"MountPoint": str(site.disk)})
    config = cluster(group("G", 1), disk, resource("server", "G", type=kind, private=values, depends_on=("disk",)))
    config = with_types(config, built_in_declarations())
    files = node_needs(config, config.nodes[1], call_hook).servers.values()
    found = missing_rules(files, run_directory.parent)
    follow(found.values())
    assert not missing_rules(files, run_directory.parent)
    return list(found)


@pytest.mark.covers("confinement")
def test_samba_under_profiles_that_debian_only_logs_but_suse_enforces(site, run_directory):
    names = ["usr.sbin.smbd", "samba-dcerpcd", "samba-rpcd", "samba-rpcd-classic"]
    for file in (PROFILES / name for name in names):
        file.write_text(file.read_text().replace(" flags=(complain)", ""))
    load(*names)
    (site.disk / "data").mkdir()
    (site.disk / "data/file").write_text("shared")
    share = site.resource("File Share", ShareName="docs", Path="data")
    site.fails(share)

    assert ["smbd", *names[1:]] == allow(site, run_directory, "Samba", Path="data")

    subprocess.run(["dmesg", "--clear"], check=True)
    site.online(share)
    site.run("smbpasswd", "-c", site.disk / ".samba/smb.conf", "-s", "-a", "root", input="word\nword\n")
    client = ("smbclient", "--timeout=120", "-U", "root%word")
    site.run(*client, f"//{FIRST}/docs", "-c", f"put {site.disk}/data/file copy")
    assert (site.disk / "data/copy").read_text() == "shared"
    # The first request starts Samba's RPC servers, for which smbclient may not wait long enough under emulation.
    wait_until(lambda: "Disk|docs" in site.run(*client, "-gL", FIRST), "the share is listed", limit_s=300)
    site.offline(share)
    assert not denied(site)


@pytest.mark.parametrize("server", ["MariaDB", "Mosquitto"])
def test_scripts_whose_servers_newer_distributions_confine(site, run_directory, server):
    allow(site, run_directory, server, ConfigFile=f"{server.lower()}.conf")
    getattr(scripts, f"test_{server.lower()}")(site)


def test_container(site, image):
    containers.test_a_container_serves_and_leaves_nothing_after_a_kill_or_stop(site, image)

    line = "/busybox sh -c '/busybox cat /proc/self/attr/current; exit 4'"
    prints_label = site.resource("Container", Image=image, CommandLine=line, Port=80)
    assert re.search(r"containers-default\S* \(enforce\)", site.fails(prints_label))


@pytest.mark.timeout(2400)
def test_message_queuing_and_trigger(site):
    """The type's own test starts three brokers, which takes too long under emulation."""
    broker = site.online(site.resource("Message Queuing", Password=messaging.PASSWORD))
    site.run(sys.executable, "-c", messaging.CLIENT + messaging.SEND)
    (done := site.disk / "done").touch()
    done.chmod(0o666)
    upon = [ProviderSpec(name="B", type="Message Queuing", private={"Port": 5672})]
    values = {"Queue": "orders", "CommandLine": f"tee -a {done}", "Password": messaging.PASSWORD}
    site.online(site.resource("Message Trigger", upon=upon, **values))
    wait_until(lambda: done.read_text().endswith("two"), "the last message is handled", limit_s=TIMEOUT_S)
    site.kill(broker)
