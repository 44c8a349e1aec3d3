"""A failed contender does not end a benchmark."""

from benchmarks.peers import checked_address


def test_the_other_contenders_are_measured_and_the_exit_code_shows_the_failure(monkeypatch, capsys):
    first, *others = checked_address.CONTENDERS

    def measure(name, _phases):
        if name == first:
            raise PermissionError("refused")
        return f"figures of {name}"

    monkeypatch.setattr(checked_address, "measure", measure)
    monkeypatch.setattr("sys.argv", ["benchmark"])
    monkeypatch.setattr("os.geteuid", lambda: 0)
    monkeypatch.setattr("shutil.which", str)

    assert 1 == checked_address.main()

    output = capsys.readouterr().out
    assert f"{first}: failed" in output
    assert others and all(f"figures of {name}" in output for name in others)
