"""Table-driven tests of the ``cluster`` command-line parser."""

from __future__ import annotations

import shlex

import pytest
from hypothesis import given
from hypothesis import strategies as st

from clussvc.api.support.arguments import Assigned
from clussvc.plugin.commands.lists import split_list
from cluster_cli.cluster_exe.objects import OBJECTS
from cluster_cli.cluster_exe.spec import Argument, Invocation
from cluster_cli.cluster_exe.syntax import FORMATS, SyntaxProblem, parse, usage


def understood(line: str) -> Invocation:
    """Parse a line after splitting it as a shell would."""
    return parse(shlex.split(line))


@pytest.mark.parametrize(
    ("line", "cluster", "object_", "words", "action", "argument"),
    [
        ("node", None, "node", (), "status", None),
        ("node NODE2", None, "node", ("NODE2",), "status", None),
        ("nodes", None, "node", (), "status", None),
        ("groups", None, "group", (), "status", None),
        ("/cluster:status", "status", "cluster", (), "status", None),
        ("NODE node2 /STAT", None, "node", ("node2",), "status", None),
        (". node /state", None, "node", (), "status", None),
        ("/cluster:DEMO node", "DEMO", "node", (), "status", None),
        ("/cluster:node node", "node", "node", (), "status", None),
        ("node /cluster:DEMO", "DEMO", "node", (), "status", None),
        ("DEMO node NODE1 /pause", "DEMO", "node", ("NODE1",), "pause", None),
        ("192.0.2.1:7401 group", "192.0.2.1:7401", "group", (), "status", None),
        ("group", None, "group", (), "status", None),
        ("resgroup", None, "group", (), "status", None),
        ("resourcegroup 'Group 0' /on", None, "group", ("Group 0",), "online", None),
        ("group G /on:NODE2", None, "group", ("G",), "online", "NODE2"),
        ("group G /online:NODE2 /wait:5", None, "group", ("G",), "online", "NODE2"),
        ("group G /off", None, "group", ("G",), "offline", None),
        ("group G /move", None, "group", ("G",), "moveto", None),
        ("group G /moveto:NODE2", None, "group", ("G",), "moveto", "NODE2"),
        ("group G -moveto:NODE2", None, "group", ("G",), "moveto", "NODE2"),
        ("group G --moveto=NODE2", None, "group", ("G",), "moveto", "NODE2"),
        ("group G --moveto NODE2", None, "group", ("G",), "moveto", "NODE2"),
        ("group G --moveto --wait", None, "group", ("G",), "moveto", None),
        ("group G /setowners:N1,N2", None, "group", ("G",), "setowners", "N1,N2"),
        ("group G /setowners:", None, "group", ("G",), "setowners", ""),
        ("group G /ren:'New name'", None, "group", ("G",), "rename", "New name"),
        ("group G /del", None, "group", ("G",), "delete", None),
        ("group G /explain", None, "group", ("G",), "explain", None),
        ("res", None, "resource", (), "status", None),
        ("resource R /fail", None, "resource", ("R",), "fail", None),
        ("res R /adddep:S", None, "resource", ("R",), "adddependency", "S"),
        ("res R /adddependency:S", None, "resource", ("R",), "adddependency", "S"),
        ("res R /removedep:S", None, "resource", ("R",), "removedependency", "S"),
        ("res R /listdep", None, "resource", ("R",), "listdependencies", None),
        ("res R /remowner:N", None, "resource", ("R",), "removeowner", "N"),
        ("res R /create /group:G /type:'Generic Script' /separate", None, "resource", ("R",), "create", None),
        ("restype", None, "resourcetype", (), "list", None),
        ("type", None, "resourcetype", (), "list", None),
        ("net", None, "network", (), "status", None),
        ("netint /node:N1", None, "netinterface", (), "status", None),
        ("DEMO /create /ipaddr:192.0.2.1,255.255.255.0,lan", "DEMO", "cluster", (), "create", None),
        ("DEMO /create /ipaddr:192.0.2.1 /quorum:/dev/sdb /force", "DEMO", "cluster", (), "create", None),
        ("c /ver", None, "cluster", (), "version", None),
        ("/ver", None, "cluster", (), "version", None),
        ("/quorum", None, "cluster", (), "quorumresource", None),
        ("/add:n2,n3", None, "cluster", (), "addnodes", "n2,n3"),
        ("/addnodes", None, "cluster", (), "addnodes", None),
        ("/join:clj1-abc:def", None, "cluster", (), "join", "clj1-abc:def"),
        ("simulate node NODE2 down", None, "simulate", ("node", "NODE2", "down"), "simulate", None),
        ("explain 'Group 0'", None, "explain", ("Group 0",), "explain", None),
        ("events /after:17 /follow", None, "events", (), "list", None),
        ("admincert ann /role:operator", None, "admincert", ("ann",), "create", None),
    ],
)
def test_command_lines_are_parsed(
    line: str, cluster: str | None, object_: str, words: tuple[str, ...], action: str, argument: str | None
) -> None:
    invocation = understood(line)

    assert (cluster, object_, words) == (invocation.cluster, invocation.object, invocation.args)
    assert (action, argument) == (invocation.action.name, invocation.action.argument)
    assert not invocation.wants_help


