"""The parameters of smb.conf in Samba 4.17 to 4.22: their names, synonyms and scope."""

from __future__ import annotations

import difflib
import re
from typing import Final


def names(text: str) -> frozenset[str]:
    """Return the names in a list with commas."""
    return frozenset(each.strip() for each in text.split(","))


def key(name: str) -> str:
    """Return a name as Samba compares it: without case and spaces."""
    return re.sub(r"\s", "", name, flags=re.ASCII).lower()


_SHARE_BOOLEANS: Final = names("""
    -valid, access based share enum, acl allow execute always, acl check permissions,
    acl flag inherited canonicalization, acl group control, acl map full control, administrative share, afs share,
    available, blocking locks, browseable, check parent directory delete on close, default devmode, delete readonly,
    delete veto files, dmapi support, dos filemode, dos filetime resolution, dos filetimes, durable handles,
    ea support, fake directory create times, fake oplocks, follow symlinks, force printername,
    force unknown acl user, guest ok, guest only, hide dot files, hide special files, hide unreadable,
    hide unwriteable files, honor change notify privilege, inherit acls, inherit permissions, kernel oplocks,
    kernel share modes, level2 oplocks, locking, map acl inherit, map archive, map hidden, map system, msdfs root,
    msdfs shuffle referrals, nt acl support, oplocks, posix locking, preexec close, preserve case,
    print notify backchannel, printable, read only, root preexec close, short preserve case, smb3 unix extensions,
    smbd async dosmode, smbd force process locks, smbd getinfo ask sharemode, smbd search ask sharemode, spotlight,
    store dos attributes, strict allocate, strict rename, strict sync, sync always, use client driver, use sendfile,
    wide links
""")
_SHARE_OTHERS: Final = names("""
    admin users, aio read size, aio write behind, aio write size, allocation roundup size, block size,
    case sensitive, comment, copy, create mask, csc policy, cups options, default case, dfree cache time,
    dfree command, directory mask, directory name cache size, dont descend, force create mode, force directory mode,
    force group, force user, fstype, hide files, hide new files timeout, hosts allow, hosts deny, include,
    inherit owner, invalid users, lppause command, lpq command, lpresume command, lprm command, magic output,
    magic script, mangled names, mangling char, map readonly, max connections, max print jobs,
    max reported print jobs, min print space, msdfs proxy, ntvfs handler, path, postexec, preexec, print command,
    printer name, printing, printjob username, queuepause command, queueresume command, read list, root postexec,
    root preexec, server addresses, server smb encrypt, smbd max async dosmode, smbd max xattr size,
    spotlight backend, strict locking, valid users, veto files, veto oplock files, vfs mkdir use tmp name,
    vfs objects, volume, volume serial number, write list
""")
_SERVER_BOOLEANS: Final = names("""
    allow dcerpc auth level connect, allow insecure wide links, allow nt4 crypto, allow trusted domains,
    allow unsafe cluster upgrade, apply group policies, async smb echo handler, auth event notification,
    bind interfaces only, browse list, change notify, client lanman auth, client ntlmv2 auth, client plaintext auth,
    client use spnego, client use spnego principal, clustering, create krb5 conf, debug class, debug encryption,
    debug hires timestamp, debug pid, debug prefix timestamp, debug uid, defer sharing violations, disable netbios,
    disable spoolss, dns proxy, dns zone scavenging, domain logons, dsdb event notification,
    dsdb group change notification, dsdb password event notification, enable asu support, enable core files,
    enable privileges, encrypt passwords, enhanced browsing, getwd cache, host msdfs, hostname lookups,
    include system krb5 conf, kdc enable fast, kdc force enable rc4 weak session keys, kernel change notify,
    lanman auth, large readwrite, ldap delete dn, load printers, local master, log writeable files on exit,
    lsa over netlogon, multicast dns register, neutralize nt4 emulation, nmbd bind explicit broadcast, nt pipe support,
    nt status support, null passwords, obey pam restrictions, pam password change, passdb expand explicit,
    passwd chat debug, raw ntlmv2 auth, read raw, registry shares, reject md5 clients, reject md5 servers,
    require strong key, reset on zero vc, rpc big endian, rpc start on demand helpers, server multi channel support,
    server schannel require seal, server support krb5 netlogon, show add printer wizard, smb1 unix extensions,
    smb2 disable lock sequence checking, smb2 disable oplock break retry, smb2 leases, stat cache, syslog only,
    time server, timestamp logs, tls enabled, tls trust system cas, unicode, unix password sync, use mmap,
    usershare allow guests, usershare owner only, utmp, winbind debug traceid, winbind enum groups, winbind enum users,
    winbind nested groups, winbind normalize names, winbind offline logon, winbind refresh tickets, winbind rpc only,
    winbind scan trusted domains, winbind sealed pipes, winbind use default domain,
    winbind use krb5 enterprise principals, winbind varlink service, wins proxy, wins support, write raw
""")
_SERVER_OTHERS: Final = names("""
    abort shutdown script, acl claims evaluation, ad dc functional level, add group script, add machine script,
    add share command, add user script, add user to group script, additional dns hostnames, addport command,
    addprinter command, afs token lifetime, afs username map, aio max threads, algorithmic rid base, allow dns updates,
    async dns timeout, auto services, binddns dir, cache directory, change share command, check password script,
    cldap port, client ipc max protocol, client ipc min protocol, client ipc signing, client ldap sasl wrapping,
    client max protocol, client min protocol, client netlogon ping protocol, client protection, client schannel,
    client signing, client smb encrypt, client smb transports, client smb3 encryption algorithms,
    client smb3 signing algorithms, client use kerberos, client use krb5 netlogon, cluster addresses, config backend,
    config file, ctdb locktime warn threshold, ctdb timeout, ctdbd socket, cups connection timeout, cups encrypt,
    cups server, dcerpc endpoint servers, deadtime, debug syslog format, dedicated keytab file, default service,
    delete group script, delete share command, delete user from group script, delete user script, deleteprinter command,
    dgram port, dns forwarder, dns hostname, dns port, dns update command, dns zone transfer clients allow,
    dns zone transfer clients deny, domain master, dos charset, enumports command, eventlog list, get quota command,
    gpo update command, guest account, idmap backend, idmap cache time, idmap gid, idmap negative cache time, idmap uid,
    init logon delay, init logon delayed hosts, interfaces, iprint server, kdc default domain supported enctypes,
    kdc supported enctypes, keepalive, kerberos encryption types, kerberos method, kpasswd port, krb5 port,
    ldap admin dn, ldap connection timeout, ldap debug level, ldap debug threshold, ldap deref, ldap follow referral,
    ldap group suffix, ldap idmap suffix, ldap machine suffix, ldap max anonymous request size,
    ldap max authenticated request size, ldap max search request size, ldap page size, ldap passwd sync,
    ldap replication sleep, ldap server require strong auth, ldap ssl, ldap suffix, ldap timeout, ldap user suffix,
    lm announce, lm interval, lock directory, lock spin time, log file, log level, log nt token command, logging,
    logon drive, logon home, logon path, logon script, lpq cache time, machine password timeout, mangle prefix,
    mangling method, map to guest, max disk size, max log size, max mux, max open files, max smbd processes,
    max stat cache size, max ttl, max wins ttl, max xmit, mdns name, message command, min domain uid,
    min receivefile size, min wins ttl, mit kdc command, name cache timeout, name resolve order,
    nbt client socket address, nbt port, ncalrpc dir, netbios aliases, netbios name, netbios scope, nsupdate command,
    nt hash store, ntlm auth, ntp signd socket directory, old password allowed period, oplock break wait time, os level,
    os2 driver map, panic action, passdb backend, passwd chat, passwd chat timeout, passwd program,
    password hash gpg key ids, password hash userpassword schemes, password server, perfcount module, pid directory,
    preferred master, prefork backoff increment, prefork children, prefork maximum backoff, preload modules,
    printcap cache time, printcap name, private dir, realm, remote announce, remote browse sync, rename user script,
    restrict anonymous, root directory, rpc server dynamic port range, rpc server port, samba kcc command, security,
    server max protocol, server min protocol, server role, server schannel, server services, server signing,
    server smb transports, server smb3 encryption algorithms, server smb3 signing algorithms, server string,
    set primary group script, set quota command, shutdown script, smb passwd file, smb ports, smb2 max credits,
    smb2 max read, smb2 max trans, smb2 max write, smb3 directory leases, smbd profiling level, socket options,
    spn update command, state directory, svcctl list, sync machine password script, sync machine password to keytab,
    syslog, template homedir, template shell, tls ca directories, tls cafile, tls certfile, tls crlfile,
    tls dh params file, tls keyfile, tls priority, tls verify peer, unix charset, username level, username map,
    username map cache time, username map script, usershare max shares, usershare path, usershare prefix allow list,
    usershare prefix deny list, usershare template share, utmp directory, winbind cache time, winbind expand groups,
    winbind max clients, winbind max domain connections, winbind nss info, winbind reconnect delay,
    winbind request timeout, winbind separator, winbindd socket directory, wins hook, wins server, workgroup,
    wtmp directory
""")
_SYNONYMS: Final = {
    "allow hosts": "hosts allow", "bind dns directory": "binddns dir", "browsable": "browseable",
    "casesignames": "case sensitive", "create mode": "create mask", "debug timestamp": "timestamp logs",
    "debuglevel": "log level", "default": "default service", "deny hosts": "hosts deny", "directory": "path",
    "directory mode": "directory mask", "exec": "preexec", "group": "force group",
    "ldap password sync": "ldap passwd sync", "lock dir": "lock directory", "max protocol": "server max protocol",
    "min protocol": "server min protocol", "only guest": "guest only",
    "preload": "auto services", "print ok": "printable", "printcap": "printcap name", "printer": "printer name",
    "private directory": "private dir", "protocol": "server max protocol", "public": "guest ok",
    "root": "root directory", "root dir": "root directory", "smb encrypt": "server smb encrypt",
    "socket address": "nbt client socket address", "unix extensions": "smb1 unix extensions",
    "vfs object": "vfs objects", "winbind gid": "idmap gid", "winbind uid": "idmap uid",
    "prefered master": "preferred master",  # codespell:ignore
}  # fmt: skip
_INVERSES: Final = {
    "enable spoolss": "disable spoolss",
    "writable": "read only",
    "write ok": "read only",
    "writeable": "read only",
}
_REMOVED: Final = names("""
    acl compatibility, character set, client code page, display charset, domain admin group, idmap alloc backend,
    ldap ssl ads, lock spin count, mangle case, max packet, paranoid server security, password level, printer admin,
    profile acls, read bmpx, read size, set directory, share modes, status, time offset, update encrypted,
    use spnego, winbind trusted domains only, write cache size
""")
_RESTRICTIONS: Final = names("valid users, invalid users, read list, read only, hosts allow, hosts deny, veto files")

