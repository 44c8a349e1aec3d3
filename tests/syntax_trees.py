"""Syntax trees for the tests that examine the whole source. Each file is parsed and walked once in a process."""

import ast
import functools

import pytest

shares_trees = pytest.mark.xdist_group("syntax_trees")
"""The marker that runs these tests in one worker."""


@functools.cache
def parse(source):
    return ast.parse(source)


@functools.cache
def nodes_of(tree):
    return tuple(ast.walk(tree))
