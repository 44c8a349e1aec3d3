"""A directory as JSON, with placeholders for what differs between machines: its path, inodes and the boot id."""

import base64
import json
import re
from pathlib import Path

from clussvc.system.process.procfs import boot_id

HERE = Path(__file__).parent
BINARY = "base64:"


def file_of(version):
    return HERE / version / "files.json"


def freeze(root):
    """Return the text of each file by its relative path, and None for each directory."""
    paths = sorted(root.rglob("*"))
    inodes = {path.stat().st_ino: path.relative_to(root) for path in paths if path.is_dir()}

    def text_of(path):
        content = path.read_bytes()
        if not content.isascii():
            return BINARY + base64.b64encode(content).decode()
        text = content.decode().replace(str(root), "@ROOT@").replace(boot_id(), "@BOOT@")
        for inode, name in inodes.items():
            text = re.sub(rf'(^|"inode": ){inode}\b', rf"\1@INODE {name}@", text)
        return text

    return {str(path.relative_to(root)): None if path.is_dir() else text_of(path) for path in paths}


def cases(version):
    """Return the ``files`` and the ``derived`` values of each case."""
    return json.loads(file_of(version).read_text())


def thaw(files, root, boot):
    """Create the files below ``root``, as written under that boot id."""
    for name, text in files.items():
        if text is None:
            (root / name).mkdir(parents=True)
    for name, text in files.items():
        if text is None:
            continue
        if text.startswith(BINARY):
            (root / name).write_bytes(base64.b64decode(text.removeprefix(BINARY)))
            continue
        with_inodes = re.sub("@INODE (.*?)@", lambda match: str((root / match[1]).stat().st_ino), text)
        (root / name).write_text(with_inodes.replace("@ROOT@", str(root)).replace("@BOOT@", boot))
