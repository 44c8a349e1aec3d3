"""Finds the phrases that source code searches texts for, and the texts that it writes."""

from __future__ import annotations

import ast
import re
from collections import defaultdict
from typing import NamedTuple

from tests import syntax_trees

STRING_METHODS = {
    "startswith", "endswith", "replace", "partition", "rpartition", "split", "rsplit", "removeprefix", "removesuffix",
    "find", "rfind", "index", "rindex", "count",
}  # fmt: skip
REGEX_FUNCTIONS = {"compile", "search", "match", "fullmatch", "findall", "finditer", "split", "sub", "subn"}
SENTENCE_FIELD = re.compile(r"(\w+_)?because|message|reason|remedy|next_step|summary|tie|(\w+_)?problem")

WORD_AND_SPACE = re.compile(r"\b[a-z]{2,}:? | [a-z]{2}")
TWO_WORDS = re.compile(r"[A-Za-z]{2,}(?: [A-Za-z]+)+")
COMPLETE_SENTENCE = re.compile(r"[A-Z].*\.")
THREE_WORDS = re.compile(r"[a-z]+ [a-z]+ [a-z]+")


class Search(NamedTuple):
    path: str
    phrase: str


class Sources:
    """The searches and texts of some modules, which are given as source code by path."""

    def __init__(self, sources):
        self.field_searches = set()
        """Searches in a field that is known to hold a sentence, each with its source code as the phrase."""
        self._constants = defaultdict(dict)
        self._needles = []
        self._texts = []
        for path, source in sources.items():
            self._read(path, syntax_trees.parse(source))
        self._written = "\0".join(self._texts)

    def writes(self, phrase):
        """Return whether the phrase occurs in a string other than a docstring or a search."""
        return phrase in self._written

    def searches(self):
        """Return each phrase that is searched for, whatever the searched text is called."""
        return {
            Search(path, phrase) for path, needle, phrases_of in self._needles for phrase in phrases_of(path, needle)
        }

    def _read(self, path, tree):
        for statement in tree.body:
            match statement:
                case ast.Assign(targets=[ast.Name(name)]) | ast.AnnAssign(target=ast.Name(name)) if name.isupper():
                    self._constants[name][path] = statement.value
        not_written = set()
        for node in walk(tree):
            if isinstance(node, ast.Constant):
                if isinstance(node.value, str) and node not in not_written:
                    self._texts.append(node.value)
            elif isinstance(node, ast.Expr):
                not_written.add(node.value)
            elif isinstance(node, ast.Compare | ast.Call | ast.MatchValue):
                for needle, phrases_of in self._needles_of(node):
                    self._needles.append((path, needle, phrases_of))
                    not_written.update(walk(needle))
                if searches_a_field(node):
                    self.field_searches.add(Search(path, ast.unparse(node)))

    def _needles_of(self, node):
        match node:
            case ast.Compare(left, [ast.In() | ast.NotIn()], [right]):
                return [(left, self._contained), (right, self._whole_texts)]
            case ast.Compare(left, [ast.Eq() | ast.NotEq()], [right]):
                return [(left, self._whole_texts), (right, self._whole_texts)]
            case ast.MatchValue(value):
                return [(value, self._whole_texts)]
            case ast.Call(ast.Attribute(ast.Name("re"), function), [pattern, *_]) if function in REGEX_FUNCTIONS:
                return [(pattern, self._pattern_parts)]
            case ast.Call(ast.Attribute(_, method), [needle, *_]) if method in STRING_METHODS:
                return [(needle, self._parts)]
        return []

    def _parts(self, path, needle):
        return filter(WORD_AND_SPACE.search, self._strings(path, needle))

    def _contained(self, path, needle):
        """Return the phrases before ``in``. A constant with a complete sentence is taken for an element of a list."""
        phrases = self._parts(path, needle)
        return [phrase for phrase in phrases if not (global_name(needle) and COMPLETE_SENTENCE.fullmatch(phrase))]

    def _pattern_parts(self, path, needle):
        pattern = "|".join(self._strings(path, needle))
        return TWO_WORDS.findall(re.sub(r"\\.", "|", pattern))

    def _whole_texts(self, path, needle):
        """Return the copies of sentences. Equality with a shared constant survives rewording, and is not a search."""
        return filter(THREE_WORDS.search, literals(needle))

    def _strings(self, path, node):
        """Yield the strings of an expression, and those of the constants that it names."""
        for part in parts_of(node):
            yield from literals(part)
            definitions = self._constants.get(global_name(part), {})
            for value in [definitions[path]] if path in definitions else definitions.values():
                yield from literals(value)


def walk(tree):
    """Return the nodes with parents first, like ``ast.walk`` but faster: it does not enter names and constants."""
    nodes = [tree]
    for node in nodes:
        if isinstance(node, ast.AST) and type(node) not in (ast.Name, ast.Constant):
            for field in node._fields:
                value = getattr(node, field)
                if type(value) is list:
                    nodes.extend(value)
                elif field != "ctx" and isinstance(value, ast.AST):
                    nodes.append(value)
    return nodes


def global_name(node):
    """Return the name in ``NAME`` or ``module.NAME``, but not that in ``Class.NAME``."""
    match node:
        case ast.Name(name):
            return name
        case ast.Attribute(ast.Name(module), name) if module.islower():
            return name
    return None


def parts_of(node):
    """Yield the operands of tuples, concatenations and f-strings."""
    if isinstance(node, ast.Tuple | ast.List | ast.Set | ast.BinOp | ast.JoinedStr | ast.FormattedValue):
        for child in ast.iter_child_nodes(node):
            yield from parts_of(child)
    else:
        yield node


def literals(node):
    return [part.value for part in parts_of(node) if isinstance(part, ast.Constant) and isinstance(part.value, str)]


def is_sentence_field(node):
    if isinstance(node, ast.Name):
        return node.id.endswith("because")
    return isinstance(node, ast.Attribute) and SENTENCE_FIELD.fullmatch(node.attr) is not None


def searches_a_field(node):
    match node:
        case ast.Compare(_, [ast.In() | ast.NotIn()], [text]):
            return is_sentence_field(text)
        case ast.Call(ast.Attribute(text, method), arguments) if method in STRING_METHODS and is_sentence_field(text):
            return any(literals(argument) != ["."] for argument in arguments)
        case ast.Call(ast.Attribute(_, function), arguments) if function in REGEX_FUNCTIONS:
            return any(map(is_sentence_field, arguments))
    return False
