"""Draws statements for one table from the rules of postgres_rules.py, which have this notation:

{A|B|}     one of the alternatives, of which the last is empty here; the lines of a rule are alternatives too
@12 A      an alternative that needs release 12
$name      a rule, or a method of `Grammar`
$*name     the same for a newly drawn column; otherwise, all parts of a statement concern the same one
"""

import re

from postgres_rules import RULES
from postgres_types import TYPES

INNERMOST_CHOICE = re.compile(r"\{([^{}]*)\}")
ALTERNATIVE = re.compile(r"(?:@(?P<release>\d+) )?(?P<text>.*)")
REFERENCE = re.compile(r"\$(?P<redraw>\*?)(?P<name>[a-z_]+)")


class Grammar:
    def __init__(self, random, release, table, columns=None):
        """`columns` has the name of the type of each column, less those that all tables have."""
        self.random = random
        self.release = release
        self.table = table
        self.columns = columns or {"id": "int4"}
        self.column = random.choice(list(self.columns))

    def draw(self, text):
        """Expands a text for any column."""
        grammar = Grammar(self.random, self.release, self.table, self.columns)
        return grammar.expand(text).strip()

    def expand(self, text):
        while "{" in text:
            text = INNERMOST_CHOICE.sub(lambda choice: self.choose(choice[1].split("|")), text)
        return REFERENCE.sub(self.resolve, " ".join(text.split()))

    def choose(self, alternatives):
        parsed = map(ALTERNATIVE.match, alternatives)
        return self.random.choice([it["text"] for it in parsed if int(it["release"] or 0) <= self.release])

    def resolve(self, reference):
        name = reference["name"]
        if reference["redraw"]:
            return self.draw(f"${name}")
        if name in RULES:
            return self.expand(self.choose(line.strip() for line in RULES[name].strip().splitlines()))
        return str(getattr(self, name)())

    def t(self):
        return self.table

    def c(self):
        return self.column

    def n(self):
        """A number of which small ones are likelier, so that statements meet."""
        return int(200 * self.random.random() ** 3)

    def type(self):
        return self.columns[self.column]

    def any_type(self):
        return self.random.choice(list(TYPES))

    def edge(self):
        return f"'{self.random.choice(TYPES[self.type()].edges)}'"

    def ordinary(self):
        return self.series_of(str(self.n()))

    def series(self):
        """Values for the rows `n`, which ascend, descend, repeat or are scattered."""
        return self.series_of(self.expand("({n|n|9999 - n|n % 3|n / 50|n * 37 % 201})"))

    def series_of(self, number):
        expression = re.sub(r"\bn\b", number, TYPES[self.type()].series)
        return f"({expression})::{self.type()}"

    def own_index(self):
        return self.expand(TYPES[self.type()].indexes)

    def own_condition(self):
        return self.expand(TYPES[self.type()].condition)

    def brin_class(self):
        return self.type() + self.expand("_{bloom_ops|minmax_multi_ops {|(values_per_range = 8)}}")

    def names(self):
        return ", ".join(self.columns)

    def definitions(self):
        return self.for_each_column("$definition")

    def cells(self):
        return self.for_each_column("$cell")

    def for_each_column(self, text):
        grammars = (Grammar(self.random, self.release, self.table, {name: it}) for name, it in self.columns.items())
        return ", ".join(grammar.expand(text) for grammar in grammars)
