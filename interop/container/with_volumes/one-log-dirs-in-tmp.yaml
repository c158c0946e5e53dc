# The log directory of the vendors' examples, and a volume that was added later at the image's usual place.
services:
  kafka:
    image: confluentinc/cp-kafka:8.0.0
    environment:
      CLUSTER_ID: b3R0bGEtaW50ZXJvcC0wMQ
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LISTENERS: PLAINTEXT://kafka:9092,CONTROLLER://kafka:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://kafka:9092
      KAFKA_LOG_DIRS: /tmp/kraft-combined-logs
    volumes: ["data:/var/lib/kafka/data"]
