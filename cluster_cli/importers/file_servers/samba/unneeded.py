"""Parameters of smb.conf that have no meaning for a clustered server. Leaving them out changes nobody's access."""

from __future__ import annotations

from typing import Final

from cluster_cli.importers.file_servers.samba.parameters import names

_REASONS: Final = {
    "the cluster keeps Samba's files and its log on the group's disk": """
        log file, max log size, logging, syslog, syslog only, private dir, state directory, lock directory,
        cache directory, pid directory, ncalrpc dir, binddns dir, smb passwd file, winbindd socket directory,
        winbindd:socket dir, winbindd:privileged socket dir, panic action
    """,
    "the server uses port 445 without NetBIOS, so clients find it by DNS": """
        smb ports, server smb transports, disable netbios, nbt client socket address, netbios scope,
        local master, domain master, preferred master, os level, browse list, enhanced browsing, lm announce,
        lm interval, remote announce, remote browse sync, wins support, wins server, wins proxy, wins hook, dns proxy,
        name resolve order, nmbd bind explicit broadcast, time server
    """,
    "a File Server does not print": """
        printing, printcap name, printcap cache time, load printers, disable spoolss, show add printer wizard,
        cups options, cups server, cups encrypt, cups connection timeout, print command, lpq command, lprm command,
        lppause command, lpresume command, queuepause command, queueresume command, use client driver, printable
    """,
    "it would change the Unix accounts of one node only": """
        unix password sync, passwd program, passwd chat, passwd chat debug, passwd chat timeout, pam password change,
        add user script, delete user script, rename user script, add group script, delete group script,
        add user to group script, delete user from group script, set primary group script, add machine script
    """,
    "the cluster manages the shares; create a File Share for each that 'net usershare info' lists": """
        usershare allow guests, usershare max shares, usershare owner only, usershare path, usershare template share,
        usershare prefix allow list, usershare prefix deny list, add share command, change share command,
        delete share command
    """,
    "the cluster keeps the server's Kerberos keys": """
        kerberos method, dedicated keytab file, create krb5 conf, sync machine password to keytab,
        sync machine password script
    """,
    "one node at a time runs the server, without CTDB": "ctdbd socket, cluster addresses, ctdb timeout",
    "only a domain controller uses it": "server services, logon drive, logon home, logon path, logon script",
    "a File Share writes through, so that a crash loses no acknowledged write; WriteThrough=0 is faster": """
        strict sync, sync always, aio write behind
    """,
    "it has the value that the cluster uses": "config backend",
}
_BY_NAME: Final = {name: reason for reason, listed in _REASONS.items() for name in names(listed)}


def reason(name: str) -> str:
    """Return why the parameter with that main name is not needed; empty if it is."""
    if name.startswith(("ctdb:", "syncops:")):
        return _BY_NAME["ctdb timeout" if name.startswith("ctdb") else "sync always"]
    return _BY_NAME.get(name, "")
