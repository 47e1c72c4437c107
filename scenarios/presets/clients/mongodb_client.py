"""A client of a MongoDB replica set on pymongo 3.11 or later, for the promises that the preset lists.

Seedbed checks the operations of the model. The `Guarantee` objects are the further promises, which this client checks.
The arguments are the names of the members, and the election timeout in milliseconds. The environment may have a login
in `DB_USER` and `DB_PASSWORD`, and a `WRITE_CONCERN`.
"""

import contextlib
import functools
import os
import sys

import seedbed
from seedbed import Fail, Guarantee, Unknown

pymongo = seedbed.driver("pymongo", pypi="pymongo", debian="python3-pymongo")
OperationFailure, ReadConcern = pymongo.errors.OperationFailure, pymongo.read_concern.ReadConcern

CAUSAL = Guarantee("a causal session reads its writes, and never an older state", needs=["causal"])
ONCE = Guarantee("a write that the driver retries takes effect once", needs=["causal"])
INDEXES = Guarantee("an index finds the same documents as a scan", needs=["lookup"])
UNIQUE = Guarantee("a unique index has no value twice", needs=["lookup"])
CHANGES = Guarantee("a change stream delivers each change once, and in order", needs=["changes"])

SERVERS, ELECTION = sys.argv[1].split(","), int(sys.argv[2])
TIMING = {"electionTimeoutMillis": ELECTION, "heartbeatIntervalMillis": 200}
PASSWORD = os.environ.get("DB_PASSWORD")
LOGIN = {"username": os.environ["DB_USER"], "password": PASSWORD} if PASSWORD else {}
WRITE_CONCERN = os.environ.get("WRITE_CONCERN", "majority")

SECONDARY = pymongo.ReadPreference.SECONDARY_PREFERRED
ALREADY_INITIALIZED = 23
PORT = 27017


def members(names):
    return [{"_id": index, "host": f"{name}:{PORT}"} for index, name in enumerate(names)]


@functools.cache
def shared_client(host=None):
    """The client of the replica set, or of one member. As in an application, all sessions share its connections.

    The driver cannot interrupt one request, so these timeouts end those that Seedbed has given up.
    """
    topology = {"host": host, "directConnection": True} if host else {"host": SERVERS, "replicaSet": "test"}
    timeouts = {"serverSelectionTimeoutMS": 2000, "connectTimeoutMS": 2000, "socketTimeoutMS": 4000}
    concern = int(WRITE_CONCERN) if WRITE_CONCERN.isdigit() else WRITE_CONCERN
    return pymongo.MongoClient(**topology, **timeouts, **LOGIN, w=concern, readConcernLevel="majority")


