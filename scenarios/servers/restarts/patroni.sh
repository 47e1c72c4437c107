sql() {
  /usr/lib/postgresql/15/bin/psql --host server-0 --username postgres --quiet --no-align --tuples-only --command "$1"
}

wait_for_primary() {
  request server-0:8008/primary
  # A node that holds the leader's lock is reported as the primary even while its PostgreSQL recovers.
  retry expect f sql 'SELECT pg_is_in_recovery()'
}

before() {
  wait_for_primary
  sql "CREATE TABLE colours AS SELECT 'green' AS name"
}

after() {
  wait_for_primary
  sql "INSERT INTO colours VALUES ('red')"
  expect green,red sql "SELECT string_agg(name, ',' ORDER BY name) FROM colours"
}