ABBREVIATIONS = {
    ("group", "delete"): ("del",),
    ("group", "moveto"): ("move",),
    ("group", "offline"): ("off",),
    ("group", "online"): ("on",),
    ("group", "privproperties"): ("priv", "privprop", "privprops"),
    ("group", "properties"): ("prop", "props"),
    ("group", "rename"): ("ren",),
    ("group", "status"): ("stat", "state"),
    ("group", "help"): ("?",),
    ("resource", "adddependency"): ("adddep",),
    ("resource", "listdependencies"): ("listdep",),
    ("resource", "removedependency"): ("removedep",),
    ("resource", "removeowner"): ("remowner",),
    ("node", "listinterfaces"): ("listint", "listinterface"),
    ("network", "listinterfaces"): ("listint", "listinterface"),
    ("network", "rename"): ("ren",),
    ("cluster", "listnetpriority"): ("listnetpri",),
    ("cluster", "setnetpriority"): ("setnetpri",),
    ("cluster", "quorumresource"): ("quorum",),
    ("cluster", "version"): ("ver",),
    ("cluster", "ipaddress"): ("ipaddr",),
    ("cluster", "addnodes"): ("add",),
}


@pytest.mark.parametrize(("place", "short"), list(ABBREVIATIONS.items()))
def test_abbreviations_are_the_published_ones(place: tuple[str, str], short: tuple[str, ...]) -> None:
    spec = OBJECTS[place[0]].option(place[1])
    assert spec is not None
    assert short == spec.aliases
    for word in short:
        assert OBJECTS[place[0]].option(word.upper()) is spec


@pytest.mark.parametrize("line", ["group G /onl", "group G /mov", "res R /add", "group /sta", "node /pau"])
def test_arbitrary_prefixes_are_not_abbreviations(line: str) -> None:
    with pytest.raises(SyntaxProblem, match="has no option"):
        understood(line)


def test_option_and_object_words_are_unique() -> None:
    for spec in OBJECTS.values():
        words = [word for option in spec.options for word in (option.name, *option.aliases)]
        assert len(words) == len(set(words)), spec.name
    objects = [word for spec in OBJECTS.values() for word in (spec.name, *spec.aliases)]
    assert len(objects) == len(set(objects))


def test_formats_and_their_abbreviations() -> None:
    assert {"binary", "dword", "string", "expandstring", "multistring", "security", "ularge"} == set(FORMATS.values())
    assert "multistring" == FORMATS["multistr"]
    assert "string" == FORMATS["str"]
    assert "expandstring" == FORMATS["expandstr"]


@pytest.mark.parametrize(
    ("words", "expected"),
    [
        (["FailoverThreshold=5"], [("FailoverThreshold", "5", ("5",), None)]),
        (["A=1", "B=2"], [("A", "1", ("1",), None), ("B", "2", ("2",), None)]),
        (["X=5:dword"], [("X", "5", ("5",), "dword")]),
        (["X=5:DWORD"], [("X", "5", ("5",), "dword")]),
        (['Names="A","B":multistr'], [("Names", '"A","B"', ("A", "B"), "multistring")]),
        (["Names=A,B:multistring"], [("Names", "A,B", ("A", "B"), "multistring")]),
        (['Path="Q:\\Spool"'], [("Path", "Q:\\Spool", ("Q:\\Spool",), None)]),
        (["Path=Q:\\Spool"], [("Path", "Q:\\Spool", ("Q:\\Spool",), None)]),
        (
            ["CommandLine=/bin/app -a=b --to host:80"],
            [("CommandLine", "/bin/app -a=b --to host:80", ("/bin/app -a=b --to host:80",), None)],
        ),
        (['CommandLine=sh -c "a, b"'], [("CommandLine", 'sh -c "a, b"', ('sh -c "a, b"',), None)]),
        (["Description="], [("Description", "", (), None)]),
        (["Description=:str"], [("Description", "", (), "string")]),
        (["N=-1"], [("N", "-1", ("-1",), None)]),
    ],
)
def test_property_lists_are_parsed(
    words: list[str], expected: list[tuple[str, str, tuple[str, ...], str | None]]
) -> None:
    invocation = parse(["res", "R", "/priv", *words])

    found = invocation.action.assignments
    assert tuple(Assigned(name=n, text=t, parts=p, format=f) for n, t, p, f in expected) == found


