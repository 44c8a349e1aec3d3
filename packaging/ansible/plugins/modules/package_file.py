"""Ansible module that installs clussvc from a package file."""

DOCUMENTATION = """
module: package_file
short_description: Install clussvc from a .deb or RPM file
description:
  - Installs the file with apt-get, dnf or zypper, unless its version is installed. The service is not restarted.
  - It needs neither the Python bindings of the package manager nor another collection. Signatures are not required.
extends_documentation_fragment: clussvc.cluster.common
options:
  path: {description: The file on the machine. Its name ends in C(.deb) or C(.rpm)., type: path, required: true}
  force: {description: Allow a downgrade., type: bool, default: false}
"""

EXAMPLES = """
- clussvc.cluster.package_file:
    path: /var/cache/clussvc/clussvc.deb
"""

import os

from ..module_utils.command import ClusterModule, CommandError

PACKAGE = "clussvc"
OPTIONS = {"path": {"type": "path", "required": True}, "force": {"type": "bool", "default": False}}


class Deb:
    """Queries and commands for a .deb file."""

    def __init__(self, module, path):
        self._module, self._path = module, path

    def offered(self):
        return self._module.checked("dpkg-deb", "--show", "--showformat=${Package} ${Version}", self._path).split()

    def installed(self):
        """Return the version, or nothing if the package is absent or its installation was interrupted."""
        output = self._module.program("dpkg-query", "--show", "--showformat=${db:Status-Status} ${Version}", PACKAGE)[1]
        state, _, version = output.partition(" ")
        return version if state == "installed" else ""

    def is_older(self, version, other):
        return self._module.program("dpkg", "--compare-versions", version, "lt", other)[0] == 0

    def install(self, downgrade):
        os.environ["DEBIAN_FRONTEND"] = "noninteractive"
        options = ["--yes", "--no-remove", "-oDPkg::Lock::Timeout=120", "-oDpkg::Options::=--force-confold"]
        # Without --reinstall, apt leaves an interrupted installation of the same version as it is.
        options += ["--reinstall", *["--allow-downgrades"] * downgrade]
        self._module.checked("apt-get", "install", *options, self._path)


class Rpm:
    """Queries and commands for an RPM file."""

    def __init__(self, module, path):
        self._module, self._path = module, path

    def offered(self):
        return self._module.checked("rpm", "-qp", "--queryformat=%{NAME} %{VERSION}-%{RELEASE}", self._path).split()

    def installed(self):
        status, output, _ = self._module.program("rpm", "-q", "--queryformat=%{VERSION}-%{RELEASE}\n", PACKAGE)
        return "" if status else output.split()[-1]

    def is_older(self, version, other):
        return (
            self._module.checked("rpm", "--eval", f"%{{lua:print(rpm.vercmp('{version}', '{other}'))}}").strip() == "-1"
        )

    def install(self, downgrade):
        if self._module.get_bin_path("zypper"):
            options = ["--allow-unsigned-rpm", *["--oldpackage"] * downgrade]
            self._module.checked("zypper", "--non-interactive", "install", *options, self._path)
        else:
            self._module.checked("dnf", "downgrade" if downgrade else "install", "--assumeyes", self._path)


def run(module):
    path = os.path.abspath(module.params["path"])
    kind = {".deb": Deb, ".rpm": Rpm}.get(os.path.splitext(path)[1])
    if kind is None:
        raise CommandError(f"{path} is not a package file; its name must end in .deb or .rpm.")
    if not module.get_bin_path("apt-get" if kind is Deb else "rpm"):
        raise CommandError(f"This machine cannot install {path}; give it the {'RPM' if kind is Deb else '.deb'} file.")
    package = kind(module, path)
    name, version = package.offered()
    if name != PACKAGE:
        raise CommandError(f"{path} contains the package {name}; give a file of the package {PACKAGE}.")
    installed = package.installed()
    if installed == version:
        return
    downgrade = bool(installed) and package.is_older(version, installed)
    module.require_force([f"{path} would downgrade {PACKAGE} from {installed} to {version}."] * downgrade)
    if not module.check_mode:
        package.install(downgrade)
    module.result.update(changed=True, diff={"before": {"version": installed}, "after": {"version": version}})


if __name__ == "__main__":
    ClusterModule(OPTIONS).execute(run)
