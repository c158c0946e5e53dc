services:
  kafka:
    image: apache/kafka:4.0.0
    ports: ["19092:9092"]
    environment:
      KAFKA_ADVERTISED_LISTENERS: PLAINTEXT://localhost:19092
      KAFKA_LISTENERS: PLAINTEXT://:9092
    healthcheck:
      test: curl -f localhost:8081/subjects
