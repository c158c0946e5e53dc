services:
  kafka:
    image: apache/kafka:4.1.0
    volumes: ["data:/var/lib/kafka/data"]
