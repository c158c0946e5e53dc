services:
  kafka:
    image: apache/kafka:4.0.0
    ports: ["19092:9092"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: HOST://localhost:19092,INSIDE://kafka:29092
      KAFKA_LISTENERS: HOST://:9092,INSIDE://:29092
      KAFKA_LISTENER_SECURITY_PROTOCOL_MAP: HOST:PLAINTEXT,INSIDE:PLAINTEXT
      KAFKA_INTER_BROKER_LISTENER_NAME: INSIDE
    healthcheck:
      test: curl -f localhost:8081/subjects
