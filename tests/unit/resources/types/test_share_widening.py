"""The ways in which a change of a share widens access."""

import pytest

from clussvc.resources.types.shares.widening import widened_access

LAN = "192.0.2.0/24"
PORT = "from an unreserved port, so each of its users can pose as any other."


def nfs(access="", own="", **values):
    lists = {"Access": tuple(filter(None, access.split(","))), "ShareAccess": (f"a {own}",) if own else ()}
    return {"ShareName": "a", "Path": "data/a", **lists, **values}


def smb(security="", *settings, **values):
    return {"Path": "a", "Security": tuple(filter(None, security.split(","))), "Settings": settings, **values}


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({}, nfs("Everyone,grant,C"), []),
        ({}, nfs(own="pc(rw,insecure)"), [f"pc can use /a {PORT}"]),
        (nfs(f"{LAN},grant,C"), nfs("192.0.2.7,grant,R"), []),
        (nfs(f"{LAN},grant,C"), nfs(own=f"{LAN}(rw)"), []),
        (nfs(), nfs(f"{LAN},grant,C"), []),
        (nfs("pc,grant,C"), nfs("pc,grant,C", ShareName="b", Path="data/a/b"), []),
        (nfs("pc,grant,C"), nfs("pc,grant"), []),
        (nfs("pc,grant,C"), nfs(), ["Every client can write to /a, and had no access."]),
        (nfs("pc,grant,R"), nfs(f"pc,grant,R,{LAN},grant,R"), [f"{LAN} can read /a, and had no access."]),
        (nfs("pc,grant,R"), nfs("pc,grant,C"), ["pc can write to /a, and could only read."]),
        (nfs(own="pc(deny) *(ro)"), nfs(own="*(ro)"), ["pc can read /a, and had no access."]),
        (nfs(own="pc(ro) *(ro,insecure)"), nfs(own="*(ro,insecure)"), [f"pc can use /a {PORT}"]),
        (nfs("pc,grant,C"), nfs("pc,grant,C", AllowRootAccess=1), ["pc can act as root on /a."]),
        (nfs(own="pc(rw)"), nfs(own="pc(rw,anonuid=0)"), ["pc can act as root on /a."]),
        (nfs(own="pc(all_squash)"), nfs(own="pc"), ["pc can act as any user but root on /a."]),
        (nfs(own="pc(sec=krb5)"), nfs(own="pc"), ["pc can use /a with the weaker security flavor sys."]),
        (nfs(own="pc"), nfs(own="pc", Path="data"), ["The clients of /a get access to the directory data."]),
    ],
)
def test_nfs(old, new, expected):
    assert expected == widened_access("NFS Share", old, new)


def test_the_order_of_the_list_counts_as_the_server_applies_it():
    old, new = nfs("Everyone,grant,R"), nfs("Everyone,grant,R,pc,grant,C")
    kernel_old, kernel_new = ({"Path": "a", "Access": values["Access"]} for values in (old, new))

    assert [] == widened_access("NFS Share", old, new)
    assert ["pc can write to /, and could only read."] == widened_access("Kernel NFS Share", kernel_old, kernel_new)


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ({}, smb(), []),
        ({}, smb("Everyone,grant,R", Guest=1), ["Guests get access without an account."]),
        (smb(), smb("anna,grant,C"), []),
        (smb("anna,grant,C"), smb("", "valid users = anna"), []),
        (smb("anna,grant,C,otto,grant,R"), smb("anna,grant,R"), []),
        (smb("anna,grant,C"), smb("anna,grant"), []),
        (smb("anna,grant,C"), smb(), ["Every user gets access.", "Every user can write."]),
        (smb("anna,grant,R"), smb("anna,grant,R,@staff,grant,R"), ["These users get access: @staff."]),
        (smb("anna,grant,R"), smb("anna,grant,C"), ["These users can write: anna."]),
        (smb("", "read list = otto"), smb(), ["These users can write: otto."]),
        (smb("Everyone,grant,C,otto,deny,F"), smb("Everyone,grant,C"), ["These users are no longer denied: otto."]),
        (smb("Everyone,grant,C,otto,deny,F"), smb("otto,grant,R"), ["These users are no longer denied: otto."]),
        (smb(), smb("", "admin users = anna"), ["These users act as root: anna."]),
        (smb(), smb("", "force user = root"), ["Every user gets the rights of root."]),
        (smb(WindowsAcls=1), smb(), ["The Windows ACLs of the files no longer apply."]),
        (smb(), smb(Path="."), ["The users of the share get access to the directory .."]),
        (smb(), smb("", "hosts allow = pc1"), []),
        (smb("", "hosts allow = pc1"), smb("", "hosts allow = pc1 pc2"), ["These hosts can connect: pc2."]),
        (smb("", "hosts deny = pc1"), smb(), ["These hosts can connect: pc1."]),
        (smb("", "hosts allow = pc1"), smb(), ["Hosts that no list names can connect."]),
    ],
)
def test_smb(old, new, expected):
    assert expected == widened_access("File Share", old, new)
