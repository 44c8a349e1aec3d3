"""What programs and scripts print reaches the log of their resource, through a real monitor."""

import os

import pytest

from clussvc.model.monitor_messages import TakeOffline
from clussvc.model.states import ResourceState
from clussvc.monitor.logs.store import StoredLog, store_directory
from tests.adapters.resources.conftest import spec, wait_until


def logged(tmp_path, name="app"):
    return [(entry.kind, entry.text) for entry in StoredLog(store_directory(tmp_path), name).after("", 0)]


def wait_for_line(tmp_path, text):
    wait_until(lambda: any(line.startswith(text) for _, line in logged(tmp_path)), f"{text!r} is logged")


def shell(tmp_path, program):
    (tmp_path / "app.sh").write_text(program)
    return spec("app", "Generic Application", CommandLine=f"sh {tmp_path}/app.sh")


def script(tmp_path, online):
    checks = "def looks_alive(resource):\n    return True\nis_alive = looks_alive\n"
    (tmp_path / "app.py").write_text(f"import subprocess, sys, threading\n{checks}def online(resource):\n{online}")
    return spec("app", "Generic Script", ScriptFilepath=f"{tmp_path}/app.py")


def test_the_last_words_precede_the_failure_which_quotes_them_without_escapes(driver, tmp_path):
    os.mkfifo(tmp_path / "go")
    app = shell(tmp_path, rf"read x <{tmp_path}/go; echo one; printf '\033[31mtwo\033[0m\007\377' >&2; exit 3")
    driver.online(app)

    (tmp_path / "go").write_text("\n")

    assert driver.wait_state(app, ResourceState.FAILED).detail.endswith("exit status 3. Output: one | two��")
    wait_for_line(tmp_path, "failed")
    lines = [text.partition(":")[0] for kind, text in logged(tmp_path) if kind != "error"]
    assert ["starting", "online", "one", "\x1b[31mtwo\x1b[0m\x07�", "failed"] == lines


def test_a_script_logs_prints_and_starts_processes(driver, tmp_path):
    app = script(
        tmp_path,
        "    print('printed', 1)\n"
        "    resource.log_warning('warned')\n"
        "    subprocess.run(['echo', 'forked'])\n"
        "    resource.start_process(['echo', 'started'], essential=False).wait(5000)\n"
        "    thread = threading.Thread(target=print, args=['in a thread'], kwargs={'file': sys.stderr})\n"
        "    thread.start()\n"
        "    thread.join()\n",
    )
    driver.online(app)
    driver.send(TakeOffline(resource=app.resource, epoch=1))
    driver.wait_state(app, ResourceState.OFFLINE)
    driver.stop()

    assert [
        ("cluster", "starting"),
        ("output", "printed 1"),
        ("warning", "warned"),
        ("output", "forked"),
        ("output", "started"),
        ("output", "in a thread"),
        ("cluster", "online"),
        ("cluster", "stopping"),
        ("cluster", "offline"),
    ] == logged(tmp_path)


@pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
def test_another_user_can_open_standard_error_by_name(driver, tmp_path):
    start = "resource.start_process(['sh', '-c', 'echo by name >/dev/stderr'], user='nobody', essential=False)"
    driver.online(script(tmp_path, f"    {start}\n"))

    wait_for_line(tmp_path, "by name")


def test_a_flood_is_bounded_and_marked_and_its_end_is_kept(driver, tmp_path):
    app = shell(tmp_path, "yes | head -c 60000000; head -c 60000000 /dev/zero | tr '\\0' x; echo; echo end; sleep 99")
    driver.online(app)

    wait_until(lambda: any(e.text == "end" for e in _last(tmp_path)), "the last line is logged")

    files = store_directory(tmp_path).iterdir()
    assert sum(file.stat().st_blocks * 512 for file in files) < 9 << 20
    assert any(kind == "cluster" and "were dropped" in text for kind, text in logged(tmp_path))


def _last(tmp_path):
    return [entry for entry, _ in zip(StoredLog(store_directory(tmp_path), "app").backwards(), range(3), strict=False)]


def test_reopening_the_output_by_name_loses_nothing(driver, tmp_path):
    driver.online(shell(tmp_path, "echo one; echo two >/dev/stdout; echo three >/dev/stderr; sleep 99"))

    wait_for_line(tmp_path, "three")

    assert ["one", "two", "three"] == [text for kind, text in logged(tmp_path) if kind == "output"]
