"""Helpers for tests that run a File Server and its shares in a ``site``, with real clients."""

from __future__ import annotations

import contextlib
import sys
from dataclasses import replace

from clussvc.model.monitor_messages import OpenResource, ProviderSpec, ResourceLogged
from tests.adapters.resources.types.conftest import FIRST

USER = "games"
"""An account that exists on every machine. Its Samba password is its name."""
SHUT_DOWN = "import fcntl, os, struct, sys; fcntl.ioctl(os.open(sys.argv[1], 0), 0x8004587D, struct.pack('I', 2))"
"""A program that shuts a file system down without writing its journal or its cached data, as a power failure does."""


class Samba:
    """A File Server with one user, on the disk of a site."""

    def __init__(self, site, **values):
        self.site, self.values = site, values
        self.settings = site.disk / ".samba" / "smb.conf"
        self.server = site.online(site.resource("File Server", **values))
        site.run("smbpasswd", "-c", self.settings, "-s", "-a", USER, input=f"{USER}\n{USER}\n")

    def resource(self, name, **values):
        """Return a File Share of the server. Its directory is created unless ``Path`` is given."""
        if "Path" not in values:
            self.site.run("install", "-d", "-o", USER, self.site.disk / name)
        server = ProviderSpec(name="FS", type="File Server", private=self.values)
        return self.site.resource("File Share", upon=(server,), **{"ShareName": name, "Path": name, **values})

    def share(self, name, **values):
        """Bring a new share online."""
        return self.site.online(self.resource(name, **values))

    def change(self, resource, **values):
        """Change properties of an online resource. Return whether it has reloaded them."""
        self.site.driver.send(OpenResource(spec=replace(resource, private={**resource.private, **values})))
        outcomes = ("reloaded without going offline", "this takes effect when")
        return self.site.driver.wait(ResourceLogged, lambda each: each.text.startswith(outcomes)).text.startswith("rel")

    def client(self, share, command, *options, login=f"{USER}%{USER}"):
        """Return the output of smbclient."""
        return self.site.run("smbclient", f"//{FIRST}/{share}", "-U", login, *options, "-c", command, check=False)


@contextlib.contextmanager
def mounted(site, point, *arguments):
    """Mount a file system in the site's namespace, writable by the user."""
    point.mkdir(exist_ok=True)
    site.run("mount", *arguments, point)
    try:
        site.run("chown", USER, point)
        yield
    finally:
        site.run("umount", "--lazy", point)


def crash(site, point):
    """Discard all that the mounted file system has not written to its disk."""
    site.run(sys.executable, "-c", SHUT_DOWN, point)