def test_a_property_can_be_attached_with_a_colon() -> None:
    assert understood("group G /prop:Description=x").action == understood("group G /prop Description=x").action


def test_usedefault_takes_property_names() -> None:
    invocation = understood("group G /prop:A,B /usedefault")

    assert ("A", "B") == invocation.action.names
    assert invocation.has("usedefault")


def test_create_with_prop_and_priv_is_one_action() -> None:
    invocation = understood("res R /create /group:G /type:T /prop Description=x /priv A=1 B=2")

    assert "create" == invocation.action.name
    private = invocation.find("privproperties")
    assert private is not None
    assert ["A", "B"] == [one.name for one in private.assignments]


@pytest.mark.parametrize(
    ("line", "hint"),
    [
        ("group G /nonsense", "/nonsense"),
        ("DEMO nonsense", "the objects are: cluster, node"),
        (". group G extra", "extra"),
        ("group G /on /off", "one action"),
        ("group G /on /on", "twice"),
        ("group /on", "name of a group"),
        ("res /create /group:G /type:T", "name of a resource"),
        ("group G /ren", "argument"),
        ("group G /ren:", "argument"),
        ("group G /status:yes", "takes no argument"),
        ("group /prop A=1", "name of one group"),
        ("group G /prop A", "/usedefault"),
        ("group G /prop A=1 B", "/usedefault"),
        ("group G /usedefault", "names of the properties"),
        ("group G /prop A=1 B /usedefault", "not both"),
        ("group G /prop =1", "property name"),
        ("/cluster: node", "/cluster:NAME"),
        ("events extra", "extra"),
        ("group G /offline extra", "extra"),
        ("group G /on NODE2", "NODE2"),
    ],
)
def test_syntax_errors_name_the_word_and_the_remedy(line: str, hint: str) -> None:
    with pytest.raises(SyntaxProblem) as problem:
        understood(line)
    assert hint in problem.value.message


@pytest.mark.parametrize(
    "line", ["", "/?", "/help", "--help", "group /?", "group -?", "res /help", "node X /?", "group /create /?"]
)
def test_help_is_recognised_in_every_form(line: str) -> None:
    """An empty command also shows the help, and the rest of the command is not validated."""
    assert understood(line).wants_help


def test_usage_names_every_option() -> None:
    for name, spec in OBJECTS.items():
        for option in spec.options:
            text = usage(spec, [option.name] if option.windows_only else [])
            assert f"/{option.name}" in text
            assert all(f"/{alias}" in text for alias in option.aliases)
            assert option.description, f"{name} /{option.name} has no help"
            assert option.argument is Argument.NONE or option.argument_help, (
                f"{name} /{option.name} does not show its argument"
            )
    assert all(spec.name in usage(None) for spec in OBJECTS.values())


@given(
    st.lists(
        st.one_of(st.text(max_size=12), st.sampled_from(["group", "/on", "/prop", "A=1", "--wait", "/cluster:x"])),
        max_size=8,
    )
)
def test_any_input_is_parsed_or_raises_a_syntax_problem(words: list[str]) -> None:
    problem: SyntaxProblem | None = None
    try:
        understood_object = parse(words).object
    except SyntaxProblem as raised:
        problem, understood_object = raised, raised.object
    assert understood_object in OBJECTS
    assert problem is None or problem.message


@given(
    st.lists(
        st.text(alphabet=st.characters(exclude_characters='",', categories=["L", "N", "P"]), min_size=1), min_size=1
    )
)
def test_split_list_inverts_quoting_and_joining(parts: list[str]) -> None:
    assert tuple(parts) == split_list(",".join(f'"{part}"' for part in parts))
