"""The connections, the dump and the actions that all clients of Redis and Valkey share."""

import os
import re
import time

import redis_dump
import seedbed

redis = seedbed.driver("redis", debian="python3-redis", pypi="redis")

PASSWORD = os.environ.get("REDIS_PASSWORD")
LOGIN = {"username": os.environ.get("REDIS_USER"), "password": PASSWORD} if PASSWORD else {}

# The words in the reply to `COMMAND DOCS` for each command. The set is empty if the server lacks the command. All
# sessions share this cache.
documented: dict[str, set[str]] = {}


class Session(seedbed.Client):
    errors = (redis.RedisError, redis.exceptions.RedisClusterException)

    def connect(self):
        self.is_closed = False
        self.drivers = {}
        self.server = self.driver(self.host)

    def driver(self, host, database=0, is_raw=False):
        """Returns this session's driver for a database of a server. A raw driver does not convert the replies.

        The driver connects on demand. It never retries, since a write could then be applied twice.
        """
        cache_key = (host, database, is_raw)
        if cache_key not in self.drivers:
            never = redis.retry.Retry(redis.backoff.NoBackoff(), 0)
            options = {"decode_responses": True, "encoding": "latin-1", "redis_connect_func": self.on_connect}
            self.drivers[cache_key] = redis.Redis(host, db=database, retry=never, **LOGIN, **options)
            if is_raw:
                self.drivers[cache_key].response_callbacks.clear()
        return self.drivers[cache_key]

    def on_connect(self, connection):
        """Keeps the driver from connecting again after `close`, which would lose a WATCH."""
        if self.is_closed:
            raise redis.ConnectionError("the session has ended")
        connection.on_connect()

    def close(self):
        self.is_closed = True
        for driver in list(self.drivers.values()):
            driver.connection_pool.disconnect()

    def ask(self, database, *command):
        """Returns the reply to a command as the server has sent it."""
        return self.driver(self.host, database, is_raw=True).execute_command(*command)

    def is_supported(self, name, options=frozenset()):
        """Whether the server has a command with these options. Before release 7.0, only the name can be checked."""
        if name not in documented:
            try:
                description = self.ask(0, "COMMAND", "DOCS", name)
            except redis.ResponseError:
                return self.ask(0, "COMMAND", "INFO", name) != [None]
            # Collect the one-word strings at any depth of the reply, and the subcommands, as in 'xgroup|create'.
            documented[name] = set(re.findall(r"['|](\w+)'", str(description).upper()))
        return documented[name] >= {name, *options}

    def used_databases(self):
        # Unlike INFO, this fails while the server loads its data.
        self.ask(0, "DBSIZE")
        return [int(number) for number in re.findall(r"db(\d+):", self.ask(0, "INFO", "keyspace"))]

    def dump(self):
        return redis_dump.dump(self)

    def rewrite(self):
        self.run_background_job(self.server.bgrewriteaof, "aof_last_bgrewrite_status")

    def save(self):
        self.run_background_job(self.server.bgsave, "rdb_last_bgsave_status")

    def run_background_job(self, begin, status):
        """Calls `begin` to start a background job, and awaits its end. `status` is the field of INFO for its result."""
        try:
            begin()
        except redis.ResponseError as error:
            if "already in progress" not in str(error):
                raise

        # Waiting until the server is idle could take forever, since other jobs may follow. But each job runs in a child
        # process, and there is only one child at a time. This job has the current child, or the next one if it was
        # queued. So it has also ended once the server has forked twice more.
        report = self.server.info()
        last_fork = report["total_forks"] + 1
        while is_busy(report) and report["total_forks"] <= last_fork:
            time.sleep(0.25)
            report = self.server.info()
        if report[status] != "ok":
            raise seedbed.Unknown(f"{status} is {report[status]}")


def is_busy(persistence):
    """Whether a server is loading its files or writing new ones, according to `INFO persistence`."""
    jobs = ["loading", "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled"]
    return any(persistence[job] for job in jobs)
