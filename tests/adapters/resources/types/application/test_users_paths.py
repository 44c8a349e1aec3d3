"""A program with an account of its own, whose user replaces its directories by links."""

import base64
import hashlib
import os
import pwd
import shutil
import tempfile
import time
from dataclasses import replace
from functools import partial
from pathlib import Path
from types import SimpleNamespace

import pytest

from clussvc.model.errors import ClusterError
from clussvc.model.monitor_messages import CheckpointSpec, ResourceLogged
from clussvc.model.resources.config_check import ConfigCheck
from clussvc.model.resources.probes import ResourceProbe
from clussvc.model.states import ResourceState
from clussvc.plugin.jobs import Job
from clussvc.plugin.types.config_check import Trial
from clussvc.resources.types.application import file_writer
from clussvc.resources.types.application.program import node_problems
from clussvc.rollouts.deployment.node.private_files import private_files
from clussvc.service.queries.resource_logs.log_file import LogFile
from clussvc.service.resource_types.probing import ProbedResource
from clussvc.system import archives
from clussvc.system.process.launch import Launch
from tests.adapters.resources.conftest import spec, wait_until
from tests.adapters.resources.types.application.test_program_settings import failure_of, file

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")

USER = "daemon"
READ_NOTE = "sh -c 'cat note >../../seen; exec sleep 1000'"


@pytest.fixture
def top():
    """``app`` is the user's, with ``current`` leading to ``releases/1``. ``public`` and ``private`` are root's."""
    path = Path(tempfile.mkdtemp(prefix="users-paths-"))
    for name in ("app/releases/1", "public", "private/inner"):
        (path / name).mkdir(parents=True)
        (path / name / "note").write_text(name)
    for name in ("app", "app/releases", "app/releases/1", "app/releases/1/note"):
        shutil.chown(path / name, USER)
    path.chmod(0o755)
    (path / "private").chmod(0o700)
    point_current_at(path, "releases/1")
    yield path
    shutil.rmtree(path)


def point_current_at(top, target):
    link = top / "app/current"
    link.unlink(missing_ok=True)
    link.symlink_to(target)
    os.lchown(link, (top / "app").stat().st_uid, -1)


def program(top, line="sleep 1000", **values):
    directory = str(top / "app/current")
    return spec("app", "Generic Application", CommandLine=line, User=USER, CurrentDirectory=directory, **values)


def with_checkpoint(app, path):
    content = base64.b64encode(archives.pack(path)).decode()
    digest = hashlib.sha256(content.encode()).hexdigest()
    checkpoint = CheckpointSpec(id="app:1", path=str(path), content=content, version=1, saved=digest)
    return replace(app, checkpoints=(checkpoint,))


def test_the_users_own_link_to_a_release_works(driver, top):
    note = top / "app/current/note"
    app = with_checkpoint(program(top, READ_NOTE, ConfigFiles=(file("conf/app.conf", "new"),)), note)
    note.write_text("local")

    assert driver.online(app).state is ResourceState.ONLINE

    seen = top / "app/seen"
    wait_until(lambda: seen.exists() and seen.read_text() == "app/releases/1", "the program has read the file")
    assert (top / "app/releases/1/conf/app.conf").read_text() == "new"
    assert (top / "app/releases/1/conf").owner() == USER
    assert [path.read_text() for path in top.glob("app/releases/1/.note.*/*/note")] == ["local"]


def test_a_file_below_the_user_directory_gets_directories_of_the_user(driver, top):
    app = program(top, UserDirectory=str(top), ConfigFiles=(file("a/b/app.conf", "new"),))

    assert driver.online(app).state is ResourceState.ONLINE
    assert (top / "app/releases/1/a/b/app.conf").read_text() == "new"
    assert (top / "app/releases/1/a/b").owner() == USER


@pytest.mark.parametrize("path", ["public/note", "public/new/note", "app/roots/note", "app/roots-link/note"])
def test_below_the_user_directory_neither_a_start_nor_a_hook_writes_where_the_user_cannot(top, path):
    (top / "app/roots").mkdir(0o755)
    (top / "app/roots-link").symlink_to(top / "public")
    values = {"User": USER, "UserDirectory": str(top), "ConfigFiles": (file(f"{top}/{path}", "new"),)}
    before = sorted(top.rglob("*"))

    with pytest.raises(PermissionError, match="may not change"):
        next(file_writer.declared_files(values)).write()
    with pytest.raises(ClusterError, match="may not change"), private_files(values, top, top / "scratch", bool, bool):
        pass

    assert sorted(top.rglob("*")) == before
    assert (top / "public/note").read_text() == "public"


@pytest.mark.parametrize(
    ("path", "refused"), [("public/note", "public"), ("public/a/b/note", "public"), ("app/note", ""), ("app/a/b/c", "")]
)
def test_the_preflight_check_finds_where_the_user_cannot_write(top, monkeypatch, path, refused):
    monkeypatch.setattr("clussvc.resources.types.application.program.is_examined", bool)
    values = {"User": USER, "UserDirectory": str(top), "ConfigFiles": (file(f"{top}/{path}", "new"),)}
    before = sorted(top.rglob("*"))

    problems = node_problems(values, [["/bin/true"]])

    assert len(problems) == bool(refused)
    assert all(f"{USER} cannot write to {top}/{refused}. " in problem for problem in problems)
    assert sorted(top.rglob("*")) == before


