"""Draws statements for one table from the rules of postgres_rules.py, which have this notation:

{A|B|}     one of the alternatives, of which the last is empty here; the lines of a rule are alternatives too
@12 A      an alternative that needs release 12
$name      a rule, or a method of `Grammar`
$*name     the same for a newly drawn column; otherwise, all parts of a statement concern the same one

For example, `DELETE FROM $t {|WHERE $c = $edge}` may become `DELETE FROM t0 WHERE b = 'NaN'`.
"""

import re

from postgres_rules import RULES
from postgres_types import TYPES

INNERMOST_CHOICE = re.compile(r"\{([^{}]*)\}")
ALTERNATIVE = re.compile(r"(?:@(?P<release>\d+) )?(?P<text>.*)")
REFERENCE = re.compile(r"\$(?P<redraw>\*?)(?P<name>[a-z_]+)")


class Grammar:
    """Expands templates for one table, and for one of its columns, which is chosen at random."""

    def __init__(self, random, release, table, columns=None):
        """`columns` maps the names of the table's random columns to their types. `release` is the major version."""
        self.random = random
        self.release = release
        self.table = table
        self.columns = columns or {"id": "int4"}
        self.column = random.choice(list(self.columns))

    def draw(self, text):
        """Expands a template for a newly drawn column."""
        grammar = Grammar(self.random, self.release, self.table, self.columns)
        return grammar.expand(text).strip()

    def expand(self, text):
        """Expands a template for the current column: first the choices, from the inside out, then the references."""
        while "{" in text:
            text = INNERMOST_CHOICE.sub(lambda choice: self.choose(choice[1].split("|")), text)
        return REFERENCE.sub(self.resolve, " ".join(text.split()))

    def choose(self, alternatives):
        """Draws one of the alternatives that the release supports."""
        supported = []
        for alternative in alternatives:
            parsed = ALTERNATIVE.match(alternative)
            if int(parsed["release"] or 0) <= self.release:
                supported.append(parsed["text"])
        return self.random.choice(supported)

    def resolve(self, reference):
        """Returns the expansion of a match of `REFERENCE`."""
        name = reference["name"]
        if reference["redraw"]:
            return self.draw(f"${name}")
        if name in RULES:
            alternatives = [line.strip() for line in RULES[name].strip().splitlines()]
            return self.expand(self.choose(alternatives))
        method = getattr(self, name)
        return str(method())

    # The methods that templates refer to, as in `$t`. The most frequent ones have short names.

    def t(self):
        return self.table

    def c(self):
        return self.column

    def n(self):
        """A number below 200. Small ones are likelier, so that statements often concern the same rows."""
        return int(200 * self.random.random() ** 3)

    def type(self):
        return self.columns[self.column]

    def any_type(self):
        return self.random.choice(list(TYPES))

    def edge(self):
        """A literal for an edge case of the column's type."""
        return f"'{self.random.choice(TYPES[self.type()].edges)}'"

    def ordinary(self):
        """An expression for an ordinary value of the column's type."""
        return self.value_from_integer(str(self.n()))

    def series(self):
        """An expression in the row number `n`, whose values ascend, descend, repeat or are scattered."""
        return self.value_from_integer(self.expand("({n|n|9999 - n|n % 3|n / 50|n * 37 % 201})"))

    def value_from_integer(self, number):
        """Converts an integer expression into an expression of the column's type."""
        expression = re.sub(r"\bn\b", number, TYPES[self.type()].series)
        return f"({expression})::{self.type()}"

    def own_index(self):
        """An index that is specific to the column's type."""
        return self.expand(TYPES[self.type()].indexes)

    def own_condition(self):
        """A condition with the operators of the column's type."""
        return self.expand(TYPES[self.type()].condition)

    def brin_class(self):
        """An operator class for a BRIN index, such as `int4_bloom_ops`."""
        return self.type() + self.expand("_{bloom_ops|minmax_multi_ops {|(values_per_range = 8)}}")

    def names(self):
        return ", ".join(self.columns)

    def definitions(self):
        return self.for_each_column("$definition")

    def cells(self):
        return self.for_each_column("$cell")

    def for_each_column(self, text):
        """Expands a template once for each column, and joins the results with commas."""
        expansions = []
        for name, column_type in self.columns.items():
            grammar = Grammar(self.random, self.release, self.table, {name: column_type})
            expansions.append(grammar.expand(text))
        return ", ".join(expansions)
