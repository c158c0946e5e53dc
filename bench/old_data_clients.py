"""The clients of `old_data.py`: one process and one blocking connection each, with or without TLS.

A client library has threads of its own, whose waits for a core would be much of a p99 of 1 ms, and it opens connections
in no fixed order. Apache Kafka gives its three network threads new connections in turn. So three clients that connect
one after the other are on one thread each, and no result depends on who happens to share a thread with whom.
"""

import contextlib
import dataclasses
import functools
import gc
import multiprocessing
import socket
import ssl
import struct
import time
from collections.abc import Callable, Iterator

from harness.waiting import Failure, expect
from kafka.record.default_records import DefaultRecordBatchBuilder
from load import Server

#: An offset for each partition.
Offsets = dict[int, int]

FORK = multiprocessing.get_context("fork")
TIMEOUT_SECONDS = 60
RECORD_BYTES = 1000
#: A producer that was held up sends what has become due in one batch, as a client library does, up to this many.
BATCH_RECORDS_MAX = 64
PRODUCE_V7 = struct.pack(">hhih", 0, 7, 0, -1)
FETCH_V11 = struct.pack(">hhih", 1, 11, 0, -1)
#: The Java client's defaults.
FETCH_WAIT_MS = 500
FETCH_BYTES = 50 << 20
PARTITION_FETCH_BYTES = 1 << 20
#: A partition in a Fetch response: its number, its error code, and the size of its records.
FETCHED_PARTITION = struct.Struct(">ih32xi")
#: A batch's base offset, the size of what follows that size, and its number of records.
BATCH_HEADER = struct.Struct(">qi45xi")
BATCH_PREFIX_BYTES = 12


@functools.cache
def batch(count: int) -> bytes:
    builder = DefaultRecordBatchBuilder(magic=2, compression_type=0, is_transactional=False, producer_id=-1,
                                        producer_epoch=-1, base_sequence=-1, batch_size=1 << 20)
    for offset in range(count):
        builder.append(offset, timestamp=None, key=None, value=bytes(RECORD_BYTES), headers=[])
    return bytes(builder.build())


