"""The age file format: round trips, damaged files, and both directions against the real ``age`` program."""

from __future__ import annotations

import os
import pty
import shutil
import subprocess

import pytest

from clussvc.service.backups.encryption import age

PASSPHRASE = "correct hörse battery"
SIZES = [0, 1, age.CHUNK_BYTES, age.CHUNK_BYTES + 1, 2 * age.CHUNK_BYTES]
needs_age = pytest.mark.skipif(not shutil.which("age"), reason="age is not installed")


@pytest.fixture(autouse=True)
def cheap_scrypt(monkeypatch):
    monkeypatch.setattr(age, "WORK_FACTOR", 4)


def run_age(*arguments, prompts):
    """Run age on a terminal of its own, since it reads a passphrase from nothing else."""
    terminal, inner = pty.openpty()
    argv = ["setsid", "--ctty", "--wait", "age", *map(str, arguments)]
    with subprocess.Popen(argv, stdin=inner, stdout=inner, stderr=inner) as process:
        os.close(inner)
        try:
            for prompt in prompts:
                shown = b""
                while prompt not in shown:
                    shown += os.read(terminal, 1_024)
                os.write(terminal, f"{PASSPHRASE}\n".encode())
            assert process.wait(120) == 0
        finally:
            os.close(terminal)


@pytest.mark.parametrize("size", SIZES)
def test_a_round_trip(size):
    content = os.urandom(size)
    assert age.decrypt(age.encrypt(content, PASSPHRASE), PASSPHRASE) == content


@needs_age
@pytest.mark.parametrize("size", SIZES)
def test_the_age_program_decrypts_our_files(tmp_path, size):
    content = os.urandom(size)
    (tmp_path / "in").write_bytes(age.encrypt(content, PASSPHRASE))
    (tmp_path / "out").touch()  # age creates no file for empty content.
    run_age("-d", "-o", tmp_path / "out", tmp_path / "in", prompts=[b"Enter passphrase"])
    assert (tmp_path / "out").read_bytes() == content


@needs_age
@pytest.mark.parametrize(("options", "size"), [((), 2 * age.CHUNK_BYTES), (("--armor",), age.CHUNK_BYTES + 1)])
def test_files_of_the_age_program_are_decrypted(tmp_path, options, size):
    (tmp_path / "in").write_bytes(content := os.urandom(size))
    run_age("-p", *options, "-o", tmp_path / "out", tmp_path / "in", prompts=[b"Enter passphrase", b"Confirm"])
    encrypted = (tmp_path / "out").read_bytes()
    assert age.is_encrypted(encrypted) and age.decrypt(encrypted, PASSPHRASE) == content


def test_every_truncation_and_every_changed_byte_is_detected():
    whole = age.encrypt(b"content", PASSPHRASE)
    for at in range(len(whole)):
        with pytest.raises(ValueError, match="truncated"):
            age.decrypt(whole[:at], PASSPHRASE)
        with pytest.raises((ValueError, age.WrongPassphrase)):
            age.decrypt(whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :], PASSPHRASE)


def test_a_file_that_ends_after_a_whole_chunk_or_continues_after_the_last_is_refused():
    whole = age.encrypt(bytes(2 * age.CHUNK_BYTES), PASSPHRASE)
    for damaged in (whole[: -age.CHUNK_BYTES - 16], whole + b"\n"):
        with pytest.raises(ValueError, match="truncated or damaged"):
            age.decrypt(damaged, PASSPHRASE)


def test_an_excessive_cost_and_a_public_key_are_named():
    with pytest.raises(age.Unsupported, match="work factor is 40"):
        age.decrypt(age.encrypt(b"", PASSPHRASE).replace(b" 4\n", b" 40\n", 1), PASSPHRASE)
    with pytest.raises(age.Unsupported, match="public key"):
        age.decrypt(b"age-encryption.org/v1\n-> X25519 abc\n", PASSPHRASE)
