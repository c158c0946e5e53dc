"""Sinks and sources against real systems: what they write is compared with what the vendors' connectors write, and with the records.

sinks.py [compare] [systems] [tls] [web] [sources] [mongodb [SEED]] [mongodb-faults] [queues] [rows] [jdbc] [types] [clickhouse] [crash [TIMES]] [speed [RECORDS]]     without words: all but speed

compare   the same settings on a worker of Apache Kafka, with Debezium's JDBC sink and MongoDB's, and on Ottla's:
          tables, column types and documents are the same
systems   MariaDB, SQLite, S3 (every format), ClickHouse: each has every record
tls       all of them accept only connections with TLS, and certificates of an authority of their own
web       OpenSearch, which is killed meanwhile, and a web server that is busy at times: each has every record
sources   MongoDB's changes as its own connector has them; rows of PostgreSQL and MariaDB, which are killed meanwhile; Redis
mongodb   generated documents through MongoDB's source and sink and Debezium's source, on both workers: records and documents are
          equal, also after the workers swap their offsets
mongodb-faults   restarts, broken connections, a failover, write concerns, X.509: no change is lost and no record is blamed wrongly
queues    records go into RabbitMQ and from there back into a topic, while server and worker are killed: each arrives
rows      records become rows of Cassandra, while it is killed: each is there, and the last value of each key
jdbc      PostgreSQL and MariaDB: bad records, failover, locks, required TLS, the end of daylight saving time
types     change events of every type: Debezium's JDBC sink and Ottla's create the same columns in PostgreSQL and MySQL
clickhouse  Debian's server and chDB: values out of range, bad records, a failing view, change events of every type
crash     worker and systems are killed with kill -9 in turn while records come, 32 times unless told otherwise: nothing is
          lost, and nothing is doubled
speed     records a second, and CPU seconds of the worker, beside the vendors' connectors

Everything is started on loopback, in folders below target/interop/sinks."""

import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "sinks"))
import servers  # noqa: E402

if __name__ == "__main__":
    python = servers.packages()
    if pathlib.Path(sys.prefix) != python.parent.parent:
        os.execv(python, [str(python), *sys.argv])
    import scenario
    sys.exit(scenario.main(sys.argv[1:]))