class Connection:
    """Sends one request at a time, for one topic."""

    def __init__(self, server: Server, has_tls: bool, topic: str) -> None:
        host, port = (server.tls["bootstrap.servers"] if has_tls else server.address).split(":")
        self.socket = socket.create_connection((host, int(port)), TIMEOUT_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        if has_tls:
            context = ssl.create_default_context(cafile=server.tls["ssl.ca.location"])
            self.socket = context.wrap_socket(self.socket, server_hostname=host)
        #: The start of an array with this topic alone, in requests and responses.
        self.topics = struct.pack(">ih", 1, len(topic)) + topic.encode()
        self.buffer = memoryview(bytearray(4096))

    def close(self) -> None:
        self.socket.close()

    def call(self, request: bytes) -> memoryview:
        """The response after its header. It is valid until the next call."""
        self.socket.sendall(struct.pack(">i", len(request)) + request)
        size = int.from_bytes(self.receive(4))
        return self.receive(size)[4:]

    def receive(self, size: int) -> memoryview:
        if size > len(self.buffer):
            self.buffer = memoryview(bytearray(2 * size))
        filled = 0
        while filled < size:
            received = self.socket.recv_into(self.buffer[filled:size])
            expect(received, "the broker has closed the connection")
            filled += received
        return self.buffer[:size]

    def produce(self, partition: int, count: int) -> None:
        """With `acks=all`."""
        records = batch(count)
        response = self.call(PRODUCE_V7 + struct.pack(">hhi", -1, -1, TIMEOUT_SECONDS * 1000) + self.topics
                             + struct.pack(">iii", 1, partition, len(records)) + records)
        (error,) = struct.unpack_from(">8xh", response, len(self.topics))
        expect(not error, f"Produce failed with error code {error}")

    def fetch(self, offsets: Offsets) -> int:
        """Moves the offsets past the records that arrive, and returns their number. It uses no fetch session."""
        limits = struct.pack(">iiiibii", -1, FETCH_WAIT_MS, 1, FETCH_BYTES, 0, 0, -1)
        partitions = b"".join(struct.pack(">iiqqi", partition, -1, offset, -1, PARTITION_FETCH_BYTES)
                              for partition, offset in offsets.items())
        no_forgotten_topics_or_rack = struct.pack(">ih", 0, 0)
        response = self.call(FETCH_V11 + limits + self.topics + struct.pack(">i", len(offsets)) + partitions
                             + no_forgotten_topics_or_rack)
        (error,) = struct.unpack_from(">4xh", response)
        expect(not error, f"Fetch failed with error code {error}")
        # The throttle time, the error code and the session come before the topic, and a count after it.
        rest = response[10 + len(self.topics) + 4:]
        total = 0
        while rest:
            partition, error, size = FETCHED_PARTITION.unpack_from(rest)
            expect(not error, f"Fetch failed with error code {error} for partition {partition}")
            end = FETCHED_PARTITION.size + max(size, 0)
            count = count_records(rest[FETCHED_PARTITION.size:end], offsets[partition])
            offsets[partition] += count
            total += count
            rest = rest[end:]
        return total


def count_records(batches: memoryview, offset: int) -> int:
    """The batches must follow each other from this offset. The last one may be cut off, and then does not count."""
    total = 0
    while len(batches) >= BATCH_HEADER.size:
        base_offset, size, count = BATCH_HEADER.unpack_from(batches)
        if BATCH_PREFIX_BYTES + size > len(batches):
            break
        expect(base_offset == offset + total, f"expected a batch at offset {offset + total}, found {base_offset}")
        total += count
        batches = batches[BATCH_PREFIX_BYTES + size:]
    return total


@contextlib.contextmanager
def forked[T](work: Callable[[], T]) -> Iterator[Callable[[], T]]:
    """Starts a process, and yields a function that waits for its result."""

    def run() -> None:
        gc.disable()
        sender.send(work())

    def result() -> T:
        try:
            return receiver.recv()
        except EOFError:
            raise Failure("a client has failed; its error is above") from None

    receiver, sender = FORK.Pipe(duplex=False)
    process = FORK.Process(target=run, daemon=True)
    with receiver:
        with sender:
            process.start()
        try:
            yield result
        finally:
            process.kill()
            process.join()


def read_to(connection: Connection, ends: Offsets) -> int:
    """Reads these partitions from their start, and returns the number of records."""
    offsets = dict.fromkeys(ends, 0)
    total = 0
    while offsets:
        count = connection.fetch(offsets)
        expect(count, f"no records at the offsets {offsets}, which are before the ends {ends}")
        total += count
        offsets = {partition: offset for partition, offset in offsets.items() if offset < ends[partition]}
    return total


@dataclasses.dataclass(frozen=True)
class Timing:
    """Of one record, by `time.monotonic`, which is the same clock in all processes."""

    sent: float
    acknowledged: float
    consumed: float


class LivePartition:
    """What the producer and the consumer of one partition share."""

    def __init__(self, partition: int, offset: int) -> None:
        self.partition = partition
        self.first_offset = offset
        self.is_stopping = FORK.RawValue("b", False)
        #: The number of all records. The producer sets it before its last request, so the consumer never waits in vain.
        self.total = FORK.RawValue("q", -1)

    def produce(self, connection: Connection, first_due: float, interval: float) -> list[tuple[float, float]]:
        """Returns when each record was sent and acknowledged. One that was held up counts from when it was due."""
        times: list[tuple[float, float]] = []
        while self.total.value < 0:
            due = first_due + len(times) * interval
            late = time.monotonic() - due
            if late < 0:
                time.sleep(-late)
                starts = [time.monotonic()]
            else:
                count = min(int(late / interval) + 1, BATCH_RECORDS_MAX)
                starts = [due + number * interval for number in range(count)]
            # Records that are still overdue belong to the sample.
            if self.is_stopping.value and len(starts) < BATCH_RECORDS_MAX:
                self.total.value = len(times) + len(starts)
            connection.produce(self.partition, len(starts))
            now = time.monotonic()
            times += [(start, now) for start in starts]
        return times

    def consume(self, connection: Connection) -> list[float]:
        """Returns when each record arrived."""
        offsets = {self.partition: self.first_offset}
        times: list[float] = []
        while not 0 <= self.total.value <= len(times):
            count = connection.fetch(offsets)
            times += [time.monotonic()] * count
        return times


@contextlib.contextmanager
def connected(server: Server, has_tls: bool, topic: str, count: int) -> Iterator[list[Connection]]:
    with contextlib.ExitStack() as stack:
        yield [stack.enter_context(contextlib.closing(Connection(server, has_tls, topic))) for _ in range(count)]


@contextlib.contextmanager
def live_traffic(server: Server, has_tls: bool, topic: str, ends: Offsets, rate: int) -> Iterator[list[Timing]]:
    """Runs a producer and a consumer for each partition, at `rate` records a second in all.

    The end of the block fills the list, and moves `ends` past the new records.
    """
    # Python takes milliseconds for the checksum of a batch.
    for count in range(BATCH_RECORDS_MAX):
        batch(count + 1)
    partitions = [LivePartition(partition, end) for partition, end in ends.items()]
    timings: list[Timing] = []
    with contextlib.ExitStack() as stack:
        producers = stack.enter_context(connected(server, has_tls, topic, len(ends)))
        consumers = stack.enter_context(connected(server, has_tls, topic, len(ends)))
        began = time.monotonic()
        produced = []
        consumed = []
        for index, live in enumerate(partitions):
            produce = functools.partial(live.produce, producers[index], began + index / rate, len(ends) / rate)
            produced.append(stack.enter_context(forked(produce)))
            consumed.append(stack.enter_context(forked(functools.partial(live.consume, consumers[index]))))
        yield timings
        for live in partitions:
            live.is_stopping.value = True
        for requests, arrivals in zip(produced, consumed, strict=True):
            for (sent, acknowledged), arrived in zip(requests(), arrivals(), strict=True):
                timings.append(Timing(sent, acknowledged, arrived))
    for live in partitions:
        ends[live.partition] += live.total.value
