"""Seeded smb.conf and exports files that combine the forms which people write."""

from __future__ import annotations

from random import Random

_TRUTHS = ("yes", "no", "Yes", "NO", "true", "False", "1", "0", "on", "off")
_USERS = ("anna", "otto", "Anna", "root", "@office", "+interns", '@"family guests"', "nobody")
_FOR_SHARES = {
    **dict.fromkeys(("read only", "writable", "writeable", "write ok", "guest ok", "public", "browsable"), _TRUTHS),
    **dict.fromkeys(("only guest", "follow symlinks", "hide unreadable", "nt acl support", "msdfs root"), _TRUTHS),
    **dict.fromkeys(("hosts allow", "allow hosts", "deny hosts"), ("10.77.0.", "ALL", "10.0.0.0/8 EXCEPT 10.1.", "")),
    "create mode": ("0600", "664"),
    "force user": ("anna", ""),
    "group": ("office",),
    "veto files": ("/*.exe/a b/",),
    "comment": ("Files of %S", '"Quoted"', "a ; b # c", "a = b"),
    "max connections": ("0", "7"),
    "csc policy": ("manual", "Disable"),
    "smb encrypt": ("required", "desired", "off", "auto"),
    "vfs objects": ("", "acl_xattr", "recycle, streams_xattr acl_xattr"),
    "recycle:keeptree": ("yes", "no"),
    "available": ("yes", "yes", "no"),
}
_FOR_SERVERS = {
    "map to guest": ("Bad User", "never", "bad password"),
    "restrict anonymous": ("2",),
    "guest account": ("anna",),
    "min protocol": ("SMB3",),
    "server signing": ("mandatory",),
    "log file": ("/var/log/%m",),
    "ntlm auth": ("disabled",),
}


def smb_conf(seed: int) -> str:
    """Return a configuration with repeated sections, late defaults and copies."""
    random, lines, names = Random(seed), [], []
    for name in ["global", *random.choices(("global", "a", "b", "c d", "e$", "A"), k=random.randint(2, 6))]:
        lines.append(f"[{name}]{random.choice(('', ' ', ' ; remark'))}")
        own = [_parameter(random, name == "global") for _ in range(random.randint(0, 6))]
        if name != "global":
            own += [("path", random.choice(("/srv/x", '"/srv/y z"', "/srv/%S/")))] * (random.random() < 0.9)
            others = [each for each in names if each.lower() != name.lower()]
            own += [("copy", random.choice(others))] if others and random.random() < 0.3 else []
            names.append(name)
        random.shuffle(own)
        for parameter, value in own:
            spelled = random.choice((str, str, str.upper, lambda text: text.replace(" ", "")))(parameter)
            equals = random.choice((" = ", "=", "\t=  ", " = \\\n    ", " \\ \n = "))
            lines.append(f"{random.choice(('', '  ', chr(9)))}{spelled}{equals}{value}")
            lines += random.choice(([], [], [], [""], ["; read only = no \\"], ["  # guest ok = yes"]))
    return random.choice(("\n", "\r\n")).join([*lines, ""])


def _parameter(random: Random, is_global: bool) -> tuple[str, str]:
    if random.random() < 0.35:
        name = random.choice(("valid users", "invalid users", "read list", "write list"))
        return name, random.choice((", ", " ", ",")).join(random.sample(_USERS, random.randint(0, 3)))
    table = _FOR_SERVERS if random.random() < (0.4 if is_global else 0.03) else _FOR_SHARES
    name = random.choice([*table])
    return name, random.choice(table[name])


_PATHS = ("/srv/nfs/projects", '"/srv/nfs/builds"', "/srv/nfs/dr\\157p", "/srv//nfs/projects/")
_CLIENTS = (
    "*", "*", "10.77.0.9", "10.77.1.7", "10.77.0.0/24", "10.77.0.0/255.255.0.0", "10.77.0.5/25", "0.0.0.0/0",
    "*.example.com", "*.lab.example.com", "@staff", "@guests",
)  # fmt: skip
_OPTIONS = (
    "rw", "rw", "rw", "ro", "no_root_squash", "root_squash", "all_squash", "no_all_squash", "insecure", "secure",
    "async", "sync", "no_subtree_check", "anonuid=2001", "anongid=-2", "sec=krb5:krb5p", "sec=sys", "sec=krb5p",
    "crossmnt", "fsid=7",
)  # fmt: skip


def exports(seed: int) -> str:
    """Return an export table with default options, repeated clients and a few mistakes."""
    random, lines = Random(seed), []

    def options() -> str:
        rare = random.choices(([], ["subtree_check"], ["bogus"], [" rw"]), (96, 2, 1, 1))[0]
        return ",".join(random.sample(_OPTIONS, random.randint(1, 4)) + rare)

    for path in random.choices(_PATHS, k=random.randint(1, 4)):
        words = [path]
        for client in random.choices(_CLIENTS, k=random.randint(0, 4)):
            words += [f"-{options()}"] * (random.random() < 0.15)
            words.append(random.choices((f"{client}({options()})", client, f"{client} ({options()})"), (16, 3, 1))[0])
        lines += [random.choice((" ", "\t", " \\\n   ")).join(words) + random.choice(("", " # *(rw)")), "# /srv *"]
    return "\n".join([*lines, ""])
