# Prints each element of each key of the local Redis or Valkey, as a pattern of its key, a tab and a JSON object. In the
# pattern, `*` replaces what looks like an identifier, so that `cart:17` and `cart:18` are one table. A `~` precedes the
# pattern of a key that expires.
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

local function row_of_value(value) return { value = value } end
local function row_of_field(name, value) return { [name] = value } end
local function row_of_member(value, score) return { value = value, score = score } end
local function row_of_entry(entry)
  local row = { id = entry[1] }
  for index = 1, #entry[2], 2 do row[entry[2][index]] = entry[2][index + 1] end
  return row
end

-- For each type: the number of values that make one element, its columns, and the command that reads the values.
local readers = {
  string = { 1, row_of_value, "MGET" },
  list = { 1, row_of_value, "LRANGE", 0, -1 },
  set = { 1, row_of_value, "SMEMBERS" },
  hash = { 2, row_of_field, "HGETALL" },
  zset = { 2, row_of_member, "ZRANGE", 0, -1, "WITHSCORES" },
  stream = { 1, row_of_entry, "XRANGE", "-", "+" },
}

local lines = {}
for database in redis.call("INFO", "keyspace"):gmatch("db(%d+):") do
  redis.call("SELECT", database)
  for _, key in ipairs(redis.call("KEYS", "*")) do
    local name = (redis.call("PTTL", key) == -1 and "" or "~") .. pattern_of(key)
    local reader = readers[redis.call("TYPE", key).ok] or readers.string
    local values = redis.call(reader[3], key, unpack(reader, 4))
    for index = 1, #values, reader[1] do
      local row = reader[2](values[index], values[index + 1])
      row._key = database == "0" and key or database .. "/" .. key
      lines[#lines + 1] = name .. "\t" .. cjson.encode(row)
    end
  end
end
return lines
' 0
