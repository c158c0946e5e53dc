<?xml version="1.0" encoding="UTF-8"?>
<!-- One artifact with its dependencies: Spring AMQP, or RabbitMQ's PerfTest. -->
<project xmlns="http://maven.apache.org/POM/4.0.0">
  <modelVersion>4.0.0</modelVersion>
  <groupId>ottla.interop</groupId>
  <artifactId>amqp-client</artifactId>
  <version>1</version>
  <packaging>pom</packaging>
  <dependencies>
    <dependency><groupId>${client.group}</groupId><artifactId>${client.artifact}</artifactId><version>${client.version}</version></dependency>
  </dependencies>
</project>
