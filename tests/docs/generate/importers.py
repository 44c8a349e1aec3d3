"""The reference of the Pacemaker import."""

from __future__ import annotations

import textwrap

from cluster_cli.importers.pacemaker.irrelevant import IRRELEVANT
from tests.docs.generate.markdown import code, table

SCOPES = {"*": "Any element", "property": "Cluster property", "meta": "Meta attribute", "parameter": "Agent parameter"}
NAMES_LENGTH_MAX = 170
"""A longer list of names continues in another row, so that cells stay short."""


def ignored_settings() -> str:
    """Return the table of the settings that need no translation."""
    rows = []
    for entry in IRRELEVANT:
        scope = SCOPES.get(entry.scope, code(entry.scope))
        reason = f"{entry.reason[0].upper()}{entry.reason[1:]}."
        for names in textwrap.wrap(entry.names, NAMES_LENGTH_MAX, break_on_hyphens=False):
            rows.append((scope, code(*names.split()), code(*entry.values), reason))
    return table(("Where", "Names", "Values", "Reason"), rows)


PARTS = {"pacemaker ignored": ignored_settings}
