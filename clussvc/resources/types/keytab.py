"""Whether a file of Kerberos keys is that of a virtual server."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Resource

REALM_MS: Final = 30_000


def prove_identity(resource: Resource, keytab: str, name: str, *, required: bool) -> None:
    """Servers take tickets without a word with the realm, so a failover waits for it only where that is wanted."""
    try:
        listed = resource.run(["klist", "-k", keytab])
        own = re.findall(rf"(?im) (\S+/{re.escape(name)}(?:\.\S+)?@\S+|{re.escape(name)}\$@\S+)$", listed.output)
        if not own:
            raise ClusterError("no-identity", f"{keytab} has no key of {name}: add one (kadmin, ktadd host/NAME)")
        # In an Active Directory only the account of the computer may log in.
        words = ["kinit", "-c", "MEMORY:", "-kt", keytab, min(own, key=lambda each: "/" in each)]
        if required and (done := resource.run(words, limit_ms=REALM_MS)).status:
            raise ClusterError("no-identity", f"the realm does not take the keys in {keytab}: {done.output}")
    except ClusterError as error:
        if required:
            raise
        resource.log_warning(f"nobody can log in by ticket: {error.message}")
