"""Decompression of the files that logrotate leaves."""

from __future__ import annotations

import importlib
from typing import BinaryIO, Final

from clussvc.model.errors import exception_text
from clussvc.system.line_files import BLOCK_BYTES

_FORMATS: Final = {".gz": "gzip", ".xz": "lzma", ".zst": "zstd", ".bz2": "bz2"}
SUFFIXES: Final = tuple(_FORMATS)


def decompress(file: BinaryIO, suffix: str, copy: BinaryIO, bytes_max: int) -> str:
    """Write as much of a file's text to ``copy`` as possible. Return why that is not all of it, or nothing."""
    try:
        with importlib.import_module(f"compression.{_FORMATS[suffix]}").open(file) as reader:
            while block := reader.read1(BLOCK_BYTES):
                if copy.tell() >= bytes_max:
                    return f"it has more than {bytes_max >> 20} MiB of text"
                copy.write(block)
    except Exception as error:  # noqa: BLE001  # Each format has its own errors, and Python may be built without it.
        return exception_text(error)
    return ""
