"""Checks the events that etcd delivers to the watches of one stream.

The first watch belongs to the model, so Seedbed reports its changes that are missing, repeated or out of order. The
further watches have random options, and this module compares their events with the acknowledged changes. A *change* is
a key with its new value, which is `None` for a deletion.

A *notification* is a response without events, which promises that all events up to its revision have been delivered.
etcd sends one in answer to a progress request, and periodically to a watch with the option `progress_notify`.
"""

from etcd_gateway import brief, covers, revision
from seedbed import Guarantee

EVENTS = Guarantee("an event continues the previous event of its key", needs=["watch"])
SELECTION = Guarantee("a watch delivers the changes that its options select", needs=[])
PROGRESS = Guarantee("a progress notification follows the events up to its revision", needs=[])
PERIODIC = Guarantee("a periodic notification follows the events up to its revision", needs=[])

# The ID of a watch is its index in the stream. The response to a progress request has the ID `ALL_WATCHES`.
MODEL_WATCH = 0
ALL_WATCHES = -1

# For each revision, the new values of its keys, with `None` for a deletion. All sessions share this, and add each write
# that etcd has acknowledged to them.
acknowledged: dict[int, dict] = {}


def new_value(event):
    return None if event.get("type") == "DELETE" else event["kv"].get("value", b"")


def describe(changes):
    return [f"delete {brief(key)}" if value is None else f"put {brief(key)} {brief(value)}" for key, value in changes]


class Watch:
    """Follows the responses to one watch."""

    def __init__(self, request):
        self.request = request
        #: The revision up to which all events have arrived, once the watch has been created.
        self.position = None
        #: The delivered changes of each revision that `check_selection` has not compared yet.
        self.unchecked = {}
        #: For each of the guarantees `PROGRESS` and `PERIODIC`, the revision of the last notification of that kind.
        self.announced = {}
        #: The pair of the last event of each key.
        self.latest = {}
        #: The events of a response whose last fragment is still to come.
        self.fragments = []

    def receive(self, response):
        if response.get("created"):
            start = self.request.get("start_revision")
            self.position = start - 1 if start else revision(response)
        elif "events" in response:
            self.fragments += response["events"]
            if not response.get("fragment"):
                self.receive_events(self.fragments)
                self.fragments = []
        elif not response.get("canceled"):
            self.announce(PERIODIC, response)

    def announce(self, guarantee, response):
        """Records a notification, against which later events are checked."""
        guarantee.expect()
        self.announced[guarantee] = revision(response)

    def receive_events(self, events):
        # Events at or before `position` are repetitions, which the checks below would misread.
        new_events = [event for event in events if event["kv"]["mod_revision"] > self.position]
        for event in new_events:
            pair = event["kv"]
            mod_revision = pair["mod_revision"]
            for guarantee, announced in self.announced.items():
                guarantee.check(mod_revision > announced, announced=announced, revision=mod_revision)

            # A filter hides events, so the previous event of the key is known only without one.
            if "filters" not in self.request and pair["key"] in self.latest:
                self.check_event(event, self.latest[pair["key"]])
            self.latest[pair["key"]] = pair

            # If the watch jumps from revision 5 to 8, it claims that 6 and 7 have no change for it. Empty lists let
            # `check_selection` verify that claim.
            for passed in range(self.position + 1, mod_revision + 1):
                self.unchecked[passed] = []
            self.unchecked.setdefault(mod_revision, []).append((pair["key"], new_value(event)))
            self.position = mod_revision

    def check_event(self, event, previous):
        """Checks an event against `previous`, which is the pair of the last event of the same key."""
        pair = event["kv"]
        key = brief(pair["key"])
        # A compaction removes the previous pair, so that may be missing.
        if "prev_kv" in event:
            EVENTS.check(event["prev_kv"] == previous, key=key, revision=pair["mod_revision"])
        # The pair of a deletion has no version, and the next put creates the key anew.
        if "version" in pair:
            found = pair["version"], pair["create_revision"]
            expected = previous.get("version", 0) + 1, previous.get("create_revision", pair["mod_revision"])
            EVENTS.check(found == expected, key=key, expected=expected, found=found)

    def selects(self, key, value):
        """Whether this watch should deliver a change."""
        is_filtered = ("NODELETE" if value is None else "NOPUT") in self.request.get("filters", [])
        return covers(self.request, key) and not is_filtered

    def check_selection(self):
        """Compares the delivered changes of each acknowledged revision with the changes that the options select.

        An event can precede the acknowledgement of its change, and is then compared in a later call.
        """
        SELECTION.expect()
        for mod_revision in list(self.unchecked):
            if mod_revision not in acknowledged:
                continue
            found = self.unchecked.pop(mod_revision)
            expected = [change for change in acknowledged[mod_revision].items() if self.selects(*change)]
            missing = describe(change for change in expected if change not in found)
            surplus = describe(change for change in found if found.count(change) > expected.count(change))
            details = {"missing": missing, "surplus": surplus, "revision": mod_revision, "watch": brief(self.request)}
            SELECTION.check(not missing and not surplus, **details)


def subscribe(gateway, requests, asks_for_progress):
    """Creates a watch for each request, and yields the responses of the first."""
    watches = [Watch(request) for request in requests]
    messages = [{"create_request": request | {"watch_id": index}} for index, request in enumerate(requests)]
    if asks_for_progress:
        messages.append({"progress_request": {}})

    for response in gateway.stream("watch", *messages):
        index = response.get("watch_id", 0)

        # etcd refuses a watch by reporting it as both created and canceled. The caller must learn of any refusal.
        is_refusal = response.get("created") and response.get("canceled")
        if index == MODEL_WATCH or is_refusal:
            yield response

        # Each watch checks its own events. Seedbed checks the selection of the first, and this module that of the
        # others.
        if index == ALL_WATCHES:
            for watch in watches:
                watch.announce(PROGRESS, response)
        else:
            watches[index].receive(response)
        if index > MODEL_WATCH:
            watches[index].check_selection()
