"""Confluent's serializers for Python, which get a virtual environment of their own for their many dependencies."""

SERIALIZERS = "confluent-kafka[avro,json,protobuf,schemaregistry,rules]==2.16.1"
