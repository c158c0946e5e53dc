# A single node, configured with the same environment variables as the apache/kafka image.
#
#   podman compose -f deploy/container/compose.yaml up
services:
  kafka:
    image: ottla
    build:
      context: ../..
      dockerfile: deploy/container/Containerfile
    ports:
      - "127.0.0.1:9092:9092"
      - "127.0.0.1:9404:9404"
    environment:
      KAFKA_NODE_ID: 1
      KAFKA_PROCESS_ROLES: broker,controller
      KAFKA_LISTENERS: PLAINTEXT://0.0.0.0:9092,CONTROLLER://0.0.0.0:9093
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:9092
      KAFKA_CONTROLLER_QUORUM_VOTERS: 1@localhost:9093
      KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
      KAFKA_LOG_DIRS: /var/lib/kafka/data
      KAFKA_AUTO_CREATE_TOPICS_ENABLE: "false"
      KAFKA_DEFAULT_REPLICATION_FACTOR: 1
      KAFKA_NUM_PARTITIONS: 3
      KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR: 1
      KAFKA_TRANSACTION_STATE_LOG_MIN_ISR: 1
    volumes:
      - data:/var/lib/kafka/data
    stop_grace_period: 1m
    healthcheck:
      test: ["CMD", "/etc/kafka/docker/healthcheck"]
      interval: 5s
      timeout: 6s
      retries: 12
volumes:
  data:
