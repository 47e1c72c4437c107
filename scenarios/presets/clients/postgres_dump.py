"""Reads the state of a database of PostgreSQL: the rows of its tables, and the catalogs' rows about its objects.

The state is a list of lines of the form `TABLE: ROW`, which Seedbed compares between dumps.
"""

import sql

# Autovacuum changes these at any time. The state of a sequence is left out too, since recovery may advance it.
CHANGING_CATALOGS = {"pg_statistic", "pg_statistic_ext_data"}
CHANGING_COLUMNS = {
    "relpages",
    "reltuples",
    "relallvisible",
    "relallfrozen",
    "relfrozenxid",
    "relminmxid",
    "datfrozenxid",
    "datminmxid",
    "relhasindex",
    "relhaspkey",
    "relhasrules",
    "relhassubclass",
    "relhastriggers",
}

# The objects that `initdb` creates have lower numbers.
FIRST_USER_OID = 16384

# Returns the name, the columns and the key of each catalog. The key is the column with the OID of the object that a row
# describes: `objid` if there is such a column, and otherwise the first column of the type `oid`.
CATALOGS = """
SELECT relname, array_agg(attname::text ORDER BY attnum),
  (array_agg(attname::text ORDER BY attname <> 'objid', attnum) FILTER (WHERE atttypid = 'oid'::regtype))[1]
FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND (attnum > 0 OR attname = 'oid') GROUP BY 1"""

# Returns the name of each table or materialized view that is not empty, and whether the client has created it.
# Many catalogs are empty, and to plan a query for one costs more than to ask for its size.
RELATIONS = """
SELECT relname, relnamespace = 'public'::regnamespace FROM pg_class
WHERE CASE WHEN relkind IN ('r', 'm') THEN pg_relation_size(oid) > 0 END"""

# The query for each catalog, which all sessions share.
catalog_queries: dict[str, str] = {}


def learn_catalogs(client):
    """Fills `catalog_queries` from the server, since the catalogs differ between releases."""
    queries = {}
    for name, columns, key in client.run(CATALOGS):
        if key and name not in CHANGING_CATALOGS:
            stable = ", ".join(f'"{column}"' for column in columns if column not in CHANGING_COLUMNS)
            queries[name] = f"SELECT '{name}: ' || ROW({stable}) FROM {name} WHERE {key} >= {FIRST_USER_OID}"
    # A single update keeps other sessions from seeing only some of the queries.
    catalog_queries.update(queries)


def dump(client):
    """Reads all lines with a single query, and so from a single snapshot."""
    if not catalog_queries:
        learn_catalogs(client)
    queries = []
    for name, is_ours in client.run(RELATIONS):
        if is_ours:
            queries.append(f"SELECT '{name}: ' || left(t::text, 60) || ' ' || hashtext(t::text) FROM ONLY {name} t")
        elif name in catalog_queries:
            queries.append(catalog_queries[name])
    return [sql.shorten(line) for (line,) in client.run(" UNION ALL ".join(queries))]
