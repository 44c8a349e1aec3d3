"""How a change of a share's or file server's private properties widens access."""

from __future__ import annotations

from clussvc.resource_manager.hooks.views import Values
from clussvc.resources.types.shares.nfs.exports import GANESHA, KERNEL
from clussvc.resources.types.shares.nfs.openings import nfs_widenings
from clussvc.resources.types.shares.smb_options.openings import smb_widenings


def widened_access(type_name: str, old: Values, new: Values) -> list[str]:
    """Return a sentence for each way in which the new properties allow more than the old ones.

    ``old`` is empty for a new resource. Its list of clients or users is then what the request asks for, so only options
    that lift a default protection count. Invalid properties give no sentence, because ``check`` refuses them. Names are
    not looked up, so a host or user that was already covered by a network or a group counts as new.
    """
    is_nfs = type_name in (GANESHA, KERNEL)
    try:
        sentences = nfs_widenings(type_name, old, new) if is_nfs else smb_widenings(old, new)
        return [*dict.fromkeys(sentences)]
    except ValueError:
        return []
