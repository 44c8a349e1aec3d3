"""Run the command scenarios in a directory, and print the interface that they exercise as JSON.

The program also runs in the previous release, with that release's test helpers, so it must work with the names of both.
"""

import contextlib
import inspect
import itertools
import json
import re
import sys
import tempfile
from pathlib import Path

from clussvc.admin.client import ClusterClient
from clussvc.admin.server import AdminServer
from tests.cli import fake_access, test_screens

try:
    from clussvc.service.features import HANDLERS
except ModuleNotFoundError:  # Release 0.5.0.
    from clussvc.admin.handlers.registry import HANDLERS


def key_paths(value, prefix):
    """Yield the path of every key in a JSON value."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield f"{prefix}.{key}"
            yield from key_paths(inner, f"{prefix}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from key_paths(inner, prefix)


def leaves(value, prefix):
    """Yield the path and the value of each number, flag and single word in a JSON value. Sentences may change."""
    if isinstance(value, dict):
        for key, inner in value.items():
            yield from leaves(inner, f"{prefix}.{key}")
    elif isinstance(value, list):
        for inner in value:
            yield from leaves(inner, prefix)
    elif not (isinstance(value, str) and " " in value):
        yield prefix, value


def table_lines(output):
    """Yield the header, the dashes and the rows of each cluster.exe table."""
    for number, line in enumerate(output):
        if number and re.fullmatch("-+( +-+)+", line):
            yield from itertools.takewhile(bool, output[number - 1 :])


def method_arguments():
    """Return the argument names of each Pyro5 method."""
    for name in ("PostgreSQL", "Mirror", "FileServer"):
        with contextlib.suppress(KeyError):
            HANDLERS[name]  # The handlers of packages are loaded on first use.
    return {
        f"{name}.{method}": list(inspect.signature(function).parameters)
        for name, handler in HANDLERS.items()
        for method, function in inspect.getmembers(handler, lambda each: getattr(each, "_pyroExposed", False))
    }


def upgraded(line, steps):
    """Return a line of a scenario after the upgrade steps, which are patterns with their replacements."""
    for pattern, replacement in steps.items():
        line = re.sub(pattern, replacement, line)
    return line


def main(scenarios, steps):
    keys, exit_codes, call_once = set(), {}, ClusterClient.call_once
    tables, values, types = set(), set(), set()

    def recording(self, object_, method, *args, **kwargs):
        answer = call_once(self, object_, method, *args, **kwargs)
        keys.update(key_paths(answer, f"{object_}.{method}"))
        types.update(f"{path}: {type(leaf).__name__}" for path, leaf in leaves(answer, f"{object_}.{method}"))
        return answer

    ClusterClient.call_once = recording
    for path in sorted(Path(scenarios).glob("*.txt")):
        few_types = path.stem in test_screens.LISTS_TYPES
        access = fake_access.FakeAccess(types=fake_access.FIRST_TYPES) if few_types else fake_access.FakeAccess()
        with tempfile.TemporaryDirectory() as name, AdminServer(access, Path(name, "s")):
            output = []
            scenario = path.read_text().splitlines()
            typed = (line[2:] for line in scenario if line.startswith("$ "))
            lines = test_screens.play([upgraded(line, steps) for line in scenario], access, Path(name, "s"), Path(name))
            for line in lines:
                if line.startswith("$ "):
                    command, output = f"{path.stem} {len(exit_codes)}: {next(typed)}", []
                elif line.startswith("=> "):
                    exit_codes[command] = int(line[3:])
                    tables.update(f"{command} | {row}" for row in table_lines(output))
                    # A screen mixes both streams. The Linux style also words a failure on standard error.
                    standard_output = [text for text in output if not text.startswith("Error: ")]
                    with contextlib.suppress(ValueError):
                        data = json.loads("\n".join(standard_output))
                        keys.update(key_paths(data, command))
                        values.update(f"{path} = {leaf!r}" for path, leaf in leaves(data, f"{command} | "))
                else:
                    output.append(line)
    recorded = {"keys": keys, "tables": tables, "values": values, "types": types}
    listed = {name: sorted(lines) for name, lines in recorded.items()}
    print(json.dumps({**listed, "exit_codes": exit_codes, "arguments": method_arguments()}))


if __name__ == "__main__":
    main(sys.argv[1], json.loads(sys.argv[2]))
