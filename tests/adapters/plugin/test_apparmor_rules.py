"""The AppArmor remedy, against a fake kernel. The real one runs in ``script/test-kernels``."""

import re
from pathlib import Path

import pytest

from clussvc.plugin.sdk import apparmor
from clussvc.resources.types.shares.preload import SYNCOPS_DIRECTORY
from clussvc.setup.host_check import missing_rules
from clussvc.state.hooks.results import HostServer

DATA = apparmor.below(Path("/srv/a [b]/"), "{,**}", "file")
RULES = [DATA, apparmor.below(Path("/srv/allowed"), "*", "file"), apparmor.OUTPUT_RULE]


@pytest.fixture
def policy(tmp_path, monkeypatch):
    monkeypatch.setattr(apparmor, "SECURITY_FS", tmp_path)
    monkeypatch.setattr(apparmor, "PROFILE_DIRECTORY", tmp_path)
    return tmp_path


@pytest.mark.parametrize(
    ("profile", "where"),
    [
        ("  #include if exists <local/opt.served>\n}", "to {}/local/opt.served"),
        ("include <local/shares>\ninclude <local/opt.served>\ninclude <local/helper>\n}", "to {}/local/opt.served"),
        ("}", "before the last brace of {}/opt.served"),
    ],
)
def test_only_missing_rules_are_printed_with_their_file(policy, monkeypatch, profile, where):
    (policy / "profiles").write_text("served (enforce)\n")
    (policy / "opt.served").write_text(profile)
    monkeypatch.setattr(apparmor, "_allows", lambda _, path, access: path != DATA.example)

    assert apparmor.denial("/opt/served", RULES) == (
        r'AppArmor denies served access to its files: add the rules `"/srv/a \[b\]/{,**}" rwk, '
        f"{apparmor.OUTPUT_RULE}` {where.format(policy)}, and run `apparmor_parser -r {policy}/opt.served`"
    )
    assert not apparmor.denial("/opt/served", RULES[1:])
    (policy / "profiles").write_text("served (complain)\n")
    assert not apparmor.denial("/opt/served", RULES)


def test_a_preloaded_library_needs_a_rule_if_it_is_installed(policy, monkeypatch):
    (policy / "profiles").write_text("served (enforce)\n")
    monkeypatch.setattr(apparmor, "_allows", lambda _, path, access: "m" not in access)
    libraries = (SYNCOPS_DIRECTORY, "clussvc.system.native._not_installed")
    server = HostServer(name="Served", programs=("/opt/served",), directories=("/srv",), libraries=libraries)

    remedy = missing_rules([server], Path("/run"))["/opt/served"]

    assert re.search(r'/_syncops_directory\.abi3[\w-]*\.so" mr,', remedy)
    assert remedy.count(" mr,") == 1


def test_a_kernel_that_cannot_be_queried_blocks_nothing(policy):
    assert not apparmor.denial("/opt/served", RULES)
    (policy / "profiles").write_text("served (enforce)\n")
    assert not apparmor.denial("/opt/served", RULES)


def test_a_file_that_holds_no_profile_is_passed_over(policy, monkeypatch):
    (policy / "profiles").write_text("served (enforce)\n")
    (policy / "opt.served").write_text("# Empty on purpose.\n\n")
    (policy / "served").write_text("profile served {\n}")
    monkeypatch.setattr(apparmor, "_allows", lambda *_: False)

    assert apparmor.remedy("/opt/served", RULES).endswith(f"-r {policy}/served`")
