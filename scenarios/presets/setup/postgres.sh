# Creates the files of PostgreSQL, with the user of PGUSER and PGPASSWORD.
set -e
set -- --pgdata /data --username "$PGUSER" --no-locale --encoding UTF8 --data-checksums

method=trust
if [ -n "$PGPASSWORD" ]; then
  method=scram-sha-256
  printf '%s\n' "$PGPASSWORD" >/tmp/password
  set -- "$@" --pwfile /tmp/password
fi

# Release 10 has neither of these options.
if initdb --help | grep -q wal-segsize; then
  set -- "$@" --wal-segsize 1
  jit='jit = off'
fi

initdb "$@" --auth $method
echo "$jit" >/data/release.conf
printf 'host %s all all %s\n' all $method replication $method >/data/pg_hba.conf

# Recovery syncs every file, so the databases that no client uses are removed.
postgres --single -D /data postgres <<SQL
UPDATE pg_database SET datistemplate = false
DROP DATABASE template0
DROP DATABASE template1
SQL
