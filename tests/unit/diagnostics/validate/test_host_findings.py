"""The combination of the nodes' host findings, and the services that start at boot."""

from __future__ import annotations

from clussvc.diagnostics.validate.host.facts import OWN_UNIT, HostFacts, Needs, Unit
from clussvc.diagnostics.validate.host.report import host_findings
from clussvc.diagnostics.validate.host.system import boot_findings, requirement_findings, units_to_query
from clussvc.state.hooks.results import HostServer


def test_shared_findings_are_merged_and_none_is_a_failure():
    finding = {"level": "fail", "area": "boot", "code": "host-warning", "text": "Something.", "remedy": "Fix it."}
    answers = {
        "A": {"host_findings": [finding]},
        "B": {"host_findings": [finding]},
        "C": {"silent": "it does not answer"},
        "DOWN": {"silent": "it is unreachable"},
    }

    found = host_findings(answers, up=answers.keys() - {"DOWN"})

    assert [(each.level, each.sentence) for each in found] == [
        ("warning", "A, B: Something."),
        ("warning", "C: The host was not checked: it does not answer."),
    ]


def test_a_socket_and_a_packaged_server_count_as_starting_at_boot():
    needs = Needs(units={"db.service": "DB"}, servers={"WEB": HostServer(name="nginx", units=("nginx.service",))})
    enabled = {OWN_UNIT, "db.socket", "nginx.service"}
    units = {name: Unit(name=name, enabled=name in enabled) for name in units_to_query(needs)}

    found = boot_findings(HostFacts(units=units), needs)

    assert [each.next_step.split()[-1] for each in found] == ["db.socket", "nginx.service"]


def test_a_future_node_need_not_be_enabled():
    facts = HostFacts(units={OWN_UNIT: Unit(name=OWN_UNIT)})

    assert [len(list(boot_findings(facts, Needs(is_node=each)))) for each in (False, True)] == [0, 1]


def test_programs_and_kernel_settings_that_a_type_needs():
    needs = Needs(packages={"cached": "cached-server"}, kernel_settings={"fs.low": 10, "fs.enough": 10})
    facts = HostFacts(missing_programs=("cached",), kernel_settings={"fs.low": 9, "fs.enough": 10})

    program, setting = requirement_findings(facts, needs)

    assert "cached-server" in program.next_step and "fs.low = 10" in setting.next_step
