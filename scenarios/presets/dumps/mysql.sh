# Prints each row of each table in each database of the local MySQL or MariaDB, after the name of its table and a tab.
# The variables are those of the official images.
set -e
user=root
export MYSQL_PWD="${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD}"
if [ -n "$MARIADB_RANDOM_ROOT_PASSWORD$MYSQL_RANDOM_ROOT_PASSWORD" ]; then
  user="${MARIADB_USER:-$MYSQL_USER}"
  MYSQL_PWD="${MARIADB_PASSWORD:-$MYSQL_PASSWORD}"
fi
client=$(command -v mariadb || command -v mysql)
query() { "$client" --user="$user" --batch --skip-column-names; }

statements=$(query <<'SQL'
SELECT CONCAT('SELECT ''', table_name, ''', t.* FROM `', table_schema, '`.`', table_name, '` t;')
FROM information_schema.tables
WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND table_schema NOT IN ('mysql', 'sys', 'performance_schema');
SQL
)
echo "$statements" | query
