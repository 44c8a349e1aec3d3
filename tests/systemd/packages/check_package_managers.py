"""Patch jobs with the real package managers of Debian 12 and unstable, which is the only release with dnf 5."""

import json

import pytest

from tests.systemd.packages.manager_roots import DebRoot, DnfRoot, ZypperRoot, unpacked_root

MANAGERS = {
    "apt2": (DebRoot, "bookworm"),
    "apt3": (DebRoot, "sid"),
    "dnf4": (DnfRoot, "bookworm"),
    "dnf5": (DnfRoot, "sid"),
    "zypper-old": (ZypperRoot, "bookworm"),
    "zypper-new": (ZypperRoot, "sid"),
}
LONG_NAME = "a-name-that-is-too-long-for-its-column-and-even-for-a-line-of-eighty-characters-in-a-table"
ADVISORY = """<update status="stable" type="security" version="1"><id>{0}</id><title>{0}</title><pkglist><collection>
<package name="{0}" epoch="3" version="2" release="1" arch="noarch"><{1}>True</{1}></package>
</collection></pkglist></update>"""


@pytest.fixture(params=MANAGERS)
def root(request, tmp_path):
    kind, release = MANAGERS[request.param]
    root = kind(unpacked_root(release, "dnf5" if release == "sid" else "dnf", tmp_path), tmp_path)
    root.set_up()
    return root


def only(*prefixes):
    return pytest.mark.parametrize("root", [name for name in MANAGERS if name.startswith(prefixes)], indirect=True)


def install(root, *names):
    for name in names:
        root.build(name, 1)
    root.sh(root.install)
    root.publish()


def succeeded(job):
    assert job["state"] == "succeeded", job["error"] + job["log"]
    return job


def test_the_checked_versions_are_installed_and_the_rest_is_reported(root):
    install(root, LONG_NAME, "broken", "held", "pinned")
    root.sh(f"{root.hold}; {root.pin}")
    for name in (LONG_NAME, "held", "pinned"):
        root.build(name, 2)
    root.build("broken", 2, needs="absent")
    root.publish()

    succeeded(root.job("check"))
    root.build(LONG_NAME, 3)
    root.publish()
    update = succeeded(root.job("update"))

    checked = json.loads((root.files / "root/check.updates").read_text())
    assert checked == {"versions": {LONG_NAME: "2-1"}, "kept_back": ["broken", "held", "pinned"]}
    assert update["versions"] == {LONG_NAME: "2-1", "broken": "1-1", "held": "1-1", "pinned": "1-1"}
    assert update["kept_back"] == checked["kept_back"]


def test_lists_that_were_refreshed_meanwhile_are_refused(root):
    install(root, "demo")
    assert succeeded(root.job("check"))["pending"] == 0
    root.build("demo", 2)
    root.publish()
    root.sh(root.refresh)

    update = root.job("update")

    assert "now offer demo 2-1" in update["error"]
    assert (update["began"], update["versions"]) == (False, {"demo": "1-1"})


def test_a_repository_that_has_vanished_is_a_failure(root):
    install(root, "demo")
    root.sh(f"{root.refresh}; rm -r /repo")

    assert "could not refresh" in root.job("check")["error"]


@only("apt", "dnf5", "zypper")
def test_the_lock_of_an_administrators_session_is_seen(root):
    install(root, "demo")

    assert "is still locked by" in root.job("check", locker=root.locker)["error"]


@only("apt")
def test_phased_updates_do_not_depend_on_the_machine(root):
    names = [f"phased{number}" for number in range(8)]
    install(root, *names)
    for name in names:
        root.build(name, 2, fields="Phased-Update-Percentage: 50\n")
    root.publish()
    kept_back = set()
    by_plain_apt = set()
    for digit in "123":
        root.write("etc/machine-id", digit * 32 + "\n")
        check = succeeded(root.job("check"))
        assert check["pending"] + check["kept_back_count"] == len(names)
        kept_back.add(tuple(check["kept_back"]))
        by_plain_apt.add(root.sh("apt-get --simulate upgrade"))

    assert len(by_plain_apt) > 1
    assert len(kept_back) == 1


@only("zypper")
def test_zypper_patch_runs_again_and_asks_for_a_reboot(root):
    hints = {"stack": "restart_suggested", "glibc": "reboot_suggested"}
    install(root, *hints)
    for name in hints:
        root.build(name, 2)
    root.publish(f"<updates>{''.join(ADVISORY.format(*hint) for hint in hints.items())}</updates>")

    succeeded(root.job("check"))
    update = succeeded(root.job("update", "zypper -n patch --with-interactive; s=$?; echo $s >>/statuses; exit $s"))

    assert root.sh("cat /statuses").split() == ["103", "102"]
    assert update["package_count"] == 2
    assert update["reboot_reason"]


@only("zypper")
def test_zypper_marks_a_needed_reboot_and_a_failed_script(root):
    install(root, "demo")
    root.build("demo", 2, fields="Provides: installhint(reboot-needed)\n")
    root.publish()
    assert succeeded(root.job("check"))["reboot_reason"] == ""
    assert succeeded(root.job("update"))["reboot_reason"] == "/run/reboot-needed exists"

    root.build("demo", 3, script="exit 1")
    root.publish()
    succeeded(root.job("check"))
    assert "status 107 (the script of a package failed)" in root.job("update")["error"]
