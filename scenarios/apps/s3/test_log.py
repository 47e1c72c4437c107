"""The test suite of writer.py, in which a POST appends to a log, and a GET returns its entries."""

import uuid
from urllib.request import urlopen


def test_entries_keep_their_order():
    log = f"http://writer/{uuid.uuid4()}"
    for text in [b"first", b"second"]:
        urlopen(log, data=text, timeout=60)
    assert urlopen(log, timeout=60).read() == b"first,second"
