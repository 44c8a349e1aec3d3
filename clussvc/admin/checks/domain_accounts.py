"""Warns of names without a domain in the access list of a share on a joined File Server."""

from __future__ import annotations

from collections.abc import Iterator

from clussvc.model.config import Config, Resource
from clussvc.model.resources.domains import FILE_SERVER


def local_account_notes(config: Config, share: Resource) -> Iterator[str]:
    """Yield a note if a changed Security has names that Samba looks up on the node, and not in the domain.

    A share that has no dependencies yet, as when it is created, is expected to use a File Server of its group.
    """
    fields, before = share.private.get("Security"), config.resources.get(share.id)
    if share.type != "File Share" or not isinstance(fields, tuple):
        return
    if before is not None and before.private.get("Security") == fields:
        return
    joined = [
        each
        for each in config.resources.values()
        if each.type == FILE_SERVER and each.private.get("Domain")
        if (each.id in share.depends_on if share.depends_on else each.group == share.group)
    ]
    names = dict.fromkeys(str(each).strip() for each in fields[::3])
    local = [who for who in names if "\\" not in who and who.casefold() != "everyone" and not who.startswith("S-1-")]
    if joined and local:
        spelled = (f"{'@' * who.startswith('@')}DOMAIN\\{who.lstrip('@').partition('@')[0]}" for who in local)
        yield (
            f"Resource {share.name!r}: in Security, a name without a domain ({', '.join(local)}) is a local account of "
            f"the nodes. For accounts of {joined[0].private['Domain']}, write {', '.join(spelled)}, in quotes for the "
            "shell."
        )
