"""The sizes of alternate data streams that the guide states for each file system."""

from __future__ import annotations

import os

import pytest

from tests.adapters.resources.types.conftest import machine, needs, run_directory, site  # noqa: F401
from tests.adapters.resources.types.shares.samba import Samba, mounted

pytestmark = needs(smbd="samba", smbclient="smbclient")


@pytest.mark.parametrize(
    ("mkfs", "fits", "limit"),
    [
        ("mkfs.ext4 -b 4096", 3_400, 4 << 10),
        ("mkfs.ext4 -b 4096 -O ea_inode", 65_000, 64 << 10),
        ("mkfs.xfs", 65_000, 64 << 10),
        ("mkfs.btrfs", 16_000, 16 << 10),
    ],
)
def test_a_stream_above_the_limit_fails_with_an_error(site, mkfs, fits, limit):  # noqa: F811
    image, small, large = (site.disk / name for name in ("image", "small", "large"))
    small.write_bytes(os.urandom(fits))
    large.write_bytes(os.urandom(limit))
    site.run("truncate", "-s", "320M", image)
    site.run(*mkfs.split(), "-q", image)
    with mounted(site, site.disk / "data", "-o", "loop", image):
        samba = Samba(site)
        share = samba.share("data", Path="data", Streams=1, WindowsAcls=1)
        assert "NT_STATUS" not in samba.client("data", f"put {small} a; put {small} a:s; get a:s {site.disk}/back")
        assert small.read_bytes() == (site.disk / "back").read_bytes()
        assert "NT_STATUS" in samba.client("data", f"put {small} b; put {large} b:s")
        site.kill(share)
