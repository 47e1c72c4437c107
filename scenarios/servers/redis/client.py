import seedbed

redis = seedbed.driver("redis", debian="python3-redis", pypi="redis")

ATOMIC = seedbed.Guarantee("MSET changes all its keys at once")


class Store(seedbed.Client):
    errors = (redis.RedisError,)  # Faults may cause these. Raise seedbed.Fail if one proves that nothing has changed.

    def connect(self):
        never = redis.retry.Retry(redis.backoff.NoBackoff(), 0)  # A retry could apply a write twice.
        self.server = redis.Redis(self.host, decode_responses=True, retry=never)

    def close(self):
        self.server.connection_pool.disconnect()

    def read(self, key):
        return self.server.get(key)

    def write(self, key, value):
        self.server.set(key, value)

    def pair(self):
        self.server.mset(dict.fromkeys(["left", "right"], self.random.randrange(1000)))
        left, right = self.server.mget("left", "right")
        ATOMIC.check(left == right, left=left, right=right)


seedbed.serve(Store)
