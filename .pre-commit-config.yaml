# Install with: .venv/bin/pre-commit install
# The hooks use the locked tools of .venv, so they agree with CI (tests/test_lint.py).
repos:
  - repo: local
    hooks:
      - {id: ruff-format, name: ruff format, entry: .venv/bin/ruff format, language: system, types: [python]}
      - {id: ruff-check, name: ruff check, entry: .venv/bin/ruff check, language: system, types: [python]}
      - {id: mypy, name: mypy, entry: .venv/bin/mypy, language: system, types: [python], pass_filenames: false}
      - {id: shellcheck, name: shellcheck, entry: shellcheck, language: system, types: [shell], exclude_types: [zsh]}
      - {id: codespell, name: codespell, entry: .venv/bin/codespell, language: system, types: [text]}
