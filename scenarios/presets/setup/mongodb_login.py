"""Initiates the replica set and creates the user `DB_USER`, unless `DB_PASSWORD` is empty.

This runs on the first member, since a server that requires a login and has no user yet obeys only its own host. The
argument has the names of the members. Only the first can be elected, until the client changes the configuration.
"""

import os
import sys
import time


def main():
    # The import is here so that runs without a password do not spend time on it.
    import pymongo

    names = sys.argv[1].split(",")
    members = [{"_id": index, "host": f"{name}:27017", "priority": int(index == 0)} for index, name in enumerate(names)]
    settings = {"electionTimeoutMillis": 1000, "heartbeatIntervalMillis": 200}
    with pymongo.MongoClient("127.0.0.1", directConnection=True) as client:
        client.admin.command("replSetInitiate", {"_id": "test", "members": members, "settings": settings})
        while not client.admin.command("isMaster")["ismaster"]:
            time.sleep(0.1)
        client.admin.command("createUser", os.environ["DB_USER"], pwd=os.environ["DB_PASSWORD"], roles=["root"])


if os.environ["DB_PASSWORD"]:
    main()
