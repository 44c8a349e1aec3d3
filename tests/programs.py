"""Whether tests can run a program on this machine."""

import contextlib
import os
import re
import shutil

from clussvc.plugin.sdk.apparmor import SECURITY_FS


def usable(program, path=None):
    """Return whether the program is installed, and no AppArmor profile keeps it from the tests' directories.

    Tests change the policy only in the virtual machine of ``script/test-kernels --apparmor``.
    """
    with contextlib.suppress(OSError):
        profiles = (SECURITY_FS / "profiles").read_text()
        if re.search(rf"(?m)(^|/){re.escape(program)} \(enforce\)$", profiles) and "CLUSSVC_APPARMOR" not in os.environ:
            return False
    return shutil.which(program, path=path) is not None
