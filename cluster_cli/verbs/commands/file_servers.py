"""``cluster file-server ...``"""

from __future__ import annotations

from typing import Any, Final

from cluster_cli.render import Screen
from cluster_cli.verbs.call import Call, joined
from cluster_cli.verbs.parameters import FILE, RESOURCE, Subject, Word, argument, flag, option

file_server: Final = Subject("file-server", "Join file servers to Active Directory.")

_SERVER: Final = argument("server", RESOURCE)
_ACCOUNT: Final = argument("account", Word("account"))
_USER: Final = option("--user", Word("user"), "A domain account that may add and delete computers.")
_PASSWORD: Final = option(
    "--password-file", FILE, "The file with its password. The default is a prompt, or standard input.", "passwordfile"
)


@file_server.query("list")
@flag("--all", "List all, which is the default.", "all_")
def list_(call: Call, all_: bool) -> Screen:
    """List the file servers and their domains."""
    return call.run("fileserver")


@file_server.query("status")
@_SERVER
def status(call: Call, server: str) -> Screen:
    """Show a server's membership, and test it at a domain controller. Fails if the test does."""
    return call.run("fileserver", server)


file_server.add_command(status, "show")


@file_server.change("join")
@_SERVER
@option("--domain", Word("domain"), "The DNS name of the domain. The default is the property Domain.")
@_USER
@_PASSWORD
@option("--name", Word("name"), "The computer name. The default is the group's network name, or else its own name.")
@option("--ou", Word("unit"), "The organizational unit of a new account: Servers/Files, or a distinguished name.")
@option("--controller", Word("host"), "A domain controller to use instead of those in the DNS.", multiple=True)
@option("--id-mapping", Word("kind"), "rid (the default), ad, autorid or tdb.", "idmapping")
@option("--id-range", Word("first-last"), "The Unix IDs of the domain's accounts.", "idrange")
@option("--other-id-range", Word("first-last"), "The Unix IDs of built-in groups and trusted domains.", "otheridrange")
@flag("--reuse-account", "Take over an existing computer account of that name.", "reuseaccount")
@flag("--remap-ids", "Accept that accounts get other Unix IDs than before.", "remapids")
@flag("--no-dns", "Do not set up the Network Name.", "nodns")
def join(call: Call, server: str, controller: tuple[str, ...], **options: Any) -> Screen:
    """Join a server to a domain with its own computer account, and register its name in the domain's DNS.

    SERVER is the File Server resource or its group. Its disk must be online. A server that runs is restarted.
    """
    return call.run("fileserver", server, join=True, controller=joined(controller) or None, **options)


@file_server.change("leave")
@_SERVER
@_USER
@_PASSWORD
@flag("--keep-account", "Do not contact the domain, and leave the computer account there.", "keepaccount")
def leave(call: Call, server: str, **options: Any) -> Screen:
    """Remove a server from its domain, and delete its computer account. A server that runs is restarted."""
    return call.run("fileserver", server, leave=True, **options)


@file_server.change("change-password")
@_SERVER
def change_password(call: Call, server: str) -> Screen:
    """Change the machine password now. The server also does that every week."""
    return call.run("fileserver", server, changepassword=True)


@file_server.query("id")
@_SERVER
@_ACCOUNT
def id_(call: Call, server: str, account: str) -> Screen:
    """Show the Unix ID and the SID of a domain user or group."""
    return call.run("fileserver", server, id=account)


@file_server.change("chown")
@_SERVER
@_ACCOUNT
@argument("directory", Word("directory"))
@option("--mode", Word("mode"), "The new permissions in octal, such as 2770.")
@flag("--create", "Create the directory if it is missing.")
def chown(call: Call, server: str, account: str, **options: Any) -> Screen:
    """Make a domain user the owner of a directory on the server's disk, or a domain group its group."""
    return call.run("fileserver", server, chown=account, **options)
