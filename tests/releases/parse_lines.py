"""Parse command lines with the release in the current directory, and print the accepted ones with their meaning.

Standard input has the lines as JSON. The program adds the combinations of options that the release declares.
"""

import itertools
import json
import sys

from cluster_cli.cluster_exe import syntax as cluster
from cluster_cli.nlb import syntax as nlb

NLB_ARGUMENTS = (
    "", "FARM", "FARM:N1", "all", "all local", "all global", "80", "80 FARM:N1", "FARM N1", "FARM add RULE",
    "FARM set RULE", "FARM remove RULE", "FARM N1 80 50",
)  # fmt: skip


def spellings(option):
    """Return the option with a value, without one, and with both if the value is optional."""
    values = {"none": [""], "optional": ["", ":X"], "properties": ["", ":A=1"]}.get(option.argument.value, [":X"])
    return [f"/{option.name}{value}" for value in values]


def cluster_lines(syntax):
    """Yield each option in all its forms, all pairs of options, and the richest actions with any two modifiers."""
    for spec in syntax.OBJECTS.values():
        options = [option for option in spec.options if option.name != "help"]
        words = [word for option in options for word in spellings(option)]
        modifiers = [spellings(option)[-1] for option in options if option.modifier]
        names = [name for option in options for name in (option.name, *option.aliases)]
        tails = [
            *([f"/{name}{value}"] for name in names for value in ("", ":", ':""', ":X")),
            *itertools.combinations(words, 2),
            *(
                [action, *pair]
                for action in ("/create", "/addnodes", "/quorumresource")
                if action in words
                for pair in itertools.combinations(modifiers, 2)
            ),
            ["/properties", "A=1", "A=2"],
            ["/cluster:A", "/cluster:B"],
        ]
        yield from (["cluster", alias] for alias in spec.aliases)
        yield from (["cluster", spec.name, *name, *tail] for name in ([], ["X"]) for tail in tails)


def nlb_lines(syntax):
    """Yield each command with each shape of arguments and each of its options."""
    for spec in syntax.COMMANDS.values():
        names = (*spec.options, "local", "dest", "cluster", "timeout", "passw", "port")
        options = ["", *(f"/{name}{value}" for name in names for value in ("", ":1"))]
        for parts in itertools.product((spec.name, *spec.aliases), NLB_ARGUMENTS, options):
            yield ["nlb", *" ".join(parts).split()]


def meaning(parsed):
    """Return the parts of a parsed line that give its meaning."""
    args = list(parsed.args if hasattr(parsed, "args") else parsed.words)
    if hasattr(parsed, "command"):
        where = {"object": "nlb", "cluster": parsed.scope.cluster}
        return {**where, "action": parsed.command, "args": args, "options": dict(parsed.options)}
    options = {
        option.name: " ".join(f"{one.name}={one.text}" for one in option.assignments) or option.argument
        for option in parsed.options
    }
    where = {"object": parsed.object, "cluster": parsed.cluster}
    return {**where, "action": parsed.action.name, "args": args, "options": options}


def main():
    accepted = []
    for line in (*json.load(sys.stdin), *cluster_lines(cluster), *nlb_lines(nlb)):
        try:
            parsed = (nlb if line[0] == "nlb" else cluster).parse(line[1:])
        except cluster.SyntaxProblem:
            continue
        accepted.append((line, meaning(parsed)))
    print(json.dumps(accepted))


if __name__ == "__main__":
    main()
