"""Conversion of crmsh statements, pcs commands and pasted XML. The samples' XML was written by crmsh and pcs."""

from xml.etree import ElementTree

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.plugin.commands.session import CommandFailed
from cluster_cli.importers.pacemaker.formats import to_cib
from tests.cli.importers.support import SAMPLES, meaning

CREATE = "pcs resource create a Dummy fake=1"
XML = '<cib><configuration><resources><primitive id="a" class="lsb" type="a"/></resources></configuration></cib>'


@pytest.mark.parametrize("name", ["features.crm", "features.pcs"])
@pytest.mark.parametrize("newline", ["\n", " \r\n"])
def test_the_result_is_that_of_the_real_tool(name, newline):
    converted = to_cib((SAMPLES / name).read_text().replace("\n", newline))
    assert [] == converted.problems
    assert meaning((SAMPLES / f"{name}.xml").read_text()) == meaning(converted.xml)


@pytest.mark.parametrize(
    "text",
    [
        f"[root@n1 ~]# {CREATE}\nAssumed agent name 'ocf:heartbeat:Dummy'\n[root@n1 ~]# ",
        f"# Create it:\n# {CREATE}",
        f"{CREATE}\n# pcs resource disable a",
        "admin@n1:~$ sudo pcs resource create a \\\n> Dummy\N{NO-BREAK SPACE}fake=1",
        f"pcs cluster cib >new\n{CREATE} -f new\npcs cluster cib-push new --config\npcs status | less",
        "n1:~ # crm configure show\n\x1b[33mprimitive\x1b[0m a Dummy fake=1 op monitor interval=60s",
        "crm(live/n1)configure# primitive a Dummy fake=1 op monitor interval=60s\ncrm(live/n1)configure# commit",
        "crm configure <<EOF\nprimitive a Dummy fake=1\nEOF\ncrm configure monitor a 60s",
    ],
)
def test_transcripts_and_scripts(text):
    converted = to_cib(text)
    assert ([], meaning(to_cib(CREATE).xml)) == (converted.problems, meaning(converted.xml))


@pytest.mark.parametrize(
    ("text", "reason"),
    [
        ("pcs resource create b Dummy fake=$(hostname)", "operator"),
        ('pcs resource create b Dummy fake="`hostname`"', "output of a command"),
        ("pcs resource create b Dummy fake=$UNSET", "no literal value"),
        ("pcs resource create b Dummy fake=“x”", "typographic"),
        ("pcs resource create b Dummy fake='x", "not closed"),
        ("pcs resource create b Dummy --frobnicate", "--frobnicate"),
        ("pcs resource create b Dummy bundle c", "'bundle'"),
        ("pcs resource create a Dummy", "already defined"),
        ("pcs resource move a NODE2", "not supported"),
        ("pcs resource disable a b", "b is not defined"),
        ("pcs cluster cib-push other.xml", "did not write"),
        ("pcs constraint location a prefers NODE1=much", "not a score"),
        ("pcs constraint location a rule " + "\\( " * 2000, "nested"),
        ("pcs stonith create f fence_apc password=my hunter2", "check the quotes"),
        ("pcs status || pcs resource disable a", "operator"),
        ("password=hunter2", "backslash"),
        ("hunter2", "not a pcs or crm command"),
        ("if false; then\npcs resource disable a\nfi", "condition"),
        ("f() {\npcs resource disable a\n}", "function"),
        ("exit 0; pcs resource disable a", "exit"),
        ("cat <<END\npcs resource disable a\nEND", "operator"),
        ('primitive f stonith:fence_apc params passwd="******"', "masked passwd"),
        ("rsc_ticket t site: a", "tickets"),
        ("colocation c inf: a ( b", "')' is missing"),
        ("crm resource stop a", "define objects"),
        ("crm node standby", "crm node"),
    ],
    ids=lambda text: text[:40],
)
def test_what_is_not_understood_is_reported_with_its_line_and_has_no_effect(text, reason):
    converted = to_cib(f"{CREATE}\n\n{text}\n")
    assert converted.problems[0].startswith("line 3: ") and reason in converted.problems[0]
    assert "hunter2" not in repr(converted.problems)
    assert meaning(to_cib(CREATE).xml) == meaning(converted.xml)


def test_a_missing_member_is_reported_at_its_group():
    assert ["line 1: group g: b is not defined"] == to_cib("group g a b\nprimitive a Dummy").problems


def test_xml_between_prompts():
    converted = to_cib(f'[root@n1 ~]# pcs cluster cib\n<?xml version="1.0"?>\n{XML}\n<!-- end -->\n[root@n1 ~]#\n')
    assert ([], meaning(XML)) == (converted.problems, meaning(converted.xml))


@pytest.mark.parametrize(
    ("text", "problem"),
    [(f"{XML}\n<constraints/>", "line 2"), (f"{XML}\n$ {CREATE}", "commands after"), ("<resources/>", "--scope")],
)
def test_partial_xml_is_incomplete(text, problem):
    assert problem in to_cib(text).problems[0]


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("# pcs resource config\n Resource: a (class=ocf provider=heartbeat type=Dummy)", "listing of 'pcs config'"),
        ('<pacemaker-result request="crm_mon"><resources/></pacemaker-result>', "crm_mon"),
        ("Cluster Summary:\n  * Stack: corosync", "status"),
        ("nodelist {\n node {\n }\n}", "corosync.conf"),
        (" \n", "empty"),
        ("groups: {}", "not CIB XML"),
    ],
)
def test_other_files_get_advice(text, advice):
    with pytest.raises(CommandFailed, match=f"{advice}.*cibadmin --query"):
        to_cib(text)


@given(st.sampled_from(["features.crm", "features.pcs"]), st.data())
def test_damaged_input_still_gives_well_formed_xml(name, data):
    text = (SAMPLES / name).read_text()
    for _ in range(5):
        at = data.draw(st.integers(200, len(text)))
        text = (
            text[:at] + data.draw(st.text(" \n\0\\'\"=:$()<-", max_size=2)) + text[at + data.draw(st.integers(0, 9)) :]
        )
    assert "cib" == ElementTree.fromstring(to_cib(text).xml).tag
