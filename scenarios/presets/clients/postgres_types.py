"""The data types of PostgreSQL from which columns are drawn. postgres_grammar.py explains the notation.

In a template, `{A|B|}` is a random choice, and `@11 A` is an alternative that needs release 11. `$c` is the column,
`$value` is a value of its type, and most other names are rules of postgres_rules.py. The edge cases are plain literals.
"""


class Type:
    """A type that has an order, and so a B-tree."""

    def __init__(self, series, edges, indexes="$scalar_index", condition="$comparison"):
        #: An expression that makes an ordinary value from the integer `n`.
        self.series = series
        #: The extreme values, and those that are equal although they look different.
        self.edges = edges
        #: A template for the indexes that a column can have besides the ordinary B-tree.
        self.indexes = indexes
        #: A template for a condition with the type's own operators.
        self.condition = condition


def integer(bits):
    """A signed integer type. Its condition compares it with wider integers, which may be beyond its range."""
    return Type(
        series="n",
        edges=[0, 1, -1, 2 ** (bits - 1) - 1, -(2 ** (bits - 1))],
        condition="$c $operator {0|7|32768|-2147483649|4294967296}::int8",
    )


def date_or_timestamp(series, *edges):
    """A type for dates or timestamps, with further edge cases. Its condition compares it with the related types."""
    return Type(
        series=series,
        edges=["infinity", "-infinity", "4713-01-01 BC", "1970-01-01", "2000-01-01", "2000-02-29", *edges],
        condition="$c $operator '{2000-01-02|infinity|-infinity}'::{date|timestamp|timestamptz}",
    )


# The names are those of the catalog `pg_type`, in which `bpchar` is `character`, and `_int4` is an array of `int4`.
TYPES = {
    "int2": integer(16),
    "int4": integer(32),
    "int8": integer(64),
    "date": date_or_timestamp("date '2000-01-01' + n", "294276-12-31"),
    "timestamp": date_or_timestamp("date '2000-01-01' + n * interval '1 hour'", "294276-12-31 23:59:59.999999"),
    "timestamptz": date_or_timestamp("to_timestamp(n * 1e6)", "2000-01-01 14:00+14"),
    "numeric": Type(series="n / 4.0", edges=["NaN", "0", "0.000", "1", "1.00", "-1e-100", "1e100", "9999.9999"]),
    "float4": Type(series="n / 4.0", edges=["NaN", "Infinity", "-Infinity", "0", "-0", "1e-37", "3.4e38"]),
    "float8": Type(series="n / 3.0", edges=["NaN", "-NaN", "Infinity", "-Infinity", "0", "-0", "1e-307", "1.7e308"]),
    "interval": Type(
        series="n * interval '6 hours'", edges=["0", "1 mon", "30 days", "720:00", "1 day -24:00", "-178000000 years"]
    ),
    "timetz": Type(
        series="timetz '00:00+00' + n * interval '1 min'", edges=["00:00+15", "24:00-15", "12:00+00", "13:00+01"]
    ),
    "uuid": Type(series="md5(n::text)", edges=["0" * 32, "f" * 32, "8" + "0" * 31]),
    "bool": Type(
        series="n % 2 = 0",
        edges=["true", "false"],
        indexes="hash ($c)",
        condition="{$c|NOT $c|$c IS {|NOT} {TRUE|FALSE|UNKNOWN}}",
    ),
    "text": Type(
        series="repeat(md5(n::text), 1 + n % 5)",
        edges=["", " ", "a", "a ", "A", "ab", "%", "\u00e9", "\U0010ffff", "a" * 127, "a" * 2100],
        indexes="{hash ($c)|brin ($c) $brin_options|btree ($c text_pattern_ops)|btree (lower($c))}",
        condition="{$c {|NOT} {LIKE|ILIKE} '{|a|c4|_}{|%}'|$c ~ '^{a|c4}'|lower($c) = $value|@11 $c ^@ '{|a|c}'}",
    ),
    "bpchar": Type(
        series="n",
        edges=["", " ", "a", "a  ", " a", "1 "],
        indexes="{hash ($c)|brin ($c) $brin_options|btree ($c bpchar_pattern_ops)}",
    ),
    "bytea": Type(
        series="int4send(n)",
        edges=["", r"\x00", r"\x0000", r"\xff", "a" * 2100],
        indexes="{hash ($c)|brin ($c {|@14 bytea_bloom_ops}) $brin_options}",
    ),
    "inet": Type(
        series="inet '10.0.0.0' + n * 50",
        edges=["0.0.0.0/0", "10.0.0.0/8", "10.0.0.1/8", "10.0.0.0/24", "255.255.255.255", "::/0", "::ffff:10.0.0.1"],
        indexes="{$scalar_index|gist ($c inet_ops) $gist_options}",
        condition="$c {<<|<<=|>>|>>=|&&} $value",
    ),
    "int4range": Type(
        series="int4range(n, n + n % 9)",
        edges=["empty", "(,)", "(,0)", "[0,)", "[0,0]", "[-2147483648,2147483647)"],
        indexes="{hash ($c)|brin ($c) $brin_options|gist ($c) $gist_options}",
        condition="$c {{&&|@>|<@|<<|>>|&<|&>} $value|@> $n}",
    ),
    "_int4": Type(
        series="ARRAY[n, n % 3, n % 10]",
        edges=["{}", "{NULL}", "{1}", "{1,1}", "{1,NULL}", "{{1,2},{0,1}}", "[0:0]={1}"],
        indexes="{hash ($c)|gin ($c) $gin_options|gin ($c) $gin_options}",
        condition="$c {&&|@>|<@} $value",
    ),
    "jsonb": Type(
        series="jsonb_build_object('a', n % 3, 'b', ARRAY[n])",
        edges=["null", "{}", "[]", "1", "1.0", '"a"', '["a", []]', '{"a": 1}', '{"a": null}', '{"b": []}'],
        indexes="{hash ($c)|gin ($c) $gin_options|gin ($c jsonb_path_ops) $gin_options}",
        condition="$c {@> $value|? '{a|b|}'|?& ARRAY[{|'a'|'a', 'b'}]::text[]|@12 @@ '$.a == {1|null}'}",
    ),
    "tsvector": Type(
        series="concat('a', n % 3, ':1A b', n, ':2')",
        edges=["", "a", "a:1A", "a:16383 b:1", "a1 b1"],
        indexes="{gin ($c) $gin_options|gist ($c) $gist_options}",
        condition="$c @@ '{|!}{a|a1}{|:*|:A|:B} {|{&|<->} {|!}b{1|:*}}'::tsquery",
    ),
}