@pytest.mark.parametrize(("next_id", "stays"), [("first#2", False), ("second", True)])
def test_a_resource_does_not_remove_roots_files_of_an_earlier_namesake(top, monkeypatch, next_id, stays):
    monkeypatch.setattr(file_writer, "node_run_directory", lambda resource: top / "private")
    path = top / "public/app.conf"
    file_writer.write_files(SimpleNamespace(id="first#1", base_name="app"), {"ConfigFiles": (file(str(path), "a"),)})

    file_writer.write_files(SimpleNamespace(id=next_id, base_name="app"), {"User": USER})

    assert path.exists() is stays


def test_a_checkpoint_is_neither_written_nor_read_through_the_users_link(driver, top):
    note = top / "app/current/note"
    app = with_checkpoint(program(top), note)
    point_current_at(top, top / "public")

    detail = failure_of(driver, app)

    assert f"{top}/app/current is a symbolic link of the user {USER}" in detail
    assert {path.name: path.read_text() for path in (top / "public").iterdir()} == {"note": "public"}
    assert "is a symbolic link" in archives.describe([str(note)])[str(note)]
    with pytest.raises(OSError, match="is a symbolic link"):
        archives.pack(note)


def test_the_backups_of_a_checkpoint_cannot_be_redirected(driver, top):
    note = top / "app/current/note"
    app = with_checkpoint(program(top), note)
    note.write_text("local")
    (top / "app/current/.note.clussvc-kept").symlink_to(top / "public")

    assert "was not created by the cluster" in failure_of(driver, app)
    assert (os.listdir(top / "public"), note.read_text()) == (["note"], "local")


def test_a_restored_link_keeps_its_owner(top):
    archives.unpack(top / "copy", archives.pack(top / "app"))

    assert (top / "copy/current").lstat().st_uid == (top / "app").stat().st_uid


@pytest.mark.parametrize("target", ["private", "private/inner"])
def test_root_does_not_enter_a_directory_for_the_program(driver, top, target):
    point_current_at(top, top / target)

    assert f"{top}/app/current is a symbolic link of the user {USER}" in failure_of(driver, program(top, READ_NOTE))


def test_a_private_program_of_root_is_not_executed_through_the_users_link(driver, top):
    shutil.copy("/bin/sleep", top / "private/inner/sleep")
    point_current_at(top, top / "private/inner")
    app = spec("app", "Generic Application", CommandLine=f"{top}/app/current/sleep 1000", User=USER)

    assert "Permission denied" in failure_of(driver, app)


def test_a_third_users_link_to_the_programs_private_directory_works(driver, top):
    (top / "app/releases").chmod(0o700)
    os.lchown(top / "app/current", 65_534, -1)

    driver.online(program(top, READ_NOTE))

    wait_until((top / "app/seen").exists, "the program runs in its directory")


def test_jobs_checkers_and_probes_enter_a_directory_as_their_user(top):
    point_current_at(top, top / "private/inner")
    directory = str(top / "app/current")
    trial = Trial(ConfigCheck(name="app", type="Any", values={}), top / "public")

    results = [
        Job(values={}, progress=print).run(["cat", "note"], user=USER, directory=directory),
        trial.run(["cat", "note"], user=USER, folder=directory),
        probed(top).run(["cat", "note"], user=USER, folder=directory),
    ]

    assert [(result.status, "Permission denied" in result.output) for result in results] == [(125, True)] * 3


def test_a_job_still_reports_a_missing_program(top):
    with pytest.raises(ClusterError, match="no-such-program does not exist"):
        Job(values={}, progress=print).run(["no-such-program"], user=USER, directory=top / "app/current")


def test_a_checkers_directory_is_given_away_without_following_links(top):
    os.link(top / "private/inner/note", top / "public/hard")
    (top / "public/soft").symlink_to(top / "private")

    Trial(ConfigCheck(name="app", type="Any", values={}), top / "public").give_to(USER)

    owners = [(top / name).owner() for name in ("public", "public/note", "public/hard", "private")]
    assert owners == [USER, USER, "root", "root"]


def test_a_log_is_not_read_through_the_users_link(top):
    point_current_at(top, top / "private/inner")

    with pytest.raises(OSError, match="is a symbolic link"):
        list(LogFile(top / "app/current/note").backwards())


def test_a_program_with_an_equals_sign_gets_its_loader_variables(driver, top):
    script = top / "app/build=42/run"
    script.parent.mkdir()
    report = 'echo "$1|$LD_LIBRARY_PATH|$(env | grep -c LATER)"'
    script.write_text(f"#!/bin/sh\n{report} >{top}/app/seen\nexec sleep 1000\n")
    script.chmod(0o755)
    value = "/srv/a b:${HOME}:'c'\\_"

    driver.online(program(top, f"{script} /bin/echo", Environment=(f"LD_LIBRARY_PATH={value}",)))

    seen = top / "app/seen"
    wait_until(lambda: seen.exists() and seen.read_text(), "the program has run")
    assert seen.read_text() == f"/bin/echo|{value}|0\n"


