"""Logs in as each case says, writes one record, and prints what came of it: logins.py confluent|kafka_python CASES.json

A case: name, bootstrap, protocol, mechanism, user, password, token, ca, pem (a certificate with its key), topic.
"""

import json
import logging
import sys
import time

logging.disable(logging.CRITICAL)


def confluent(case):
    from confluent_kafka import KafkaException, Producer
    errors = []
    config = {"bootstrap.servers": case["bootstrap"], "security.protocol": case["protocol"], "message.timeout.ms": 4000,
              "reconnect.backoff.max.ms": 500, "log_level": 0, "error_cb": errors.append, "logger": logging.getLogger("none")}
    if case.get("mechanism"):
        config["sasl.mechanism"] = case["mechanism"]
    if case.get("user"):
        config |= {"sasl.username": case["user"], "sasl.password": case["password"]}
    if case.get("token"):
        config["oauth_cb"] = lambda _: (case["token"], time.time() + 600)
    if case.get("ca"):
        config["ssl.ca.location"] = case["ca"]
    if case.get("pem"):
        config |= {"ssl.certificate.location": case["pem"], "ssl.key.location": case["pem"]}
    producer = Producer(config)
    done = []
    producer.poll(0)
    producer.produce(case["topic"], b"x", on_delivery=lambda error, message: done.append(error))
    producer.flush(6)
    if done and done[0] is None:
        return "ok"
    known = [error for error in errors if error.name() not in ("_ALL_BROKERS_DOWN", "_TRANSPORT")]
    first = (known or errors or done or ["nothing"])[0]
    return first.name() if hasattr(first, "name") else str(first)


def kafka_python(case):
    from kafka import KafkaProducer
    from kafka.net.sasl.oauth import AbstractTokenProvider

    class Token(AbstractTokenProvider):
        def __init__(self, **config):
            pass

        def token(self):
            return case["token"]

    config = {"bootstrap_servers": case["bootstrap"], "security_protocol": case["protocol"], "request_timeout_ms": 4000,
              "max_block_ms": 4000, "delivery_timeout_ms": 5000, "bootstrap_timeout_ms": 4000}
    if case.get("mechanism"):
        config["sasl_mechanism"] = case["mechanism"]
    if case.get("user"):
        config |= {"sasl_plain_username": case["user"], "sasl_plain_password": case["password"]}
    if case.get("token"):
        config["sasl_oauth_token_provider"] = Token()
    if case.get("ca"):
        config["ssl_cafile"] = case["ca"]
    if case.get("pem"):
        config |= {"ssl_certfile": case["pem"], "ssl_keyfile": case["pem"]}
    producer = KafkaProducer(**config)
    producer.send(case["topic"], b"x").get(5)
    producer.close(1)
    return "ok"


client = {"confluent": confluent, "kafka_python": kafka_python}[sys.argv[1]]
for case in json.load(open(sys.argv[2])):
    try:
        result = client(case)
    except Exception as error:
        result = type(error).__name__
    print(f"{case['name']}: {result}", flush=True)
