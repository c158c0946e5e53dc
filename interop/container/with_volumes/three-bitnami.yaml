# The brokers advertise the names of their containers, which change.
x-settings: &settings
  KAFKA_KRAFT_CLUSTER_ID: b3R0bGEtaW50ZXJvcC0wMQ
  KAFKA_CFG_ADVERTISED_LISTENERS: PLAINTEXT://:9092
  KAFKA_CFG_PROCESS_ROLES: broker,controller
  KAFKA_CFG_CONTROLLER_QUORUM_VOTERS: 1@kafka1:9093,2@kafka2:9093,3@kafka3:9093
  KAFKA_CFG_CONTROLLER_LISTENER_NAMES: CONTROLLER
  KAFKA_CFG_LISTENERS: PLAINTEXT://:9092,CONTROLLER://:9093
services:
  kafka1:
    image: bitnami/kafka:3.9
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 1}
    volumes: ["data1:/bitnami/kafka"]
  kafka2:
    image: bitnami/kafka:3.9
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 2}
    volumes: ["data2:/bitnami/kafka"]
  kafka3:
    image: bitnami/kafka:3.9
    environment: {<<: *settings, KAFKA_CFG_NODE_ID: 3}
    volumes: ["data3:/bitnami/kafka"]
