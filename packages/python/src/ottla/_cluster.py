"""A running cluster: its addresses, faults, events and clock."""

from collections.abc import Mapping, Sequence
from datetime import timedelta
from pathlib import Path
from typing import Any, NamedTuple, Self

from ottla._control import Control
from ottla._errors import OttlaError
from ottla._process import DevProcess

type Settings = Mapping[str, str | int | float | bool]


class Node(NamedTuple):
    id: int
    address: str


class Fault:
    """A fault that `Cluster.add_fault` has injected."""

    def __init__(self, control: Control, fault_id: int) -> None:
        self._control, self._path = control, f"/faults/{fault_id}"

    def fired(self) -> int:
        """Returns how many requests the fault has affected so far."""
        return int(self._control.request("GET", self._path)["fired"])

    def remove(self) -> None:
        self._control.request("DELETE", self._path)


class Cluster:
    """A cluster from `start`. Each method returns when it has taken effect, or raises `OttlaError`."""

    def __init__(self, process: DevProcess, ready: Mapping[str, Any]) -> None:
        self.bootstrap_servers: str = ready["bootstrap_servers"]
        # An older binary prints no properties, and has neither users nor TLS.
        plaintext = {"bootstrap.servers": self.bootstrap_servers}
        #: All that confluent-kafka needs to connect, as the first user.
        self.librdkafka_properties: dict[str, str] = ready.get("librdkafka_properties", plaintext)
        #: The same, with the names of Kafka's Java client.
        self.client_properties: dict[str, str] = ready.get("client_properties", plaintext.copy())
        #: With TLS, the PEM certificate to trust.
        self.ca_file: str | None = ready.get("ca_file")
        self.schema_registry_url: str = ready.get("schema_registry_url", "")
        self.control_url: str = ready["control_url"]
        self.connect_url: str | None = ready.get("connect_url")
        self.rest_proxy_url: str | None = ready.get("rest_proxy_url")
        self.sql_url: str | None = ready.get("sql_url")
        self.postgres_url: str | None = ready.get("postgres_url")
        self.amqp_url: str | None = ready.get("amqp_url")
        self.iceberg_url: str | None = ready.get("iceberg_url")
        self.console_url: str | None = ready.get("console_url")
        self.directory = Path(ready["directory"])
        self.pid: int = ready["pid"]
        self.nodes = [Node(node["id"], node["address"]) for node in ready["nodes"]]
        self._process, self._control = process, Control(self.control_url)
        self._ready = ready

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.stop()

    def url(self, name: str) -> str:
        """Returns the URL of a listener, such as "schema_registry". Raises if its service does not run."""
        if f"{name}_url" not in self._ready:
            raise OttlaError(f"the cluster has no {name}_url: that service does not run")
        return str(self._ready[f"{name}_url"])

    def stop(self) -> None:
        """Stops the cluster and deletes its data. Raises if it has crashed. Later calls do nothing."""
        self._process.stop()

    def logs(self) -> str:
        """Returns the last 64 KiB of the server's log."""
        return self._process.logs()

    def create_topic(self, name: str, partitions: int | None = None, configs: Settings | None = None) -> None:
        self._control.post("/topics", name=name, partitions=partitions, configs=_as_text(configs))

    def add_fault(
        self,
        api: str | None = None,
        *,
        topic: str | None = None,
        partition: int | None = None,
        group: str | None = None,
        client_id: str | None = None,
        node: int | None = None,
        method: str | None = None,
        path: str | None = None,
        skip: int | None = None,
        times: int | None = None,
        error: str | None = None,
        delay_ms: int | None = None,
        disconnect: bool | None = None,
        drop_response: bool | None = None,
    ) -> Fault:
        """Applies one of `error`, `delay_ms`, `disconnect` and `drop_response` to the requests that match."""
        match = dict(api=api, topic=topic, partition=partition, group=group, client_id=client_id, node=node)
        action = dict(error=error, delay_ms=delay_ms, disconnect=disconnect, drop_response=drop_response)
        created = self._control.post("/faults", **match, **action, method=method, path=path, skip=skip, times=times)
        return Fault(self._control, created["id"])

    def clear_faults(self) -> None:
        self._control.request("DELETE", "/faults")

    def stop_node(self, node: int) -> None:
        """Stops a node with a controlled shutdown."""
        self._event("stop_node", node=node)

    def kill_node(self, node: int) -> None:
        """Stops a node as a crash would."""
        self._event("kill_node", node=node)

    def start_node(self, node: int) -> None:
        self._event("start_node", node=node)

    def move_leader(self, topic: str, partition: int, node: int | None = None) -> None:
        """Makes `node` the leader, or by default another replica."""
        self._event("move_leader", topic=topic, partition=partition, node=node)

    def move_group_coordinator(self, group: str, node: int | None = None) -> None:
        self._event("move_coordinator", group=group, node=node)

    def move_transaction_coordinator(self, transactional_id: str, node: int | None = None) -> None:
        self._event("move_coordinator", transactional_id=transactional_id, node=node)

    def expire_member(self, group: str, *, member_id: str | None = None, client_id: str | None = None) -> None:
        """Removes the matching members, or all, as a session timeout would."""
        self._event("expire_member", group=group, member_id=member_id, client_id=client_id)

    def time_out_transaction(self, transactional_id: str) -> None:
        self._event("time_out_transaction", transactional_id=transactional_id)

    def run_retention(self, topic: str) -> None:
        self._event("run_retention", topic=topic)

    def run_compaction(self, topic: str) -> None:
        self._event("run_compaction", topic=topic)

    def advance_clock(self, duration: timedelta) -> None:
        """Moves the server's wall clock forward, for retention and queue delays."""
        self._control.post("/clock", advance_ms=duration // timedelta(milliseconds=1))

    def _event(self, event: str, **fields: object) -> None:
        self._control.post("/events", event=event, **fields)


def start(
    *,
    nodes: int = 1,
    node_id: int | None = None,
    ports: Sequence[int] = (),
    users: Sequence[str] = (),
    tls: bool = False,
    topics: Sequence[str] = (),
    overrides: Settings | None = None,
    timeout: float = 60,
) -> Cluster:
    """Starts a cluster, and returns when a client can produce. It ends with this process at the latest.

    `node_id` is the first node's ID. `ports` has a port for each node, or the first of consecutive ports. A user is
    `NAME:PASSWORD`, and the first is a super user. A topic is `NAME` or `NAME:PARTITIONS`, `overrides` are broker
    settings, and `timeout` is in seconds.
    """
    for name, value, example in (("topics", topics, '"orders:3"'), ("users", users, '"a:b"'), ("ports", ports, "9092")):
        if isinstance(value, str | int | Mapping):
            raise TypeError(f"{name} must be a list such as [{example}], not {value!r}")
    arguments = [f"--nodes={nodes}", *(f"--topic={topic}" for topic in topics)]
    arguments += [f"--override={name}={value}" for name, value in _as_text(overrides).items()]
    arguments += [f"--user={user}" for user in users]
    if node_id is not None:
        arguments.append(f"--node-id={node_id}")
    if ports:
        arguments.append(f"--port={','.join(map(str, ports))}")
    if tls:
        arguments.append("--tls")
    process = DevProcess(arguments)
    return Cluster(process, process.wait_ready(timeout))


def _as_text(settings: Settings | None) -> dict[str, str]:
    return {name: str(it).lower() if isinstance(it, bool) else str(it) for name, it in (settings or {}).items()}
