"""The .deb and the RPM on one machine: system integration, bad input, upgrade in place and removal."""

import shutil
from pathlib import Path

import pytest

from cluster_cli.lab.lab import eventually
from tests.systemd.packages.archive import Archive
from tests.systemd.packages.conftest import minimal_root
from tests.systemd.packages.network import PROFILE, host

PYTHON = "/usr/lib/clussvc/current/bin/python"
LIBRARIES = """
import ctypes, curses, pamela, psycopg, ssl, zoneinfo
ctypes.CDLL("libiscsi.so.7")
curses.setupterm("xterm-256color")
zoneinfo.ZoneInfo("Europe/Berlin")
print(open("/proc/self/maps").read())
"""
BASE_SYSTEM = """
Name: base
Version: 1
Release: 1
License: none
Summary: Declares what the base packages of an RPM distribution provide
Provides: /bin/sh /usr/sbin/groupadd coreutils findutils grep iproute util-linux
Provides: libc.so.6(GLIBC_2.34)(64bit) libgcc_s.so.1()(64bit)
%description
%files
"""
TRUSTED = f"{PYTHON} -c 'import ssl; print(len(ssl.create_default_context().get_ca_certs()))'"


@pytest.fixture
def machine(dist, tmp_path):
    with host(tmp_path, Path("/"), dist) as made:
        yield made


def start_node(machine):
    """Run a cluster of one node with one program, and return the process ids of the service and the program."""
    machine.sh(f"cluster ONE /create /node:one /ipaddr:127.0.0.1 {PROFILE}; systemctl enable --now clussvc")
    eventually(lambda: " Up" in machine.run("cluster", "node").stdout, "the node is up", timeout_s=120)
    machine.sh(
        "cluster group G /create; cluster res A /create /group:G /type:'Generic Application' /priv"
        " CommandLine='sleep 9999'; cluster group G /online /wait:60"
    )
    return processes(machine)


def processes(machine):
    return machine.show("clussvc", "MainPID")["MainPID"], machine.sh("pgrep -x sleep")


def test_deb_uses_system_libraries_and_certificates(machine):
    machine.sh("dpkg -i /srv/dist/*.deb; nlb help; wlbs help; ! systemctl is-active clussvc")

    loaded = machine.sh(f"{PYTHON} -c '{LIBRARIES}'")
    for library in ("libclussvc-ssl.so.3", "linux-gnu/libssl.so.3", "linux-gnu/libpq.so", "linux-gnu/libpam.so"):
        assert library in loaded
    assert "No module named pip" in machine.sh(f"{PYTHON} -m pip", fails=True)
    assert int(machine.sh(TRUSTED)) > 100
    # The stores of SUSE and RHEL are imitated by files with one and two certificates.
    for count, store in enumerate(("/etc/ssl/ca-bundle.pem", "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem"), 1):
        machine.sh(
            f"mkdir -p $(dirname {store}); cat $(ls /usr/share/ca-certificates/mozilla/D* | head -{count}) >{store};"
            "/var/lib/dpkg/info/clussvc.postinst configure"
        )
        assert count == int(machine.sh(TRUSTED))


def test_failed_installations_leave_the_node_running(machine, next_deb):
    machine.sh("dpkg -i /srv/dist/*.deb")
    before = start_node(machine)
    shutil.copy(next_deb, f"/proc/{machine.pid}/root/root")

    assert "needs Linux 5.3 or newer" in machine.sh("setarch --uname-2.6 dpkg -i next.deb", fails=True)
    read_only = "unshare --mount sh -ec 'mount --bind -o ro /usr /usr; dpkg -i next.deb'"
    assert "/usr is read-only" in machine.sh(read_only, fails=True)
    # This stand-in kills the installation script when it has linked the files, but not yet activated them.
    machine.write("/root/interrupt/nice", "#!/bin/sh\nkill -KILL $PPID\n", mode=0o755)
    machine.sh("PATH=/root/interrupt:$PATH dpkg -i next.deb", fails=True)
    assert "99-1" not in machine.sh("readlink /usr/lib/clussvc/current")
    assert "Online" in machine.sh("cluster group G")
    assert "still runs the old version" in machine.sh("dpkg --configure clussvc")
    assert before == processes(machine)

    assert "kept running" in machine.sh("cluster node /restart")
    assert "/99-1/" in machine.sh(f"cat /proc/{before[0]}/cmdline")
    assert before == processes(machine)
    machine.sh("dpkg --purge clussvc; test ! -e /usr/lib/clussvc; test -e /var/lib/clussvc/keys; ! pgrep -x sleep")