class MongoDB(seedbed.Client):
    errors = (pymongo.errors.PyMongoError,)

    def connect(self):
        self.is_closed = False
        self.cluster, self.member = shared_client(), shared_client(self.host)
        # The driver soon abandons a deposed primary, so some sessions stay with theirs.
        is_direct = not self.is_final and self.random.random() < 0.4 and self.member.is_primary
        self.client = self.member if is_direct else self.cluster
        self.db = self.client.test

    def close(self):
        self.is_closed = True

    def configure(self, *command, **options):
        """A connection that precedes the replica set never supports sessions, so this does not use a shared one."""
        with pymongo.MongoClient(self.host, directConnection=True, **LOGIN) as client:
            client.admin.command(*command, **options)

    def initiate(self):
        if LOGIN:
            # setup/mongodb_login.py has founded the set, with a provisional configuration.
            self.reconfigure(SERVERS)
            return
        try:
            self.configure("replSetInitiate", {"_id": "test", "members": members(SERVERS), "settings": TIMING})
        except OperationFailure as error:
            if error.code != ALREADY_INITIALIZED:
                raise

    def create(self):
        """Before release 4.4, a transaction cannot create a collection."""
        for name in ("registers", "lists", "counters", "events"):
            with contextlib.suppress(pymongo.errors.CollectionInvalid):
                self.db.create_collection(name)
        self.db.items.create_indexes([pymongo.IndexModel("tags"), pymongo.IndexModel("rank", unique=True)])

    def shorten_shutdown(self):
        """Recent releases would wait for 15 seconds after SIGTERM. The others refuse the parameter."""
        with contextlib.suppress(OperationFailure):
            self.configure("setParameter", shutdownTimeoutMillisForSignaledShutdown=500)

    # The model `register`. A write that changes nothing is not replicated, so a deposed primary can acknowledge it.

    def read(self, key):
        registers = self.db.get_collection("registers", read_concern=ReadConcern("linearizable"))
        return (registers.find_one({"_id": key}) or {}).get("value")

    def write(self, key, value):
        self.db.registers.update_one({"_id": key}, {"$set": {"value": value}}, upsert=True)

    def cas(self, key, old, value):
        if self.db.registers.find_one_and_update({"_id": key, "value": old}, {"$set": {"value": value}}):
            return True
        if self.read(key) == old:
            raise Unknown("the member was out of date")
        return False

    def delete(self, key):
        """First creates a missing document, without a value, so that there is something to delete."""
        self.db.registers.update_one({"_id": key}, {"$inc": {"deletions": 1}}, upsert=True)
        if not self.db.registers.delete_one({"_id": key}).deleted_count:
            raise Unknown("another session has deleted the document")

    # The model `list-append`.

    def transaction(self, body):
        """Lets the driver run and repeat a function of a session. It repeats only what has not been committed."""
        attempts, may_be_committed = 0, False

        def attempt(session):
            nonlocal attempts, may_be_committed
            attempts, may_be_committed = attempts + 1, False
            if self.is_closed or attempts > 3:
                raise Fail("the transaction was aborted")
            result = body(session)
            may_be_committed = True
            return result

        try:
            with self.client.start_session(causal_consistency=self.random.random() < 0.5) as session:
                return session.with_transaction(attempt, ReadConcern("snapshot"), self.client.write_concern)
        except self.errors as error:
            raise (Unknown if may_be_committed else Fail)(error) from error

    def txn(self, steps):
        def perform(session, function, key, value):
            if function == "append":
                self.db.lists.update_one({"_id": key}, {"$push": {"values": value}}, upsert=True, session=session)
                return value
            return (self.db.lists.find_one({"_id": key}, session=session) or {}).get("values", [])

        return self.transaction(lambda session: [[*step[:2], perform(session, *step)] for step in steps])

    # The custom operations.

    def causal(self):
        """Appends to a document, and reads it from a secondary, and then from this member, which may lag further."""
        where, token = {"_id": self.random.randrange(2)}, self.random.getrandbits(48)
        change = {"$inc": {"count": 1}, "$push": {"tokens": {"$each": [token], "$slice": -20}}}
        counters = self.db.get_collection("counters", read_preference=SECONDARY)
        with self.client.start_session() as session, self.member.start_session() as follower:
            written = counters.find_one_and_update(where, change, upsert=True, return_document=True, session=session)
            first = counters.find_one(where, session=session)
            follower.advance_cluster_time(session.cluster_time)
            follower.advance_operation_time(session.operation_time)
            second = self.member.test.counters.find_one(where, session=follower)
        counts = [document["count"] if document else 0 for document in (written, first, second)]
        CAUSAL.check(counts == sorted(counts), counts=counts)
        for document in filter(None, (first, second)):
            tokens, later = document["tokens"], document["count"] - written["count"]
            CAUSAL.check(not 0 <= later < 20 or tokens[-1 - later] == token, written=written, found=document)
            ONCE.check(len(set(tokens)) == len(tokens), found=document)
        return counts

    def lookup(self):
        """Changes indexed fields, and reads one snapshot through an index and with a scan."""
        number = functools.partial(self.random.randrange, 8)
        where, tags = {"_id": number()}, self.random.choice([number(), [number(), number()], []])
        with contextlib.suppress(pymongo.errors.DuplicateKeyError):
            if self.random.random() < 0.2:
                self.db.items.delete_many({"tags": number()})
            else:
                self.db.items.update_one(where, {"$set": {"tags": tags, "rank": number()}}, upsert=True)

        field = self.random.choice(["tags", "rank"])
        query = {field: self.random.choice([number(), {"$gte": number()}, {"$in": [number(), number()]}])}

        def find(session):
            cursors = (self.db.items.find(query, session=session).hint([(way, 1)]) for way in (field, "$natural"))
            return [sorted(cursor, key=lambda item: item["_id"]) for cursor in cursors]

        indexed, scanned = self.transaction(find)
        INDEXES.check(indexed == scanned, query=query, indexed=indexed, scanned=scanned)
        UNIQUE.check(len({item["rank"] for item in scanned}) == len(scanned), scanned=scanned)
        return len(scanned)

    def changes(self):
        """Inserts documents, and follows a change stream that begins before them. The driver resumes it."""
        token, found = self.random.getrandbits(48), []
        events = self.db.get_collection("events", read_preference=self.random.choice([None, SECONDARY]))
        with self.client.start_session() as session:
            events.insert_one({}, session=session)
            start = session.operation_time
        events.insert_many([{"token": token, "number": number} for number in range(2)])
        with events.watch([{"$match": {"fullDocument.token": token}}], start_at_operation_time=start) as stream:
            events.insert_one({"token": token, "number": 2})
            while 2 not in found:
                if self.is_closed or not stream.alive:
                    raise Unknown("the stream has ended")
                if change := stream.try_next():
                    found.append(change["fullDocument"]["number"])
        CHANGES.check(found == [0, 1, 2], found=found)

    def command(self):
        """Sends any request that changes the state. It needs no model, and an error is an acceptable reply."""
        choose, number = self.random.choice, functools.partial(self.random.randrange, 5)
        (name, other), field = self.random.sample(["a", "b"], 2), choose("xy")
        collection, value = self.db[name], choose([number(), [number(), number()], {"x": number()}, "text", None])
        operator = choose(["$set", "$unset", "$inc", "$mul", "$min", "$push", "$addToSet", "$pull"])
        change = choose([{operator: {field: value}}, {"$currentDate": {field: True}}, {"$rename": {"x": "y"}}])
        where = choose([{"_id": number()}, {field: {"$gte": number()}}, {}])
        index = choose([{}, {"unique": True}, {"sparse": True}, {"partialFilterExpression": {field: {"$gt": 1}}}])
        method, arguments, options = choose(
            [
                *[(collection.insert_many, [[{"_id": number(), field: value} for _ in "12"]], {"ordered": False})] * 3,
                *[(collection.update_many, [where, change], {"upsert": True})] * 3,
                (collection.update_one, [where, [{"$set": {field: {"$ifNull": ["$y", "$$NOW"]}}}]], {}),
                (collection.replace_one, [where, {field: value}], {}),
                (collection.delete_many, [where], {}),
                (collection.create_index, [field], index),
                (collection.drop_index, [f"{field}_1"], {}),
                (collection.rename, [other], {"dropTarget": True}),
                (collection.aggregate, [[{"$match": where}, {choose(["$out", "$merge"]): other}]], {}),
                (collection.drop, [], {}),
            ]
        )
        try:
            reply = method(*arguments, **options)
        except pymongo.errors.WriteConcernError:
            raise
        except OperationFailure as error:
            reply = error
        return f"{name}.{method.__name__} {arguments} {options}: {type(reply).__name__}"

    # The dump and the actions.

    def dump(self):
        """A hash of each collection of this member, and the number of documents that each of its indexes finds."""
        db = self.member.get_database("test", read_preference=SECONDARY, read_concern=ReadConcern("local"))
        state = db.command("dbHash", read_preference=SECONDARY)["collections"]
        for name in {"items", "a", "b"} & set(state):
            for index in db[name].list_indexes():
                state[f"{name}, index {index['name']}"] = db[name].count_documents({}, hint=index["name"])
        return state

    def step_down(self):
        self.cluster.admin.command("replSetStepDown", 2, secondaryCatchUpPeriodSecs=1)

    def compact(self):
        self.member.test.command("compact", self.random.choice(["registers", "lists", "items"]), force=True)

    def fsync(self):
        self.member.admin.command("fsync")

    def index(self):
        self.cluster.test.items.create_index([("rank", -1), ("tags", 1)], name="both")
        self.cluster.test.items.drop_index("both")

    def leave(self):
        """Removes the last member. A primary cannot remove itself, so it steps down first."""
        if self.cluster.primary == (SERVERS[-1], PORT):
            self.step_down()
        self.reconfigure(SERVERS[:-1])

    def join(self):
        self.reconfigure(SERVERS)

    def reconfigure(self, names):
        """Always writes a new version, so that a delayed request of an earlier attempt is refused."""
        config = self.cluster.admin.command("replSetGetConfig")["config"]
        if self.is_closed:
            raise Fail("the attempt has been given up")
        config.pop("term", None)
        config["settings"].update(TIMING)
        config.update(members=members(names), version=config["version"] + 1)
        self.cluster.admin.command("replSetReconfig", config)


seedbed.serve(MongoDB)