@pytest.mark.parametrize("name", ["LD_PRELOAD", "OPENSSL_CONF", "KRB5_TRACE", "LANGUAGE"])
def test_loader_variables_reach_neither_root_nor_a_command_line(name):
    launch = Launch(argv=["true"], directory="/", environment={name: "../secret"}).for_another_user()

    assert name not in launch.environment
    assert "secret" not in " ".join(launch.argv)


def test_env_gets_its_string_in_the_form_that_every_implementation_reads():
    """The uutils of Ubuntu 26.04 misread ``--split-string=TEXT``, and ``-S`` with a separate argument."""
    launch = Launch(argv=["true"], directory="/", environment={"LD_LIBRARY_PATH": "/srv"}).for_another_user()

    _, option, _ = launch.argv
    assert option.startswith("-S--unset=")


@pytest.mark.parametrize(("line", "directory"), [("sleep 1000", "app"), ("sh {top}/app/run.sh", "public")])
def test_a_program_of_root_in_a_users_directory_causes_a_warning(driver, top, line, directory):
    (top / "app/run.sh").write_text("exec sleep 1000")
    app = spec("app", "Generic Application", CommandLine=line.format(top=top), CurrentDirectory=str(top / directory))

    driver.online(app)

    (logged,) = driver.received(ResourceLogged)
    assert f"{top}/app belongs to another user. Set its property User" in logged.text


def test_a_checkpoint_that_the_user_has_replaced_does_not_recommend_the_target(top):
    path = str(top / "app/current")
    point_current_at(top, top / "private")

    reason = archives.describe([path])[path]

    assert f"is a symbolic link of the user {USER}" in reason
    assert "private" not in reason


def probed(top):
    probe = ResourceProbe(resource="app", name="app", type="Any", group_name="G", values={})
    return ProbedResource(probe, "NODE1", top / "public", time.monotonic() + 60)


@pytest.fixture(params=["job", "checker", "probe"])
def run(request, top):
    """Each way in which a type runs a command as its user outside the monitor."""
    runners = {
        "job": Job(values={}, progress=print),
        "checker": Trial(ConfigCheck(name="app", type="Any", values={}), top / "public"),
        "probe": probed(top),
    }
    return partial(runners[request.param].run, user=USER)


def write_script(path, line):
    path.write_text(f"#!/bin/sh\n{line}\n")
    path.chmod(0o755)


def test_root_does_not_search_the_programs_path_for_its_own_tools(run, top):
    for tool in ("setpriv", "env"):
        write_script(top / "app" / tool, "echo replaced")

    result = run(["id", "-un"], environment={"PATH": f"{top}/app:/usr/bin"})

    assert result.output == USER


def test_root_does_not_load_the_programs_libraries(run, top):
    """The loader complains once in each program that gets the variable."""
    result = run(["true"], environment={"LD_PRELOAD": f"{top}/app/missing.so"})

    assert result.output.count("missing.so") == 1


def test_the_user_does_not_get_the_environment_of_the_service(run, monkeypatch):
    monkeypatch.setenv("SERVICE_TOKEN", "private")

    variables = run(["env"]).output.splitlines()

    assert "SERVICE_TOKEN=private" not in variables
    assert f"HOME={pwd.getpwnam(USER).pw_dir}" in variables


def test_a_command_may_have_an_equals_sign_in_its_path(run, top):
    write_script(top / "app/build=42", "echo right")

    assert run([f"{top}/app/build=42", "echo", "wrong"]).output == "right"


def test_all_new_directories_in_the_users_directory_are_the_users(driver, top):
    driver.online(program(top, ConfigFiles=(file("a/b/c/app.conf", "new"),)))
    archives.unpack(top / "app/current/d/e/f/note", archives.pack(top / "app/current/note"))

    assert {(top / "app/current" / name).owner() for name in ("a", "a/b", "a/b/c", "d", "d/e", "d/e/f")} == {USER}


@pytest.mark.parametrize("line", ["serve", "bin/serve", "sh serve.sh"])
def test_a_start_without_a_release_does_not_take_the_place_of_its_link(driver, top, line):
    (top / "app/current").unlink()

    detail = failure_of(driver, program(top, line, ConfigFiles=(file("conf/app.conf", "new"),)))

    assert f"there is no directory '{top}/app/current'" in detail
    assert not (top / "app/current").exists()


@pytest.mark.parametrize("line", ["sleep 1000", "serve.sh", "./serve.sh", "sh serve.sh"])
def test_a_directory_that_needs_only_the_declared_files_is_created(driver, top, line):
    (top / "app/current").unlink()
    script = file("serve.sh", "#!/bin/sh\nexec sleep 1000\n", mode="0755")

    assert driver.online(program(top, line, ConfigFiles=(script,))).state is ResourceState.ONLINE
