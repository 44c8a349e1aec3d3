"""Code acts on codes and fields, never on a sentence that the product wrote.

Only ``clussvc.migrations`` reads the sentences of earlier releases.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests import syntax_trees
from tests.sentence_searches import Sources

pytestmark = syntax_trees.shares_trees

ROOT = Path(__file__).resolve().parent.parent
READERS = ("clussvc/migrations/",)
"""The modules that may read sentences."""
IMPORTERS = "cluster_cli/importers/"
"""They read the configuration of other products, and quote it in their messages."""

KEYS = {"(ignored failure)", "class ", "probe ", "resource types", "unused link"}
"""Keys of mappings, and their prefixes. They contain a space, but are not prose."""

FOREIGN = {
    "admin/transport.py": {"too large"},
    "fencing/agents.py": {"Ignoring option"},
    "plugin/sdk/server_checks.py": {"file does", "unable to"},
    "types/container/": {"'image not known' in error.message"},
    "types/mariadb/": {"Slave has read", "message: "},
    "types/network/dns/": {"not found in Kerberos database"},
    "types/ocf/paf.py": {"Latest checkpoint", "cluster state", "ending loc", "recovery ending"},
    "types/postgresql/": {
        " failed: ", " ok", "'is not paused' not in error.message", "Connection refused", "No space left",
        "does not exist", "due to startup process failure", "in file", "is not paused", "shut down", "value was",
    },
    "types/printing/": {"on line"},
    "types/script/": {"TypeError: open() got an unexpected keyword", "TypeError: open() takes 1 positional"},
    "types/shares/": {"vfs objects"},
    "patching/node/managers/apt.py": {"kept back"},
}  # fmt: skip
"""Phrases of other programs and libraries that also occur in a string of ours, by a part of the path."""

PRESENTATION = {
    # These avoid a repetition.
    "cluster_cli/commands/common.py": {"clussvc: "},
    "cluster_cli/lab/main.py": {"lab: "},
    # This selects the lines of a dead process's output that are logged.
    "monitor_link/post_mortem.py": {"everything was terminated", "the resource monitor"},
}
"""Searches that only edit a text for display. No decision may depend on them."""


def own_phrases(sources):
    return {search for search in sources.searches() if sources.writes(search.phrase)} | sources.field_searches


def example(reader):
    writer = 'PREFIX = "is the primary"\nstatus = f"{PREFIX} on timeline {number}"'
    return Sources({"writer.py": writer, "reader.py": reader})


@pytest.mark.parametrize(
    "reader",
    [
        "x.startswith('is the primary')",
        "x['y'].endswith(('z', 'the primary'))",
        "f().partition(f' on timeline {number}')",
        "PREFIX not in x",
        "x.removeprefix(writer.PREFIX + ':')",
        "x == 'is the primary'",
        "x in ('', 'is the primary')",
        "match x:\n case 'is the primary': pass",
        r"re.compile(r'\bon timeline (\d+)')",
        "'x' in a.message",
        "pattern.search(a.reason)",
        "because.replace(a, b)",
    ],
)
def test_the_rule_finds_each_form(reader):
    assert own_phrases(example(reader))


@pytest.mark.parametrize("reader", ["'Unknown directive' in x", "'primary' in x", "x == PREFIX", "x.split(' ')"])
def test_the_rule_allows_foreign_text_and_codes(reader):
    assert not own_phrases(example(reader))


def test_only_the_readers_parse_sentences_and_their_phrases_are_still_written():
    """One test, so that only one worker parses the source."""
    sources = Sources({str(path.relative_to(ROOT)): path.read_text() for path in ROOT.glob("clus*/**/*.py")})
    searches = {search for search in own_phrases(sources) if not search.path.startswith((*READERS, IMPORTERS))}
    unlisted = set(searches)
    unused = []
    for place, phrases in [("", KEYS), *FOREIGN.items(), *PRESENTATION.items()]:
        listed = {search for search in searches if place in search.path and search.phrase in phrases}
        unlisted -= listed
        unused += phrases - {search.phrase for search in listed}
    read = {search.phrase for search in sources.searches() if search.path.startswith(READERS[1:])}

    assert sorted(unlisted) == []
    assert unused == []
    assert [phrase for phrase in read if not sources.writes(phrase)] == []