BOOLEANS: Final = _SHARE_BOOLEANS | _SERVER_BOOLEANS
REMOVED: Final = frozenset(map(key, _REMOVED))
"""Parameters of earlier versions that did not restrict access."""
_BY_KEY: Final = (
    {key(name): (name, False) for name in BOOLEANS | _SHARE_OTHERS | _SERVER_OTHERS}
    | {key(name): (main, False) for name, main in _SYNONYMS.items()}
    | {key(name): (main, True) for name, main in _INVERSES.items()}
)


def find(written: str) -> tuple[str, bool] | None:
    """Return a parameter's main name, and whether the written name means the opposite. None if it is unknown."""
    if ":" not in written:
        return _BY_KEY.get(key(written))
    if found := re.fullmatch(r"idmapconfig([^:]+):(.+)", key(written)):
        return f"idmap config {found[1].upper()} : {found[2]}", False
    return ":".join(" ".join(part.split()) for part in written.lower().split(":")), False


def is_for_shares(name: str) -> bool:
    """Return whether a share can set the parameter with that main name. Options of modules do not count."""
    return name in _SHARE_BOOLEANS or name in _SHARE_OTHERS


def boolean(value: str) -> bool | None:
    """Return the meaning of a boolean value; None if Samba refuses it."""
    return {
        "yes": True,
        "true": True,
        "on": True,
        "1": True,
        "no": False,
        "false": False,
        "off": False,
        "0": False,
    }.get(key(value))


def suggestion(written: str) -> str:
    """Return the known name that is closest to an unknown one, in parentheses, or an empty string."""
    known = sorted({*BOOLEANS, *_SHARE_OTHERS, *_SERVER_OTHERS, *_SYNONYMS, *_INVERSES})
    return "".join(
        f" (did you mean {each!r}?)" for each in difflib.get_close_matches(written[:60].lower(), known, 1, 0.8)
    )


def resembles_restriction(written: str) -> bool:
    """Return whether an unknown name is close to that of a parameter which restricts access."""
    return bool(difflib.get_close_matches(written[:60].lower(), _RESTRICTIONS, 1, 0.8))
