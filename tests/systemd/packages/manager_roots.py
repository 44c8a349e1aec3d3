"""Root directories with a real package manager, an empty package database and a local repository.

As a program, this runs one patch job inside such a root.
"""

import json
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

from clussvc.model.patching.jobs import Action, JobRequest
from clussvc.rollouts.patching.node import job_main, packages

TOOLS = "apt dpkg dash bash coreutils diffutils libc-bin grep sed findutils tar zypper rpm createrepo-c"
ENTER = """
mount -t overlay overlay -o "lowerdir=$1,upperdir=$2/upper,workdir=$2/work" "$2/root"
root=$2/root
shift 2
mkdir -p "$root/proc" "$root/dev" "$root/tmp" "$root/var/tmp" "$root/root" "$root/run"
mount -t proc proc "$root/proc"
for device in null urandom; do touch "$root/dev/$device"; mount --bind "/dev/$device" "$root/dev/$device"; done
exec "$@"
"""


def unpacked_root(release, dnf, scratch):
    """Return a cached directory with the files of that Debian release's package managers."""
    from tests.systemd.packages.archive import Archive

    root = Path(os.environ.get("CLUSSVC_TEST_ROOTS", "/var/cache/clussvc-tests/minimal"), f"managers-{release}")
    if not root.exists():
        unpacked = Archive(scratch, release).unpack("base-files", dnf, *TOOLS.split())
        root.parent.mkdir(parents=True, exist_ok=True)
        shutil.move(unpacked, root)
    return root


class Root:
    """An overlay that is mounted only in the namespaces of each command, which have no network."""

    def __init__(self, lower, directory):
        for name in ("upper", "upper/repo", "work", "root"):
            (directory / name).mkdir()
        self.files = directory / "upper"
        self._root = directory / "root"
        self._enter = ["unshare", "--mount", "--net", "sh", "-ec", ENTER, "sh", lower, directory]
        self.write("etc/passwd", "root:x:0:0::/root:/bin/sh\n")
        self.write("etc/group", "root:x:0:\n")

    def write(self, name, text):
        path = self.files / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)

    def _run(self, *argv):
        environment = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/root"}
        process = subprocess.run([*self._enter, *argv], env=environment, capture_output=True, text=True, check=False)
        assert process.returncode == 0, process.stdout + process.stderr
        return process.stdout

    def sh(self, script):
        return self._run("chroot", self._root, "/bin/sh", "-ec", script)

    def job(self, action, command="", locker=""):
        """Return the state of the job, its log, and the versions. ``locker`` is a command that asks a question."""
        return json.loads(self._run(sys.executable, "-m", __name__, self._root, action, command, locker))


class DebRoot(Root):
    locker = "apt-get remove demo"
    hold = "apt-mark hold held"
    pin = r"printf 'Package: pinned\nPin: version 1-1\nPin-Priority: 1001\n' >/etc/apt/preferences"
    refresh = "apt-get update"
    install = "dpkg -i /repo/*.deb"

    def set_up(self):
        self.write("var/lib/dpkg/status", "")
        self.write("etc/apt/sources.list", "deb [trusted=yes] copy:/repo ./\n")
        # apt ignores phasing in a chroot.
        self.write("etc/apt/apt.conf", 'APT::Sandbox::User "root";\nDir::Bin::ischroot "/bin/false";\n')

    def build(self, name, version, needs="", fields="", script="true"):
        control = f"Package: {name}\nVersion: {version}-1\nArchitecture: all\nMaintainer: none\nDescription: none\n"
        self.write("tree/DEBIAN/control", control + fields + (f"Depends: {needs}\n" if needs else ""))
        self.write("tree/DEBIAN/postinst", f"#!/bin/sh\n{script}\n")
        self.sh("chmod 755 /tree/DEBIAN/postinst; dpkg-deb -b /tree /repo")

    def publish(self):
        index = "dpkg-scanpackages . >Packages"
        subprocess.run(["sh", "-ec", index], cwd=self.files / "repo", check=True, capture_output=True)


class RpmRoot(Root):
    install = "rpm -i --nodeps /repo/*/*.rpm"
    repository = "[local]\nname=local\nbaseurl=file:///repo\ngpgcheck=0\n"

    def build(self, name, version, needs="", fields="", script=""):
        spec = f"Name: {name}\nEpoch: 3\nVersion: {version}\nRelease: 1\nSummary: none\nLicense: MIT\n{fields}"
        spec += f"Requires: {needs}\n" if needs else ""
        spec += "Provides: /bin/sh\nBuildArch: noarch\n%description\n%files\n"
        self.write("package.spec", spec + (f"%post\n{script}\n" if script else ""))
        self.sh("rpmbuild -bb --define '_rpmdir /repo' /package.spec")

    def publish(self, advisory=""):
        self.sh("createrepo_c --general-compress-type=gz /repo")
        if advisory:
            self.write("updateinfo.xml", advisory)
            self.sh("modifyrepo_c --compress-type=gz /updateinfo.xml /repo/repodata")


class DnfRoot(RpmRoot):
    locker = "dnf remove demo"
    hold = "echo excludepkgs=held >>/etc/dnf/dnf.conf"
    pin = "dnf5 versionlock add pinned || echo excludepkgs=pinned >>/etc/yum.repos.d/local.repo"
    refresh = "dnf --refresh makecache"

    def set_up(self):
        self.write("etc/dnf/vars/releasever", "1\n")
        self.write("etc/dnf/dnf.conf", "[main]\nbest=False\nskip_if_unavailable=True\n")
        self.write("etc/yum.repos.d/local.repo", f"{self.repository}metadata_expire=0\n")
        self.sh("test -e /usr/bin/dnf || ln -s dnf5 /usr/bin/dnf")


class ZypperRoot(RpmRoot):
    locker = "zypper shell"
    hold = "zypper addlock held"
    pin = "zypper addlock 'pinned > 3:1'"
    refresh = "zypper refresh"

    def set_up(self):
        self.write("etc/zypp/repos.d/local.repo", f"{self.repository}autorefresh=1\n")
        self.write("etc/rpm/macros", "%_dbpath /var/lib/rpm\n")  # Debian 12 keeps it in the home directory.


def main(root, action, command, locker):
    os.chroot(root)
    os.chdir("/")
    path = Path(f"/root/{action}.json")
    manager = packages.find_manager("")
    request = JobRequest(action=Action(action), command=command, service_unit="unit", booted_s=time.time() + 60)
    with subprocess.Popen(locker.split() or ["true"], stdin=subprocess.PIPE, stdout=sys.stderr) as holder:
        until_s = time.monotonic() + 30
        while holder.poll() is None and not manager.lock_holder() and time.monotonic() < until_s:
            time.sleep(0.05)
        job_main.Job(path, request).run()
        holder.kill()
    log = path.with_suffix(".log")
    extras = {"log": log.read_text() if log.exists() else "", "versions": manager.versions()}
    print(json.dumps(json.loads(path.read_text()) | extras))


if __name__ == "__main__":
    main(*sys.argv[1:])
