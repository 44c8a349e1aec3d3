"""Loop devices, which all workers share because the kernel has no namespace for them."""

_ATTACH = """
for _ in $(seq 20); do
    device=$(losetup --find) && error=$(losetup "$device" "$@" 2>&1) && exec echo "$device"
done
echo "$error" >&2
exit 1
"""
ATTACH_LOOP = ("sh", "-c", _ATTACH, "losetup")
"""A replacement for ``losetup --find --show``. If it succeeds, it prints only the device, even after a lost race.

When ``losetup`` loses the race for a free device, it pauses with the winner's device open for writing. A Physical Disk
of another test that releases the device meanwhile kills it as a user of the disk.
"""
