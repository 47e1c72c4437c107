"""The state of a database of PostgreSQL: all rows of its tables, and all that its catalogs say about its objects."""

import sql

# Autovacuum changes these at any time. The state of a sequence is left out too, since recovery may advance it.
CHANGING_CATALOGS = {"pg_statistic", "pg_statistic_ext_data"}
CHANGING_COLUMNS = {
    *["relpages", "reltuples", "relallvisible", "relallfrozen"],
    *["relfrozenxid", "relminmxid", "datfrozenxid", "datminmxid"],
    *["relhasindex", "relhaspkey", "relhasrules", "relhassubclass", "relhastriggers"],
}

# The objects that `initdb` creates have lower numbers.
FIRST_USER_OID = 16384

# Each catalog, with its columns, and the one among them that has the number of a row's object.
CATALOGS = """
SELECT relname, array_agg(attname::text ORDER BY attnum),
  (array_agg(attname::text ORDER BY attname <> 'objid', attnum) FILTER (WHERE atttypid = 'oid'::regtype))[1]
FROM pg_class JOIN pg_attribute ON attrelid = pg_class.oid
WHERE relnamespace = 'pg_catalog'::regnamespace AND relkind = 'r' AND (attnum > 0 OR attname = 'oid') GROUP BY 1"""

# Many catalogs are empty, and to plan a query for one costs more than to ask for its size.
RELATIONS = """
SELECT relname, relnamespace = 'public'::regnamespace FROM pg_class
WHERE CASE WHEN relkind IN ('r', 'm') THEN pg_relation_size(oid) > 0 END"""

# The query for each catalog, which all sessions share.
catalog_queries: dict[str, str] = {}


def learn_catalogs(client):
    queries = {}
    for name, columns, key in client.run(CATALOGS):
        if key and name not in CHANGING_CATALOGS:
            stable = ", ".join(f'"{column}"' for column in columns if column not in CHANGING_COLUMNS)
            queries[name] = f"SELECT '{name}: ' || ROW({stable}) FROM {name} WHERE {key} >= {FIRST_USER_OID}"
    catalog_queries.update(queries)


def dump(client):
    if not catalog_queries:
        learn_catalogs(client)
    queries = []
    for name, is_ours in client.run(RELATIONS):
        if is_ours:
            queries.append(f"SELECT '{name}: ' || left(t::text, 60) || ' ' || hashtext(t::text) FROM ONLY {name} t")
        elif name in catalog_queries:
            queries.append(catalog_queries[name])
    return [sql.shorten(line) for (line,) in client.run(" UNION ALL ".join(queries))]
