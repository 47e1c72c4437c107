# Prints each row of each table in each database of the local PostgreSQL, as the name of its table, a tab and a JSON
# object. The variables are those of the official image. Tables outside of the schema `public` are named with their
# schema.
set -e
export PGUSER="${POSTGRES_USER:-${PGUSER:-postgres}}" PGPASSWORD="${POSTGRES_PASSWORD:-$PGPASSWORD}" LC_ALL=C
query() { psql --no-psqlrc --no-password --quiet --no-align --tuples-only --set ON_ERROR_STOP=1 "$@"; }

databases=$(query --command 'SELECT datname FROM pg_database WHERE datallowconn AND NOT datistemplate' postgres)
echo "$databases" | while read -r database; do
  query "$database" <<'SQL'
SELECT format('SELECT %L || chr(9) || to_jsonb(t.*)::text FROM ONLY %s t', oid::regclass, oid::regclass)
FROM pg_class
WHERE relkind = 'r' AND relpersistence <> 't' AND relnamespace::regnamespace::text !~ '^(pg_|information_schema$)'
\gexec
SQL
done
