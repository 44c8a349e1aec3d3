"""dm-multipath devices, and persistent reservations on their paths. See docs/decisions/disks.md.

multipathd could register a path of a preempted node. The cluster therefore registers the paths itself. Only a takeover
does so unconditionally, and it fails while any registration is unanswered. A later path is kept out of every map while
the node checks its reservation, registers the path, and checks again.

A preemption after the registration removes the new path with the others. One before it is found by the second check,
and the path has had no write. No step depends on time. If the monitor dies in between, the path stays outside the map
unless multipathd adds it before the next monitor has unmounted the disk.
"""
