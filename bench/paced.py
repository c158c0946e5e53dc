"""One record at a time at a fixed rate: what a client waits for its acknowledgement, and a reader for the record."""

import threading
import time

from harness import nodes  # noqa: F401  (finds the clients)

from confluent_kafka import Consumer, OFFSET_END, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, NewTopic


def create(node, name, partitions=1, replicas=1, **config):
    """Makes a topic; an underscore in the name of a setting stands for a dot."""
    admin = AdminClient({"bootstrap.servers": node.bootstrap, "log_level": 0})
    topic = NewTopic(name, partitions, replicas, config={key.replace("_", "."): str(value) for key, value in config.items()})
    list(admin.create_topics([topic]).values())[0].result(30)
    time.sleep(0.3)


def at(latencies, share):
    """The latency that this share of the sorted latencies does not exceed."""
    return latencies[min(len(latencies) - 1, int(share * len(latencies)))]


class Paced:
    """Sends to a topic of one partition. Latencies are in ms, from when a record was due: a producer that is held up
    is not asked less often for that."""

    def __init__(self, node, topic, rate, size=100):
        self.topic, self.rate, self.size = topic, rate, size
        common = {"bootstrap.servers": node.bootstrap, "socket.nagle.disable": True, "log_level": 0}
        self.producer = Producer({**common, "acks": "all", "linger.ms": 0})
        self.consumer = Consumer({**common, "group.id": "paced", "fetch.wait.max.ms": 500, "enable.auto.commit": False})
        self.consumer.assign([TopicPartition(topic, 0, OFFSET_END)])
        self.consumer.poll(1)

    def run(self, seconds, meanwhile=None):
        """Sorted latencies of acknowledgements and of readers. Something else may be done from another thread after a
        second."""
        total, seen, acknowledged = int(self.rate * seconds), [], []

        def read():
            until = time.perf_counter() + seconds + 20
            while len(seen) < total and time.perf_counter() < until:
                message = self.consumer.poll(1.0)
                if message and not message.error():
                    seen.append((time.perf_counter_ns() - int(message.value()[:20])) / 1e6)

        def delivered(due):
            return lambda error, _: acknowledged.append(float("inf") if error else (time.perf_counter_ns() - due) / 1e6)

        threads = [threading.Thread(target=read)]
        if meanwhile:
            threads.append(threading.Thread(target=lambda: (time.sleep(1), meanwhile())))
        for thread in threads:
            thread.start()
        began, padding = time.perf_counter_ns() + 50_000_000, b" " * (self.size - 20)
        for i in range(total):
            due = began + i * 1_000_000_000 // self.rate
            while (now := time.perf_counter_ns()) < due:
                self.producer.poll(0)
                if due - now > 200_000:
                    time.sleep(0.0001)
            self.producer.produce(self.topic, b"%020d" % due + padding, partition=0, on_delivery=delivered(due))
            self.producer.poll(0)
        self.producer.flush(30)
        for thread in threads:
            thread.join()
        return sorted(acknowledged), sorted(seen)

    def close(self):
        self.consumer.close()
