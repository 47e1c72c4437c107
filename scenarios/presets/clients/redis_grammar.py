"""A grammar of the commands that change the data of Redis or Valkey.

The variable `TYPES` lists the kinds of key to use. `ELEMENTS` and `BYTES` limit the sizes of collections and values.
Each run draws these three after the setup. If `HASHES_EXPIRE` is false, the times to live of hashes and their fields
outlast the run. If `BITFIELDS_FAIL` is false, no overflow is refused.
"""

import os
import re
import time

# The syntax of the commands for each kind of key, one per line:
#
#   (A|B)   a choice                 <A>     A, up to `ELEMENTS` times
#   [A|B]   an optional choice       word    a word in lower case is drawn by `draw_word`
#
# For example, `(LPOP|RPOP) key [count]` may become `RPOP list0 2`. An alternative that is listed several times is that
# much more likely. `{NAME}` inserts one of the fragments below.
#
# A command is used only if the server's `COMMAND DOCS` lists all its words in upper case. Keywords that the server does
# not list, such as `nosort`, are therefore written in lower case.
EXPIRY = "EX seconds|PX millis|EXAT at-seconds|PXAT at-millis"
CONDITION = "[NX|XX|GT|LT]"
FIELDS = "FIELDS (1 field|2 field field|3 field field field)"
KEYS = "(1 key|2 key key)"
SIDE = "(LEFT|RIGHT)"
BITS = "(SET|INCRBY) (u1|u4|i8|u63|i64) (count|offset|#1) integer"
OVERFLOWS = "WRAP|SAT" if os.environ.get("BITFIELDS_FAIL") == "false" else "WRAP|SAT|FAIL"
LIMIT = "[LIMIT count index]"
AGGREGATE = "[AGGREGATE (SUM|MIN|MAX|COUNT)]"
AREA = "(FROMMEMBER value|FROMLONLAT degrees degrees) (BYRADIUS distance|BYBOX distance distance) KM"
REFERENCES = "[KEEPREF|DELREF|ACKED]"
TRIM = "(MAXLEN [=] count|(MAXLEN ~ count|MINID ~ id) [LIMIT count])"
IDS = "IDS (1 id|2 id id)"
POSITION = "(0|$|id)"

