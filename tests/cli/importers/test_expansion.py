"""What references, variables and included files add to an imported configuration is limited."""

from __future__ import annotations

import pytest

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers import expansion
from cluster_cli.importers.file_servers.findings import Findings
from cluster_cli.importers.file_servers.samba import syntax as samba
from cluster_cli.importers.file_servers.sources import Source
from cluster_cli.importers.keepalived.syntax import Reader
from cluster_cli.importers.pacemaker.cib import read_cib
from cluster_cli.importers.pacemaker.formats.script import Script

LONG = "x" * 1_000
VALUES = f'<meta_attributes id="m"><nvpair name="a" value="{LONG}"/></meta_attributes>'


def cib(definition: str, uses: str):
    return read_cib(f"<cib><configuration><resources>{definition}{uses}</resources></configuration></cib>")


def smb_conf(text: str, path=None):
    return samba.read(Source(text=text, path=path), Findings())


READERS = {
    "id-ref": lambda count, _: cib(VALUES, '<meta_attributes id-ref="m"/>' * count),
    "attributes of an id-ref": lambda count, _: cib(f'<op id="o" name="{LONG}"/>', '<op id-ref="o"/>' * count),
    "template": lambda count, _: cib(f'<template id="t">{VALUES}</template>', '<primitive template="t"/>' * count),
    "shell variable": lambda count, _: [*Script(f"A={LONG}\npcs {'$A' * count}\n").statements()],
    "keepalived parameter": lambda count, _: Reader("n").read(f"$A={LONG}\n" + "a $A\n" * count, None),
    "keepalived include": lambda count, path: Reader("n").read("include long\n" * count, path),
    "Samba include": lambda count, path: smb_conf("include = long\n" * count, path),
    "Samba default": lambda count, _: smb_conf(f"comment = {LONG}\n" + "[a]\n" * count),
    "Samba copy": lambda count, _: smb_conf(f"[a]\ncomment = {LONG}\n" + "[b]\ncopy = a\n" * count),
}


@pytest.mark.parametrize("kind", READERS)
def test_each_use_is_counted(kind, tmp_path, monkeypatch) -> None:
    monkeypatch.setattr(expansion, "CHARACTERS_MAX", 10_000)
    (tmp_path / "long").write_text(f"# {LONG}\n")

    READERS[kind](5, tmp_path / "main")
    with pytest.raises(CommandFailed, match="more than 10,000 characters"):
        READERS[kind](11, tmp_path / "main")


def test_shares_that_copy_each_other_do_not_multiply_their_errors() -> None:
    text = "[a]\nread only = perhaps\n" + "[b]\ncopy = a\n[a]\ncopy = b\n" * 10

    assert [1, 1] == [len(share.errors) for share in smb_conf(text).shares]


def test_default_attributes_are_refused() -> None:
    with pytest.raises(CommandFailed, match="default attributes"):
        read_cib('<!DOCTYPE cib [<!ATTLIST op name CDATA "long">]><cib><resources/></cib>')
