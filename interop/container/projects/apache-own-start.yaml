services:
  kafka:
    image: apache/kafka:4.0.0
    working_dir: /opt/kafka
    command: >
      sh -c "bin/kafka-storage.sh format --standalone -t b3R0bGEtaW50ZXJvcC0wMQ -c config/server.properties
      && exec bin/kafka-server-start.sh config/server.properties"
  older:
    image: apache/kafka:3.8.0
    working_dir: /opt/kafka
    command: >
      sh -c "bin/kafka-storage.sh format -t b3R0bGEtaW50ZXJvcC0wMg -c config/kraft/server.properties
      && exec bin/kafka-server-start.sh config/kraft/server.properties"
