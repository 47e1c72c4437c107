"""Tests the client program for MariaDB against a real server."""

import subprocess

from real import RealServerTest


class MariaDb(RealServerTest):
    def test_one_server(self):
        script = self.directory / "init.sql"
        script.write_text("FLUSH PRIVILEGES;\nCREATE USER user;\nGRANT ALL ON *.* TO user;\nCREATE DATABASE test;\n")
        options = ["--no-defaults", "--user=root", f"--datadir={self.directory}/data", "--innodb-log-file-size=4M"]
        install = ["mariadb-install-db", *options, "--skip-test-db", f"--extra-file={script}"]
        subprocess.run(install, check=True, capture_output=True)
        self.start("/usr/sbin/mariadbd", *options, "--bind-address=127.0.0.1", f"--socket={self.directory}/socket")
        self.check("mariadb", setup=["create-schema"], actions=["optimize", "reindex", "flush", "backup"])
