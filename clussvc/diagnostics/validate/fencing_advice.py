"""What ``create`` and ``validate`` recommend about fencing."""

from __future__ import annotations

from typing import Final

RESUME_ADVICE: Final = "Give each node a fence device for its hypervisor, and run: cluster config set FencingRequired=1"


def advice_for_new_cluster(*, is_virtual: bool) -> list[str]:
    """Return what ``create`` recommends about fencing."""
    lines = ["Once the nodes are up, let one that cannot stop its resources reset itself: cluster self-fence enable"]
    if is_virtual:
        lines.append(f"A virtual machine that resumes after a failover runs its groups for a moment. {RESUME_ADVICE}")
    return lines
