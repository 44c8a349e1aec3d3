"""Checks of the exemptions from a comparison with a release, which are given as predicates by name."""


def not_exempt(differences, exemptions):
    """Return the differences that no exemption covers."""
    return [difference for difference in differences if not any(covers(difference) for covers in exemptions.values())]


def not_needed(differences, exemptions):
    """Return the names of the exemptions that can be deleted, because no difference depends on them alone."""
    needed = set()
    for difference in differences:
        names = [name for name, covers in exemptions.items() if covers(difference)]
        if len(names) == 1:
            needed.update(names)
    return [name for name in exemptions if name not in needed]


def assert_exactly_exempt(differences, exemptions):
    """Check that each difference has an exemption, and that each exemption is needed."""
    unexpected = not_exempt(differences, exemptions)
    assert not unexpected, "\n".join(map(str, unexpected))
    unused = not_needed(differences, exemptions)
    assert not unused, f"Delete these exemptions: {unused}"