COMMANDS = {
    "string": f"""
        SET key value [NX|XX|IFEQ value|IFNE value] [GET] [{EXPIRY}|KEEPTTL]
        (SETNX key|GETSET key|APPEND key|SETEX key seconds|PSETEX key millis) value
        ((MSET|MSETNX) key value key value|MSETEX (1|2 key value) key value [NX|XX] [{EXPIRY}|KEEPTTL])
        ((GET|GETDEL) key|DELIFEQ key value|DELEX key [(IFEQ|IFNE) value])
        GETEX key [{EXPIRY}|PERSIST]
        ((INCR|DECR) key|(INCRBY|DECRBY) key integer|INCRBYFLOAT key float)
        INCREX key [BYINT integer|BYFLOAT float] [SATURATE] [LBOUND -2] [UBOUND count] [({EXPIRY}) [ENX]|PERSIST]
        (SETRANGE key (count|offset) value|SETBIT key (count|offset) (0|1)|BITFIELD key [OVERFLOW SAT] {BITS})
        BITOP (not|(and|or|xor|DIFF|DIFF1|ANDOR|ONE) key [key]) key key""",
    "bitfield": f"""
        BITFIELD key [OVERFLOW ({OVERFLOWS})] {BITS} [GET u4 offset] [{BITS}]""",
    "hyperloglog": """
        PFADD key [value] [<name>]
        (PFMERGE key [key] [key]|PFCOUNT key [key])""",
    "list": f"""
        (LPUSH|RPUSH) key value [value value] [<name>]
        (LPUSHX key|RPUSHX key|LINSERT key (BEFORE|AFTER) value|LSET key index|LREM key index) value
        ((LPOP|RPOP) key [count]|(BLPOP|BRPOP) key key 0.01|(LMPOP|BLMPOP 0.01) {KEYS} {SIDE} [COUNT positive])
        (LMOVE key key {SIDE} {SIDE}|BLMOVE key key {SIDE} {SIDE} 0.01|RPOPLPUSH key key|BRPOPLPUSH key key 0.01)
        (LTRIM key index index|SORT (key|key|set0|zset0) [BY nosort] {LIMIT} [GET #] [DESC] (ALPHA|) STORE key)""",
    "set": """
        SADD key (value [value value]|integer integer|<name>|<number>)
        (SREM key value [<name>|<number>]|SPOP key [count|number]|SMOVE key key value)
        (SUNIONSTORE|SINTERSTORE|SDIFFSTORE) key key [key] [key]""",
    "zset": f"""
        ZADD key [NX|XX [GT|LT]|GT|LT] [CH] (INCR score value|score value [score value]|<float name>)
        (ZINCRBY key score value|ZREM key value [<name>])
        ((ZPOPMIN|ZPOPMAX) key [count]|(BZPOPMIN|BZPOPMAX) key key 0.01)
        (ZMPOP|BZMPOP 0.01) {KEYS} (MIN|MAX) [COUNT positive]
        (ZREMRANGEBYRANK key index index|ZREMRANGEBYSCORE key bound bound)
        ZRANGESTORE key key (index index [REV]|bound bound BYSCORE [REV] {LIMIT})
        ((ZUNIONSTORE|ZINTERSTORE) key 2 key (key|set0) [WEIGHTS float float] {AGGREGATE}|ZDIFFSTORE key {KEYS})""",
    # Ranges of members are defined only if all scores are equal.
    "lexicon": f"""
        ZADD key 0 value [<0 name>]
        (ZREMRANGEBYLEX key term term|ZRANGESTORE key key term term BYLEX [REV] {LIMIT})""",
    "geo": f"""
        GEOADD key [NX|XX] [CH] degrees degrees value [<degrees degrees name>]
        GEOSEARCHSTORE key key {AREA} [ASC|DESC] [COUNT positive [ANY]]""",
    "hash": f"""
        HSET key field value [field value field value] [<name number>]
        (HSETNX key field value|HINCRBY key field integer|HINCRBYFLOAT key field float)
        (HDEL key field [field] [<name>]|HGET key field|(HPERSIST|HGETDEL) key {FIELDS})
        (HEXPIRE key seconds|HPEXPIRE key millis|HEXPIREAT key at-seconds|HPEXPIREAT key at-millis) {CONDITION} {FIELDS}
        HGETEX key [{EXPIRY}|PERSIST] {FIELDS}
        HSETEX key [NX|XX] [FNX|FXX] [{EXPIRY}|KEEPTTL] FIELDS (1|2 field value) field value""",
    "array": """
        (ARSET key (count|offset) value [<name>]|ARMSET key count value [<offset name>])
        ((ARINSERT key|ARRING key positive) value [value]|ARSEEK key count)
        (ARDEL key count [<number>]|ARDELRANGE key count (count|offset))""",
    "stream": f"""
        XADD key 0-* field value [field value] [<name number>]
        XADD key [NOMKSTREAM] [{TRIM}] (0-*|0-*|0-*|id|*) field value
        (XTRIM key {TRIM}|XDEL key id [id]|XDELEX key {REFERENCES} {IDS}|XSETID key id)
        XGROUP CREATE key group (0 MKSTREAM [ENTRIESREAD 0]|{POSITION} MKSTREAM)
        XGROUP (SETID key group {POSITION}|DESTROY key group|(CREATECONSUMER|DELCONSUMER) key group consumer)
        XREADGROUP GROUP group consumer [COUNT count] [BLOCK 10] [CLAIM 0] [NOACK] STREAMS (key next|key key next next)
        (XACK key group id [id]|XACKDEL key group {REFERENCES} {IDS}|XNACK key group (SILENT|FAIL|FATAL) {IDS})
        XCLAIM key group consumer count id [id] [IDLE millis] [RETRYCOUNT count] [FORCE] [JUSTID] [LASTID id]
        XAUTOCLAIM key group consumer count (0|id) [COUNT positive] [JUSTID]""",
}

COMMANDS_FOR_ANY_KEY = f"""
    ((DEL|UNLINK|TOUCH) key [key]|PERSIST key)
    (EXPIRE key (seconds|-1)|PEXPIRE key (millis|0)|EXPIREAT key at-seconds|PEXPIREAT key at-millis) {CONDITION}
    (RENAME key key|RENAMENX key key|COPY key key [DB 2] [REPLACE]|MOVE key 2)
    EVAL restore 2 key key (0|millis|at-millis absttl) [idletime count]
    (SWAPDB 1 2|FLUSHDB [ASYNC|SYNC]|BGREWRITEAOF|FUNCTION (LOAD [REPLACE] library|DELETE lib)|FCALL touch 1 key)"""

