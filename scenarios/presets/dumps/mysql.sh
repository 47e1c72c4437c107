# Prints each row of each table in each database of the local MySQL or MariaDB, as the name of its table, a tab and a
# JSON object. The variables are those of the official images.
set -e
user=root
export MYSQL_PWD="${MARIADB_ROOT_PASSWORD:-$MYSQL_ROOT_PASSWORD}"
if [ -n "$MARIADB_RANDOM_ROOT_PASSWORD$MYSQL_RANDOM_ROOT_PASSWORD" ]; then
  user="${MARIADB_USER:-$MYSQL_USER}"
  MYSQL_PWD="${MARIADB_PASSWORD:-$MYSQL_PASSWORD}"
fi
client=$(command -v mariadb || command -v mysql)
query() { "$client" --user="$user" --batch --raw --skip-column-names; }

statements=$(query <<'SQL'
SET SESSION group_concat_max_len = 1000000;
SELECT CONCAT('SELECT ', QUOTE(c.table_name), ', REPLACE(JSON_OBJECT(',
  -- Binary data is printed in hexadecimal.
  GROUP_CONCAT(QUOTE(column_name), ', ', IF(data_type REGEXP 'blob|binary|bit|geom|point|polygon', 'HEX', 'CONCAT'),
    '(`', column_name, '`)' ORDER BY ordinal_position),
  '), CHAR(10), '' '') FROM `', c.table_schema, '`.`', c.table_name, '`;')
FROM information_schema.columns c JOIN information_schema.tables t USING (table_schema, table_name)
WHERE table_type IN ('BASE TABLE', 'SYSTEM VERSIONED') AND c.table_schema NOT IN ('mysql', 'sys', 'performance_schema')
GROUP BY c.table_schema, c.table_name;
SQL
)
echo "$statements" | query
