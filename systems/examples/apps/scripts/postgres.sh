#!/bin/sh
# Starts Debian's PostgreSQL with these arguments. At the first start it creates the cluster, which trusts all clients.
set -e
PATH=$(echo /usr/lib/postgresql/*/bin):$PATH
if [ ! -d data ]; then
  initdb --username postgres --auth trust --no-locale --wal-segsize 1 --no-sync data
  echo 'host all all all trust' >>data/pg_hba.conf
  sync --file-system data
fi
exec postgres -D data -c listen_addresses='*' -c unix_socket_directories=/tmp "$@"
