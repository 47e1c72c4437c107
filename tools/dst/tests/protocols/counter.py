"""Two gRPC services and their test. The API passes each call on to the store, which counts the calls of `Add`.

The environment variable CASE says what happens if a call to the store fails:

    retry          the API repeats it, so the store may count it twice
    deduplicate    the API repeats it, and the store ignores the duplicate
    give-up        the API returns an error
"""

import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import grpc

added = []


def encode(text):
    """A protobuf message with a short string in field 1."""
    return bytes([0x0A, len(text)]) + text.encode()


def connect(host):
    return grpc.insecure_channel(f"{host}:50051")


def call(channel, method, request):
    return channel.unary_unary(f"/shop.v1.Counter/{method}")(request, timeout=20, wait_for_ready=True)


def store(method, request):
    is_duplicate = os.environ["CASE"] == "deduplicate" and request in added
    if method == "Add" and not is_duplicate:
        added.append(request)
    return encode(f"count {added.count(request)}")


def api(channel, method, request):
    try:
        return call(channel, method, request)
    except grpc.RpcError:
        if os.environ["CASE"] == "give-up":
            raise
        return call(channel, method, request)


def serve(handle):
    def handler(method):
        return grpc.unary_unary_rpc_method_handler(lambda request, _: handle(method, request))

    service = grpc.method_handlers_generic_handler("shop.v1.Counter", {name: handler(name) for name in ["Add", "Get"]})
    server = grpc.server(ThreadPoolExecutor(2), [service])
    server.add_insecure_port("0.0.0.0:50051")
    server.start()
    time.sleep(1e6)


def test():
    channel = connect("api")
    order = encode(f"order-{time.time_ns()}")
    try:
        call(channel, "Add", order)
        assert call(channel, "Get", order) == encode("count 1")
        result = ""
    except (AssertionError, grpc.RpcError):
        result = '<failure message="wrong count"/>'
    Path("/report").write_text(f'<testsuite><testcase name="add">{result}</testcase></testsuite>')


if sys.argv[1] == "store":
    serve(store)
elif sys.argv[1] == "api":
    to_store = connect("store")
    serve(lambda method, request: api(to_store, method, request))
else:
    test()
