# Creates the files of MariaDB or MySQL, with the user of DB_USER and DB_PASSWORD. The argument is the server.
set -e
escaped() { printf %s "$1" | sed "s/['\\\\]/&&/g"; }

cat >/tmp/init.sql <<SQL
FLUSH PRIVILEGES;
CREATE USER '$(escaped "$DB_USER")' IDENTIFIED BY '$(escaped "$DB_PASSWORD")';
GRANT ALL ON *.* TO '$(escaped "$DB_USER")';
CREATE DATABASE test;
SQL
if "$1" --version | grep -q MariaDB; then
  # The configuration may name a user of the operating system, to whom this script would try to give the files.
  mariadb-install-db --defaults-file=/my.cnf --user= --skip-test-db --extra-file=/tmp/init.sql
else
  "$1" --defaults-file=/my.cnf --initialize-insecure --init-file=/tmp/init.sql
fi
