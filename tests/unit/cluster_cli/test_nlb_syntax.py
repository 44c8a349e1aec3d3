"""Parsing of ``nlb`` commands: host scopes, port scopes, nlb.exe options and syntax errors."""

from __future__ import annotations

import pytest

from clussvc.nlb.config.port_rule import RuleScope
from cluster_cli.cluster_exe.syntax import SyntaxProblem
from cluster_cli.nlb.syntax import COMMANDS, HostScope, parse, usage


@pytest.mark.parametrize(
    ("line", "command", "scope"),
    [
        ("query", "query", HostScope()),
        ("QUERY all local", "query", HostScope()),
        ("stop all global", "stop", HostScope(everywhere=True)),
        ("start 192.0.2.10", "start", HostScope(cluster="192.0.2.10")),
        ("start 192.0.2.10:2", "start", HostScope(cluster="192.0.2.10", host="2")),
        ("start web.example.com:192.0.2.2", "start", HostScope(cluster="web.example.com", host="192.0.2.2")),
        ("start 2001:db8::10", "start", HostScope(cluster="2001:db8::10")),
        ("start [2001:db8::10]:NODE1", "start", HostScope(cluster="2001:db8::10", host="NODE1")),
        ("params all", "params", HostScope()),
        ("params all local", "params", HostScope()),
        ("display all local", "display", HostScope()),
        ("reload ALL LOCAL", "reload", HostScope()),
        ("params WEB", "params", HostScope(cluster="WEB")),
        ("drainstop /LOCAL", "drainstop", HostScope()),
        ("filter WEB tcp 192.0.2.1:1 192.0.2.10:80 /flags:syn", "explain", HostScope()),
    ],
)
def test_host_scopes(line: str, command: str, scope: HostScope) -> None:
    invocation = parse(line.split())

    assert (command, scope) == (invocation.command, invocation.scope)


@pytest.mark.parametrize(
    ("line", "ports", "scope"),
    [
        ("drain", RuleScope(), HostScope()),
        ("drain 80", RuleScope(port=80), HostScope()),
        ("drain all:80 WEB:2", RuleScope(for_all_vips=True, port=80), HostScope(cluster="WEB", host="2")),
        ("enable all:all all global", RuleScope(), HostScope(everywhere=True)),
        ("queryport 443 WEB", RuleScope(port=443), HostScope(cluster="WEB")),
    ],
)
def test_port_scopes(line: str, ports: RuleScope, scope: HostScope) -> None:
    invocation = parse(line.split())

    assert (ports, scope) == (invocation.ports, invocation.scope)


def test_nlb_exe_remote_options_get_a_note() -> None:
    """The password is the next word, as in nlb.exe, and is neither used nor shown."""
    invocation = parse(["query", "192.0.2.10", "/PASSW", "secret", "/PORT", "2504", "/TIMEOUT", "500"])

    assert HostScope(cluster="192.0.2.10") == invocation.scope
    assert 2 == len(invocation.notes)
    assert "certificate" in invocation.notes[0]
    assert not any("secret" in note for note in invocation.notes)


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("explode", "'explode' is not a command"),
        ("query all", "'local'"),
        ("query all everywhere", "'global'"),
        ("query WEB extra", "Unexpected argument 'extra'"),
        ("query :2", "has no cluster name"),
        ("drain 70000", "'70000' is not a port rule selector"),
        ("drain nonsense", "'nonsense' is not a port rule selector"),
        ("queryport", "needs a port"),
        ("queryport all", "does not specify a port"),
        ("ip2mac", "needs: ADDRESS"),
        ("query /rule:x", "no option /rule"),
        ("query /timeout 0", "milliseconds"),
        ("query /local /local", "given twice"),
        ("explain WEB tcp", "needs: CLUSTER"),
    ],
)
def test_syntax_errors_name_the_word_and_the_remedy(line: str, message: str) -> None:
    with pytest.raises(SyntaxProblem) as problem:
        parse(line.split())

    assert message in problem.value.message


def test_help_names_every_command() -> None:
    assert "help" == parse([]).command == parse(["/?"]).command == parse(["query", "/?"]).command
    assert all(f"  {name}" in usage() for name in COMMANDS)
