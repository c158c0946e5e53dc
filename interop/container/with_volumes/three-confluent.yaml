x-settings: &settings
  CLUSTER_ID: b3R0bGEtaW50ZXJvcC0wMQ
  KAFKA_PROCESS_ROLES: broker,controller
  KAFKA_CONTROLLER_QUORUM_VOTERS: 1@kafka1:9093,2@kafka2:9093,3@kafka3:9093
  KAFKA_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
services:
  kafka1:
    image: confluentinc/cp-kafka:8.0.0
    environment: {<<: *settings, KAFKA_NODE_ID: 1, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka1:9092"}
    volumes: ["data1:/var/lib/kafka/data"]
  kafka2:
    image: confluentinc/cp-kafka:8.0.0
    environment: {<<: *settings, KAFKA_NODE_ID: 2, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka2:9092"}
    volumes: ["data2:/var/lib/kafka/data"]
  kafka3:
    image: confluentinc/cp-kafka:8.0.0
    environment: {<<: *settings, KAFKA_NODE_ID: 3, KAFKA_ADVERTISED_LISTENERS: "PLAINTEXT://kafka3:9092"}
    volumes: ["data3:/var/lib/kafka/data"]
