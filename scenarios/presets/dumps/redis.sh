# Prints each element of each key of the local Redis or Valkey that does not expire, after a pattern of its key and a
# tab. In the pattern, `*` replaces what looks like an identifier, so that `cart:17` and `cart:18` are one table.
set -e
password="${REDIS_PASSWORD:-$VALKEY_PASSWORD}"
[ -z "$password" ] || export REDISCLI_AUTH="$password"
client=$(command -v redis-cli || command -v valkey-cli)

# The client would print an error like a row, and exit with code 0.
answer=$("$client" PING)
[ "$answer" = PONG ] || { echo "$answer; the dump takes a password from REDIS_PASSWORD"; exit 1; }

"$client" --raw EVAL '
local function pattern_of(key)
  local pattern = key:gsub("%x+%-%x+%-%x+%-%x+%-%x+", "*"):gsub("%w+", function(word)
    if word:find("%d") or #word > 24 then return "*" end
  end)
  return (pattern:gsub("[%c ]", "?"))
end

-- For each type: the number of values that make one element, and the command that reads them.
local readers = {
  string = { 1, "MGET" },
  list = { 1, "LRANGE", 0, -1 },
  set = { 1, "SMEMBERS" },
  hash = { 2, "HGETALL" },
  zset = { 2, "ZRANGE", 0, -1, "WITHSCORES" },
  stream = { 1, "XRANGE", "-", "+" },
}

local lines = {}
for database in redis.call("INFO", "keyspace"):gmatch("db(%d+):") do
  redis.call("SELECT", database)
  for _, key in ipairs(redis.call("KEYS", "*")) do
    if redis.call("PTTL", key) == -1 then
      local reader = readers[redis.call("TYPE", key).ok] or readers.string
      local values = redis.call(reader[2], key, unpack(reader, 3))
      for index = 1, #values, reader[1] do
        local element = cjson.encode({ database, key, unpack(values, index, index + reader[1] - 1) })
        lines[#lines + 1] = pattern_of(key) .. "\t" .. redis.sha1hex(element)
      end
    end
  end
end
return lines
' 0
