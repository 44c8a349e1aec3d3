"""Quorum rules, which prevent split brain: majority, witness, quorum disk, quorum changes and force quorum."""
