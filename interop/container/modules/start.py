"""Starts an image with the Python module, and prints its address. Usage: start.py IMAGE default|kraft"""

import sys

from testcontainers.community.kafka import KafkaContainer

kafka = KafkaContainer(sys.argv[1])
if sys.argv[2] == "kraft":
    kafka.with_kraft()
print(kafka.start().get_bootstrap_server())