# The values that the words in lower case stand for.
POOLS = {
    # Some texts only resemble the integers that the compact encodings store as such.
    "value": [0, 1, 1, 7, -1, 2**63 - 1, "007", "1.5", "x", "x", "y", "", "\0\r\n\xff"],
    "field": ["f", "f", "g", "g", "h", 1, ""],
    "group": ["g"] * 7 + ["h"],
    "consumer": ["c", "d"],
    "id": ["0-1", "0-1", "0-2", "0-3", "0-5", "0-9"],
    "next": [">", ">", ">", 0],
    "count": [0, 1, 2, 5],
    "positive": [1, 2, 5, 200],
    "index": [-200, -2, -1, -1, 0, 0, 1, 3, 200],
    "integer": [-2, -1, 0, 1, 3, 200, 2**15, -(2**31), 2**63 - 1],
    "float": [-1.5, 0, 0.1, 2, 1e-9, 1e17],
    "score": [-1.5, 0, 0.1, 2, 2, 2**53 + 2, "-inf", "+inf"],
    "bound": ["-inf", 0, "(0", 2, "(2", "+inf"],
    "term": ["-", "[1", "(n5", "[x", "+"],
    "degrees": [-85, -0.001, 0, 1, 85],
    "distance": [1, 200, 10_000],
    # Each time to live is far below or far above `redis_dump.SOON_MS`. The last two of each pool outlast any run.
    "seconds": [0, 1, 1, 3600, 7200, 86_400],
    "millis": [0, 1, 2, 5, 20, 200, 3_600_000, 7_200_000],
    # A script that copies a key through its serialized form.
    "restore": [
        "local payload = redis.call('DUMP', KEYS[1])\n"
        "return payload and redis.call('RESTORE', KEYS[2], ARGV[1], payload, 'REPLACE', unpack(ARGV, 2))"
    ],
    "library": ["#!lua name=lib\nredis.register_function('touch', function(k) return redis.call('PERSIST', k[1]) end)"],
}

# A group in parentheses or brackets that contains no other such group.
INNERMOST_CHOICE = re.compile(r"[(\[][^()\[\]]*[)\]]")
REPETITION = re.compile("<(.*?)>")

HASHES_EXPIRE = os.environ.get("HASHES_EXPIRE") != "false"


def most_elements():
    return int(os.environ.get("ELEMENTS", 10))


def most_bytes():
    return int(os.environ.get("BYTES", 300))


def draw_command(random, is_supported):
    """Draws the words of a command. `is_supported(name, options)` tells whether the release has it."""
    kinds = os.environ.get("TYPES", " ".join(COMMANDS)).split()
    while True:
        kind = random.choice(kinds)
        rules = COMMANDS[kind] if random.random() < 0.85 else COMMANDS_FOR_ANY_KEY
        rule = random.choice(rules.strip().splitlines())
        name, *words = expand(random, rule)
        options = {word for word in words if word.isupper()}
        if is_supported(name, options):
            return [name, *(str(draw_word(random, word, kind)) for word in words)]


def expand(random, syntax):
    """Makes the choices of a rule, from the innermost to the outermost, and returns its words."""
    # Some commands have hardly any option, and others nearly all.
    option_chance = random.choice([0.2, 0.4, 0.8])

    def choose(match):
        group = match.group()
        is_optional = group.startswith("[")
        if is_optional and random.random() > option_chance:
            return ""
        alternatives = group[1:-1].split("|")
        return random.choice(alternatives)

    def repeat(match):
        return f"{match.group(1)} " * random.randint(1, most_elements())

    while INNERMOST_CHOICE.search(syntax):
        syntax = INNERMOST_CHOICE.sub(choose, syntax)
    return REPETITION.sub(repeat, syntax).split()


def draw_word(random, word, kind):
    """Draws what a word of the syntax stands for. Any word that is not known here stands for itself."""
    match word:
        case "key":
            return f"{kind}{random.choice([0, 0, 0, 1, 1, 2])}"
        case "number":
            return random.randrange(2 * most_elements())
        case "name":
            return f"n{random.randrange(2 * most_elements())}"
        case "offset":
            return random.randrange(most_bytes())
        case "value" if random.random() < 0.15:
            return draw_long_value(random)
        case "seconds" | "millis" if kind == "hash" and not HASHES_EXPIRE:
            return random.choice(POOLS[word][-2:])  # Only the times that outlast the run.
        case "at-seconds":
            return int(time.time()) + draw_word(random, "seconds", kind)
        case "at-millis":
            return int(time.time() * 1000) + draw_word(random, "millis", kind)
    return random.choice(POOLS.get(word, [word]))


def draw_long_value(random):
    """Draws a text that may or may not be compressible. The encodings change near powers of two."""
    power_of_two = 2 ** random.randrange(5, most_bytes().bit_length())
    length = random.choice([most_bytes(), power_of_two + random.randint(-1, 1)])

    return "z" * length if random.random() < 0.5 else random.randbytes(length).decode("latin-1")
