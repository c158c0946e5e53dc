"""Reads committed offsets while coordinators move."""

from confluent_kafka import Consumer, KafkaError, KafkaException, TopicPartition

from harness.waiting import Failure, succeed

#: librdkafka gives these to the application once its own few retries are used up.
MOVING = (KafkaError.NOT_COORDINATOR, KafkaError.COORDINATOR_NOT_AVAILABLE, KafkaError.COORDINATOR_LOAD_IN_PROGRESS)


def committed(consumer: Consumer, partitions: list[TopicPartition], seconds: float) -> list[TopicPartition]:
    def fetch() -> list[TopicPartition]:
        try:
            return list(consumer.committed(partitions, seconds))
        except KafkaException as error:
            if error.args[0].code() in MOVING:
                raise Failure(str(error)) from error
            raise

    return succeed(fetch, seconds)
