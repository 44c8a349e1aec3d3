"""Downloads and uploads of the web console.

A transfer runs the ordinary command on files in a private temporary directory. The browser supplies contents, but never
a path. The directory is in the node's run directory, so that keys and passphrases do not reach a disk.
"""

from __future__ import annotations

import base64
import contextlib
import io
import shlex
import tempfile
import zipfile
import zlib
from collections.abc import Iterator, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from clussvc import api
from clussvc.admin.client import CommandRefused
from clussvc.model.errors import ClusterError
from cluster_cli.console import commands
from cluster_cli.execution import run_command
from cluster_cli.grammar.syntax import parse
from cluster_cli.render import Screen
from cluster_cli.session import CommandFailed, Session

UPLOAD_BYTES_MAX: Final = 32 << 20
"""Limit of an upload after decompression. The request that carries it has a lower limit."""
UPLOADED_NAMES: Final = {"apply": "cluster.yaml", "restore": "backup.zip"}
_ENCRYPTED: Final = "The backup is encrypted. Enter its passphrase in the form, and review the restore again."

Request = Mapping[str, Any]


def download(session: Session, request: Request) -> dict[str, Any]:
    """Return the ``content`` (base64) of a ``backup``, an ``export``, a ``support`` bundle or a ``certificate``.

    A certificate is requested by the confirmation dialog, so with ``echo`` only its command is returned.
    """
    with _private_directory(session) as directory:
        target = directory / "download"
        match request:
            case {"download": "backup"}:
                args = [f"/backup:{target}", *_passphrase_option(directory, request)]
            case {"download": "export"}:
                args = [f"/export:{target}", *([] if request.get("defaults") else ["/nodefaults"])]
            case {"download": "support"}:
                args = ["log", f"/support:{target}"]
            case {"download": "certificate", "name": str(name), "role": str(role)}:
                shown = shlex.join(["cluster", "admincert", name or "NAME", f"/role:{role}"])
                content = b"" if request.get("echo") else _certificate(session, name, role, target)
                return commands.reply(session, Screen(text="", data=None), shown) | _encoded(content)
            case _:
                raise CommandFailed(87, "The console does not know this download; reload the page.", "bad-argument")
        run_command(parse(args), session)
        return _encoded(target.read_bytes())


def upload(session: Session, request: Request) -> dict[str, Any]:
    """Apply an uploaded export, or restore an uploaded backup. With ``whatif``, only preview it."""
    # Only administrators may make this process unpack and parse a large file.
    session.call(api.upkeep.certificates())
    action = request["upload"]
    with _private_directory(session) as directory:
        path = directory / UPLOADED_NAMES[action]
        path.write_bytes(_unpacked(request["content"]))
        args = [f"/{action}:{path}", *_passphrase_option(directory, request), "/yes"]
        args += ["/prune"] * bool(request.get("prune"))
        # Of the command line that the page sent, only the reason is used.
        args += [each for each in map(str, request["lines"][0]) if each.startswith("/reason:")]
        command = parse(args)
        session.reason, session.whatif = command.argument("reason") or "", bool(request.get("whatif"))
        shown = shlex.join(["cluster", *(_without(directory, each) for each in args)])
        return commands.reply(session, run_command(command, session), shown)


def _certificate(session: Session, name: str, role: str, folder: Path) -> bytes:
    """Issue a client certificate, and return its files as a ZIP archive."""
    from cluster_cli.commands.access import save_certificate

    save_certificate(session.call(api.cluster.make_admin_certificate(name, role)), str(folder))
    with zipfile.ZipFile(content := io.BytesIO(), "w") as archive:
        for each in sorted(folder.iterdir()):
            archive.write(each, each.name)
    return content.getvalue()


def _passphrase_option(directory: Path, request: Request) -> list[str]:
    if not (passphrase := request.get("passphrase")):
        return []
    path = directory / "passphrase"
    path.touch(0o600)
    path.write_text(str(passphrase), encoding="utf-8")
    return [f"/passphrasefile:{path}"]


def _unpacked(content: str) -> bytes:
    """Decode an upload, which the page has compressed with gzip."""
    stream = zlib.decompressobj(wbits=31)
    try:
        unpacked = stream.decompress(base64.b64decode(content), UPLOAD_BYTES_MAX + 1)
    except zlib.error:
        unpacked = b""
    if len(unpacked) > UPLOAD_BYTES_MAX:
        message = f"The file is larger than {UPLOAD_BYTES_MAX >> 20} MiB; use 'cluster /apply' or 'cluster /restore'."
        raise CommandFailed(87, message, "too-large")
    if not stream.eof:
        raise CommandFailed(87, "The upload is incomplete; choose the file again.", "bad-argument")
    return unpacked


@contextlib.contextmanager
def _private_directory(session: Session) -> Iterator[Path]:
    """Yield a temporary directory. Its name, which means nothing to the user, is removed from error messages."""
    assert session.socket_path is not None
    try:
        with tempfile.TemporaryDirectory(prefix="transfer-", dir=Path(session.socket_path).parent) as name:
            yield Path(name)
    except (CommandFailed, CommandRefused) as failed:
        raise CommandRefused(replace(failed.report, message=_without(name, failed.report.message))) from failed
    except ClusterError as error:
        message = _ENCRYPTED if error.code == "passphrase-needed" else _without(name, error.message)
        raise ClusterError(error.code, message) from error
    except OSError as error:
        message = f"The console cannot use a temporary file on this node: {error.strerror}."
        raise CommandFailed(5, message, "no-file") from error


def _without(directory: Path | str, text: str) -> str:
    return text.replace(f"{directory}/", "")


def _encoded(content: bytes) -> dict[str, str]:
    return {"content": base64.b64encode(content).decode()}
