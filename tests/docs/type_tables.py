"""Writes ``docs/resource-types.md`` from what the types declare: ``python -m tests.docs.type_tables``."""

from __future__ import annotations

from pathlib import Path

from clussvc.model.resource_type import stands_for
from clussvc.resources.types.catalogue import built_in_declarations

PAGE = Path(__file__).resolve().parents[2] / "docs" / "resource-types.md"
HEAD = """\
# Resource types

What comes with the product, with the private properties of each (`cluster res NAME /priv NAME=VALUE`). **Bold** ones
must be set before a resource comes online. `cluster restype` lists the types that a cluster knows;
[writing resources](writing-resources.md) says how to add others.
"""
KINDS = {"D": "number", "S": "text", "M": "list"}


def page() -> str:
    """The whole page."""
    parts, known_types = [HEAD], built_in_declarations()
    for info in known_types:
        parts.append(f"\n## {info.name}\n\n{info.description}\n")
        if info.required_dependencies:
            choices = (
                [each.name for each in known_types if stands_for(each, one)] for one in info.required_dependencies
            )
            parts.append(f"\nNeeds a dependency on: {', '.join(map(' or '.join, choices))}.\n")
        parts.append("\n| property | | default | |\n|---|---|---|---|\n")
        for known in info.private:
            name = f"**`{known.name}`**" if known.required else f"`{known.name}`"
            default = "" if known.default in (None, "", ()) else f"`{known.default}`"
            kind = KINDS[known.kind] + (", secret" if known.secret else "")
            parts.append(f"| {name} | {kind} | {default} | {known.doc.replace('|', chr(92) + '|')} |\n")
        if info.extensible:
            parts.append("\nIt may have any further property.\n")
    return "".join(parts)


if __name__ == "__main__":
    PAGE.write_text(page())
