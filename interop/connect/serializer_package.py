"""Confluent's serializers for Python, which get a virtual environment of their own for their many dependencies."""

#: The extra `rules` asks for a google-re2 without a wheel for Python 3.14, so the rules' libraries are named here.
SERIALIZERS = (
    "confluent-kafka[avro,json,protobuf,schemaregistry]==2.16.2", "cel-python==0.5.0", "hkdf==0.0.3", "tink==1.16.1",
)
