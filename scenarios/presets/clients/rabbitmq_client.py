"""A client of RabbitMQ's quorum queues, with publisher confirms and manual acknowledgements.

Usage: rabbitmq_client.py USER PASSWORD
"""

import socket
import sys

import seedbed

amqp = seedbed.driver("amqp", debian="python3-amqp", pypi="amqp")
# The driver reads and sets each of these options, and the simulator lacks some of the others.
amqp.transport.KNOWN_TCP_OPTS = {"TCP_NODELAY"}

USER, PASSWORD = sys.argv[1:]

QUEUES = ["k000", "k001"]
# By default, a queue drops a message that has been returned to it 20 times.
QUEUE_ARGUMENTS = {"x-queue-type": "quorum", "x-delivery-limit": 1_000_000}
PERSISTENT = 2  # The delivery mode of a message that is stored on disk.
# Without heartbeats, the server would never take back the messages of a client that has lost power.
HEARTBEAT_SECONDS = 20
# This many characters at the beginning of a value identify it.
NAME_LENGTH = 8

MARKED = seedbed.Guarantee("only one delivery of a message lacks the flag `redelivered`")
INTACT = seedbed.Guarantee("a message keeps its properties")

# The messages that the sessions of this process have received without the flag `redelivered`.
first_deliveries = set()


class Queues(seedbed.Client):
    errors = (amqp.AMQPError, amqp.exceptions.MessageNacked)

    def connect(self):
        self.connection = amqp.Connection(self.host, USER, PASSWORD, heartbeat=HEARTBEAT_SECONDS, confirm_publish=True)
        self.connection.connect()
        self.channel = self.connection.channel()

    def close(self):
        # An orderly close would wait for the server, and would not interrupt a request.
        if self.connection.connected:
            with self.connection.sock as stream:
                stream.shutdown(socket.SHUT_RDWR)

    def declare(self):
        for queue in QUEUES:
            self.channel.queue_declare(queue, durable=True, auto_delete=False, arguments=QUEUE_ARGUMENTS)

    def enqueue(self, key, value):
        message = amqp.Message(value.encode(), delivery_mode=PERSISTENT, message_id=value[:NAME_LENGTH])
        # Without `mandatory`, the server also confirms a message that it has routed to no queue.
        self.channel.basic_publish(message, routing_key=key, mandatory=True)

    def dequeue(self, key):
        message = self.channel.basic_get(key)
        if message is None:
            return None
        self.delivery_tag = message.delivery_tag
        value = message.body.decode(errors="replace")
        name = value[:NAME_LENGTH]
        INTACT.check(message.properties.get("message_id") == name, message=name, properties=message.properties)
        if not message.delivery_info["redelivered"]:
            MARKED.check(name not in first_deliveries, message=name)
            first_deliveries.add(name)
        return value

    def ack(self, key, value):
        """Acknowledges the message that this session has dequeued last."""
        self.channel.basic_ack(self.delivery_tag)


seedbed.serve(Queues)
