"""Leaving a domain unpublishes the Network Names that sign with the server's keytab."""

from types import SimpleNamespace

import pytest

from cluster_cli.commands.domain_membership import leave


@pytest.mark.parametrize(
    ("keytab", "disk", "is_unpublished"),
    [
        ("/srv/FILES/.samba/krb5.keytab", "Disk", True),
        (".samba/krb5.keytab", "Disk", True),
        (".samba/krb5.keytab", "Other Disk", False),
        ("other.keytab", "Disk", False),
        (None, "Disk", False),
    ],
)
def test_the_names_that_use_the_keytab_are_unpublished(keytab, disk, is_unpublished):
    server = {
        "name": "Server",
        "owner": "NODE1",
        "disk": "Disk",
        "mount_point": "/srv/FILES",
        "keytab": "/srv/FILES/.samba/krb5.keytab",
        "shares_with_domain_accounts": [],
        "network_names": [{"name": "Name", "Keytab": keytab, "needs": ["IP", disk]}],
    }
    changes = []
    session = SimpleNamespace(
        whatif=True, call=lambda *_: {"result": {"joined": True}}, note=lambda _: None, change_many=changes.extend
    )

    leave(session, server, {"keep_account": True})

    assert ["Name"] * is_unpublished == [each.argument("name") for each in changes]
