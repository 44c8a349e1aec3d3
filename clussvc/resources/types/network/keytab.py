"""Kerberos keytab check for a Network Name."""

from __future__ import annotations

import re
from typing import Final

from clussvc.model.errors import ClusterError
from clussvc.resources.types.base import Resource

KINIT_TIMEOUT_MS: Final = 30_000


def verify_keytab(resource: Resource, keytab: str, name: str, *, required: bool) -> None:
    """Check that the keytab has a key for ``name``, and if ``required`` that the realm accepts it.

    Servers accept tickets without contacting the realm, so by default a failover does not wait for it.
    """
    try:
        listed = resource.run(["klist", "-k", keytab])
        own = re.findall(rf"(?im) (\S+/{re.escape(name)}(?:\.\S+)?@\S+|{re.escape(name)}\$@\S+)$", listed.output)
        if not own:
            raise ClusterError("no-identity", f"{keytab} has no key of {name}: add one (kadmin, ktadd host/NAME)")
        # In Active Directory only the computer account may log in.
        argv = ["kinit", "-c", "MEMORY:", "-kt", keytab, min(own, key=lambda each: "/" in each)]
        if required and (done := resource.run(argv, limit_ms=KINIT_TIMEOUT_MS)).status:
            raise ClusterError("no-identity", f"the realm does not accept the keys in {keytab}: {done.output}")
    except ClusterError as error:
        if required:
            raise
        resource.log_warning(f"Kerberos logins will fail: {error.message}")
