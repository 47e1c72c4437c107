"""Tests the client program for ZooKeeper against a real server."""

from real import RealServerTest


class ZooKeeper(RealServerTest):
    def test_one_server(self):
        options = ["-Dzookeeper.admin.enableServer=false", "-Dzookeeper.skipACL=yes"]
        main = "org.apache.zookeeper.server.ZooKeeperServerMain"
        self.start("java", *options, "-cp", "/usr/share/java/zookeeper.jar", main, "2181", "data")
        self.check("zookeeper", "127.0.0.1", setup=["create"])