def test_deb_ignores_a_foreign_python_environment(machine):
    for name in ("yaml", "json", "click", "argparse"):
        machine.write(f"/root/{name}.py", "raise SystemExit('foreign')")
    machine.write("/root/own.py", "print('own')")
    machine.sh("dpkg -i /srv/dist/*.deb")

    created = machine.sh("PYTHONHOME=/none PYTHONPATH=/root cluster ONE /create /ipaddr:127.0.0.1 /quorum:local")

    assert "systemctl enable --now clussvc" in created
    assert "own\n" == machine.sh(f"PYTHONPATH=/root {PYTHON} -Pc 'import own'")


def test_firewalld_is_reported_and_survives_the_removal(dist, tmp_path):
    with host(tmp_path, minimal_root("trixie"), dist) as machine:
        Archive(tmp_path, "trixie").run_on(machine, "install", "firewalld")
        machine.sh("dpkg -i /srv/dist/*.deb; systemctl restart firewalld")
        machine.sh("firewall-cmd --permanent --add-service=clussvc; firewall-cmd --reload")
        start_node(machine)
        assert "Install the package nftables" in machine.run("cluster", "validate").stdout

        machine.sh("dpkg --purge clussvc; firewall-cmd --reload; firewall-cmd --query-service=clussvc")

        assert "its service is not enabled" in machine.sh("dpkg -i /srv/dist/*.deb")


def test_deb_survives_an_upgrade_from_debian_12_to_13(dist, tmp_path):
    with host(tmp_path, minimal_root("bookworm"), dist) as machine:
        Archive(tmp_path, "bookworm").run_on(machine, "install", "python3")
        assert "3.11" in machine.sh("dpkg -i /srv/dist/*.deb >/dev/null; python3 --version")
        before = start_node(machine)

        Archive(tmp_path, "trixie").run_on(machine, "full-upgrade", "--auto-remove")

        assert "3.13" in machine.sh("python3 --version; test ! -e /usr/bin/python3.11")
        assert before == processes(machine)
        machine.sh("systemctl restart clussvc")
        eventually(lambda: "Online" in machine.run("cluster", "group", "G").stdout, "it runs again", timeout_s=120)


@pytest.mark.parametrize(
    ("manager", "install", "reinstall"),
    [
        ("dnf -y --releasever=9 --setopt=clean_requirements_on_remove=0", "install", "reinstall"),
        ("zypper --non-interactive", "install --allow-unsigned-rpm", "install --force --allow-unsigned-rpm"),
    ],
    ids=["dnf", "zypper"],
)
def test_rpm_with_debians_build_of_a_package_manager(manager, install, reinstall, dist, tmp_path):
    with host(tmp_path, minimal_root("trixie"), dist) as machine:
        Archive(tmp_path, "trixie").run_on(machine, "install", "rpm", manager.split()[0])
        machine.write("/etc/rpm/macros", "%_dbpath /var/lib/rpm\n")
        assert "nothing provides" in machine.sh(f"{manager} {install} /srv/dist/*.rpm", fails=True)
        machine.write("/root/base.spec", BASE_SYSTEM)
        machine.sh("rpmbuild -bb base.spec; rpm -i rpmbuild/RPMS/*/*.rpm")

        machine.sh(f"{manager} {install} /srv/dist/*.rpm; rpm -V clussvc")
        before = start_node(machine)

        assert "still runs the old version" in machine.sh(f"{manager} {reinstall} /srv/dist/*.rpm")
        assert before == processes(machine)
        assert "Online" in machine.sh("cluster group G")

        machine.sh(f"{manager} remove clussvc; test ! -e /usr/lib/clussvc; test -e /var/lib/clussvc/keys")
        machine.sh("pgrep -x sleep", fails=True)
