"""The advice for resource scripts that were written for Windows Script Host."""

from __future__ import annotations

from typing import Final

_SCRIPT_SUFFIXES: Final = (".vbs", ".vbe", ".js", ".jse", ".wsf", ".wsc")


def porting_advice(path: str) -> str:
    """Return the advice for a resource script of Windows Script Host, or an empty string for any other file."""
    if not path.casefold().endswith(_SCRIPT_SUFFIXES):
        return ""
    return (
        "VBScript and JScript do not run here; port the script to Python, as described under 'Writing resources' in"
        " the manual (docs/plugins/writing-resources.md)"
    )
