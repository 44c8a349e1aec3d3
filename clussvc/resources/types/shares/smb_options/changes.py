"""What File Server and File Share have to say about a change, and what Samba needs from the host."""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator

from clussvc.model.security.access_lists import NOBODY
from clussvc.plugin.sdk.change_checks import access_verdicts, opening
from clussvc.plugin.sdk.paths import RUNTIME_ROOT
from clussvc.resources.types.shares.overlaps import SERVER, SHARE, overlap_warnings
from clussvc.resources.types.shares.preload import SYNCOPS_DIRECTORY
from clussvc.resources.types.shares.smb_options.openings import smb_openings
from clussvc.resources.types.shares.values.samba_settings import by_key, cancellations
from clussvc.state.hooks.results import FilePattern, HostNeeds, HostServer, OpenPort, Verdict, Violation
from clussvc.state.hooks.views import Change, ResourceView


def samba_needs(resource: ResourceView) -> HostNeeds:
    """Return the port of SMB, and the files of smbd and of the helpers that it starts, for example to list shares."""
    server = HostServer(
        name="Samba",
        units=("smbd.service", "smb.service"),
        programs=("smbd", "samba-dcerpcd", "samba-rpcd", "samba-rpcd-classic"),
        directories=(*resource.items("StateFolder"), *resource.items("Path")),
        patterns=(
            FilePattern("", "smb-*/{,**}", "smb-192.0.2.1/smb.conf"),
            FilePattern(str(RUNTIME_ROOT), "smb-*/{,**}", "smb-0/lock/locking.tdb"),
        ),
        checks_config=False,
        libraries=(SYNCOPS_DIRECTORY,),
    )
    return HostNeeds(server=server, ports=(OpenPort(445),))


def samba_verdicts(change: Change) -> Iterator[Verdict]:
    """Judge the lists of users and hosts, and the directories. Advise a test of new options of Samba's modules, because
    ``testparm`` accepts any, and so does the health check.
    """
    yield from access_verdicts(change, smb_openings)
    yield from overlap_warnings(change)
    old = change.old.items("Settings") if change.old else ()
    options = (re.match(r"(\w+:[^=]*)=", line) for line in change.new.items("Settings") if line not in old)
    if names := ", ".join(option[1].rstrip() for option in options if option):
        subject = f"Resource {change.new.name!r}"
        yield Verdict.note(f"{subject}: Samba cannot check {names}. Connect to a share to test the change.")


def share_conflicts(server: ResourceView) -> Iterator[Verdict]:
    """Refuse the values of a File Server that rule out a feature of one of its shares."""
    for share in server.dependents(SHARE):
        if server.number("EncryptData") and share.number("Guest"):
            remedy = "set Guest=0 there, or set EncryptData on the other shares instead"
            reason = f"the share {share.name!r} has guests, who cannot use encryption; {remedy}"
            yield Verdict.refusal("EncryptData", reason)
        # A share's EncryptData wins over the server's Settings.
        for cancellation in cancellations(server.items("Settings"), {**share.stored, "EncryptData": 0}):
            yield Verdict.refusal("Settings", f"in share {share.name!r}, {cancellation}")


def open_to_guests(share: ResourceView) -> Iterator[Violation]:
    """Yield a violation if guests can write although no list says so. Other users at least need an account."""
    settings = by_key(share.items("Settings"))
    has_list = share.items("Security") or settings.keys() & {"readonly", "writeable"} or settings.get("validusers")
    if share.number("Guest") and share.text("Path") and not has_list:
        yield Violation(
            code="share-open",
            keys=(share.id,),
            summary=f"{share.name} lets every guest write, because it has no list.",
            remedy="Set Security=Everyone,grant,R, or Security=Everyone,grant,C to allow that.",
        )


def local_account_verdicts(change: Change) -> Iterator[Verdict]:
    """Point out names in Security that a joined File Server looks up on the node, and not in the domain. A new deny
    entry with such a name is a risk, because it would not keep the domain's account out.

    A share that has no dependencies yet, as when it is created, is expected to use a File Server of its group.
    """
    share = change.new
    servers = share.providers(SERVER) if share.providers() else share.cluster.resources(SERVER, group=share.group)
    domains = [domain for server in servers for domain in server.items("Domain")]
    names = dict.fromkeys(share.items("Security")[::3])
    local = [who for who in names if "\\" not in who and who.casefold() != "everyone" and not who.startswith("S-1-")]
    if not domains or not local:
        return
    yield Verdict.note(
        f"Resource {share.name!r}: in Security, a name without a domain ({', '.join(local)}) is a local account of "
        f"the nodes. For accounts of {domains[0]}, write {_with_domain(local)}, in quotes for the shell."
    )
    newly_denied = _denied(share) - (_denied(change.old) if change.old else set())
    if doubtful := [who for who in local if who in newly_denied and who != NOBODY]:  # It only closes an empty list.
        reason = f"denying {', '.join(doubtful)} keeps out no account of {domains[0]}; write {_with_domain(doubtful)}"
        yield opening("Security", reason, refused=False)


def _denied(share: ResourceView) -> set[str]:
    fields = share.items("Security")
    return {who for who, mode in zip(fields[::3], fields[1::3], strict=False) if mode.casefold() == "deny"}


def _with_domain(names: Iterable[str]) -> str:
    return ", ".join(f"{'@' * who.startswith('@')}DOMAIN\\{who.lstrip('@').partition('@')[0]}" for who in names)
