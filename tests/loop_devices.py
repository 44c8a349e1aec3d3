"""Loop devices, which all workers share because the kernel has no namespace for them."""

ATTACH_LOOP = (
    "sh",
    "-c",
    'for _ in $(seq 20); do device=$(losetup --find) && losetup "$device" "$@" && exec echo "$device"; done; exit 1',
    "losetup",
)
"""A replacement for ``losetup --find --show``.

When that loses the race for a free device, it pauses with the winner's device open for writing. A Physical Disk of
another test that releases the device meanwhile kills it as a user of the disk.
"""
