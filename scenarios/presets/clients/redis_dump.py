"""Reads the data of a server of Redis or Valkey, except for what a restart may change.

The result is a dictionary of *facts*, such as the value of a string or one field of a hash. The name of a fact begins
with the database and the key, as in `db1 hash0 field 'f'`, so that a difference between two dumps is easy to locate.
"""

import time
import zlib

# A dump leaves out the keys and fields that expire within this time, since they may vanish between two dumps.
SOON_MS = 600_000

# It also leaves out the encoding, the memory and the idle time of a key, and these fields of `XINFO STREAM`.
MAY_CHANGE = {
    # The layout in memory.
    "radix-tree-keys",
    "radix-tree-nodes",
    # When a consumer was last heard of.
    "seen-time",
    "active-time",
}

NO_EXPIRY = -1


def dump(session):
    """Returns the facts by their names. `session` is a `redis_session.Session`."""
    state = {}
    for number in session.used_databases():
        for key in session.ask(number, "KEYS", "*"):
            for name, fact in Key(session, number, key).facts().items():
                state[f"db{number} {key} {name}"] = brief(fact)
    if session.is_supported("FUNCTION"):
        for library in session.ask(0, "FUNCTION", "LIST", "WITHCODE"):
            state[f"library {mapping(library)['library_name']}"] = brief(library)
    return state


def brief(value, limit=100):
    """Shows a value, or if that is long, its beginning and a checksum."""
    text = ascii(value)
    return text if len(text) <= limit else f"{text[:limit]}...#{zlib.crc32(text.encode()):08x}"


def mapping(reply):
    """Converts a reply that alternates between names and values."""
    return reply if isinstance(reply, dict) else dict(zip(reply[::2], reply[1::2], strict=True))


def lasts(expiry):
    """Whether an expiry time, in milliseconds since the epoch, is late enough for a dump to include its field."""
    return expiry == NO_EXPIRY or expiry > time.time() * 1000 + SOON_MS


class Key:
    """Reads one key."""

    def __init__(self, session, database, name):
        self.session = session
        self.database = database
        self.name = name

    def ask(self, command, *arguments):
        return self.session.ask(self.database, *command.split(), self.name, *arguments)

    def facts(self):
        """The facts about the key by their names. There are none if it expires soon."""
        ttl_ms = self.ask("PTTL")
        if ttl_ms != NO_EXPIRY and ttl_ms < SOON_MS:
            return {}
        facts = dict(self.contents())
        # A hash whose fields all expire soon is left out entirely.
        if facts and ttl_ms != NO_EXPIRY:
            facts["expiry"] = self.ask("PEXPIRETIME") if self.session.is_supported("PEXPIRETIME") else "later"
        return facts

    def contents(self):
        """Yields the name and the value of each fact about the key's contents."""
        match self.ask("TYPE"):
            case "string":
                # A known bug changes only the number of zeros at the end.
                value = self.ask("GET")
                yield "value", value and value.rstrip("\0")
                yield "length", value and len(value)
            case "list":
                yield "elements", self.ask("LRANGE", 0, -1)
            case "set":
                yield "members", sorted(self.ask("SMEMBERS"))
            case "zset":
                yield "scores", self.ask("ZRANGE", 0, -1, "WITHSCORES")
            case "array":
                yield "cells", self.ask("ARSCAN", 0, self.ask("ARLEN"))
                yield "next index", self.ask("ARNEXT")
            case "hash":
                yield from self.fields()
            case "stream":
                report = self.ask("XINFO STREAM", "FULL", "COUNT", 0)
                yield from stream_facts(report, {entry_id for entry_id, _ in mapping(report)["entries"]})
            case other:
                yield "type", other

    def fields(self):
        """Yields the facts about a hash, whose fields can expire individually in recent releases."""
        values = mapping(self.ask("HGETALL"))
        expiries = [NO_EXPIRY] * len(values)
        if values and self.session.is_supported("HPEXPIRETIME"):
            expiries = self.ask("HPEXPIRETIME", "FIELDS", len(values), *values)
        for field, expiry in zip(values, expiries, strict=False):
            if lasts(expiry):
                yield f"field {field!r}", values[field]
                if expiry != NO_EXPIRY:
                    yield f"field {field!r} expiry", expiry


def stream_facts(report, entry_ids, prefix=""):
    """Yields the facts in the report about a stream with these entries, or about one of its groups or consumers."""
    for name, value in mapping(report).items():
        if name in ("groups", "consumers"):
            for member in map(mapping, value):
                yield from stream_facts(member, entry_ids, f"{prefix}{name.removesuffix('s')} {member['name']} ")
        elif name == "entries":
            for entry_id, fields in value:
                yield f"entry {entry_id}", fields
        elif name == "pending":
            # A group's list names the consumer that owns each entry. A consumer's own list omits that field.
            for entry_id, *owner, delivered_at, deliveries in value:
                entry = entry_id if entry_id in entry_ids else f"removed {entry_id}"
                yield f"{prefix}pending {entry}", owner
                yield f"{prefix}pending {entry} delivery", {"at": delivered_at, "count": deliveries}
        elif name not in MAY_CHANGE:
            yield f"{prefix}{name}", value
