"""Options of ``cluster fileserver``."""

from __future__ import annotations

from clussvc.plugin.commands.output.screen import Screen
from clussvc.plugin.commands.session import Session
from cluster_cli.cluster_exe import derived
from cluster_cli.cluster_exe.common_options import HELP, REASON, WHAT_IF, status
from cluster_cli.cluster_exe.spec import Invocation, ObjectSpec, action, modifier, query


def _status(session: Session, line: Invocation) -> Screen:
    return derived.call(session, line, "file-server status" if line.name else "file-server list")


FILE_SERVER = ObjectSpec(
    name="fileserver",
    help="File Servers in Active Directory. NAME is the File Server resource, or its group.",
    options=(
        status("List the servers and their domains (the default). With NAME: test its membership.", _status),
        action("NAME /join", "file-server join"),
        action("NAME /leave", "file-server leave"),
        action("NAME /changepassword", "file-server change-password"),
        query("NAME /id:ACCOUNT", "file-server id"),
        action("NAME /chown:ACCOUNT", "file-server chown"),
        modifier("/domain:DOMAIN", "With /join: the DNS name of the domain.").of("join"),
        modifier("/user:USER", "A domain account that may add and delete computers.").of("join", "leave"),
        modifier("/passwordfile:FILE", "Its password. The default is a prompt, or standard input.").of("join", "leave"),
        modifier("/name:NAME", "With /join: the computer name. The default is the network name.").of("join"),
        modifier("/ou:UNIT", "With /join: the organizational unit of a new account.").of("join"),
        modifier("/controller:HOST[,...]", "With /join: the domain controllers to use.").of("join"),
        modifier("/idmapping:KIND", "With /join: rid (the default), ad, autorid or tdb.").of("join"),
        modifier("/idrange:FIRST-LAST", "With /join: the Unix IDs of the domain's accounts.").of("join"),
        modifier("/otheridrange:FIRST-LAST", "With /join: the Unix IDs of all other accounts.").of("join"),
        modifier("/reuseaccount", "With /join: take over an existing computer account.").of("join"),
        modifier("/remapids", "With /join: accept that accounts get other Unix IDs than before.").of("join"),
        modifier("/nodns", "With /join: do not set up the Network Name.").of("join"),
        modifier("/keepaccount", "With /leave: do not contact the domain.").of("leave", excludes=("user",)),
        modifier("/directory:PATH", "With /chown: a directory on the server's disk.").of("chown"),
        modifier("/mode:MODE", "With /chown: its new permissions in octal, such as 2770.").of("chown"),
        modifier("/create", "With /chown: create the directory if it is missing.").of("chown"),
        REASON,
        WHAT_IF,
        HELP,
    ),
)
