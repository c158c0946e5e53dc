/// <reference lib="esnext.disposable" preserve="true" />
// A running cluster: its addresses, faults, events and clock.
import { control } from "./control";
import { OttlaError } from "./error";
import type { Fault, FaultAction, FaultMatch } from "./fault";
import type { DevProcess, Ready } from "./process";

export type Settings = Readonly<Record<string, string | number | boolean>>;

/** A cluster from `start`. Each method resolves when it has taken effect, or rejects with `OttlaError`. */
export class Cluster {
  readonly bootstrapServers: string;
  /** The bootstrap servers as a list, as KafkaJS takes them. */
  readonly brokers: string[];
  /** All that a client built on librdkafka needs to connect, as the first user. */
  readonly librdkafkaProperties: Readonly<Record<string, string>>;
  /** The same, with the names of Kafka's Java client. */
  readonly clientProperties: Readonly<Record<string, string>>;
  /** With TLS, the PEM certificate to trust. */
  readonly caFile?: string;
  readonly schemaRegistryUrl: string;
  readonly controlUrl: string;
  readonly connectUrl?: string;
  readonly restProxyUrl?: string;
  readonly sqlUrl?: string;
  readonly postgresUrl?: string;
  readonly amqpUrl?: string;
  readonly icebergUrl?: string;
  readonly consoleUrl?: string;
  readonly directory: string;
  readonly pid: number;
  readonly nodes: readonly { id: number; address: string }[];
  private readonly server: DevProcess;
  private readonly ready: Ready;

  /** @internal */
  constructor(server: DevProcess, ready: Ready) {
    this.server = server;
    this.ready = ready;
    this.bootstrapServers = ready.bootstrap_servers;
    this.brokers = ready.bootstrap_servers.split(",");
    // An older binary prints no properties, and has neither users nor TLS.
    const plaintext = { "bootstrap.servers": ready.bootstrap_servers };
    this.librdkafkaProperties = ready.librdkafka_properties ?? plaintext;
    this.clientProperties = ready.client_properties ?? plaintext;
    this.caFile = ready.ca_file;
    this.schemaRegistryUrl = ready.schema_registry_url;
    this.controlUrl = ready.control_url;
    this.connectUrl = ready.connect_url;
    this.restProxyUrl = ready.rest_proxy_url;
    this.sqlUrl = ready.sql_url;
    this.postgresUrl = ready.postgres_url;
    this.amqpUrl = ready.amqp_url;
    this.icebergUrl = ready.iceberg_url;
    this.consoleUrl = ready.console_url;
    this.directory = ready.directory;
    this.pid = ready.pid;
    this.nodes = ready.nodes;
  }

  /** Returns the URL of a listener, such as "schema_registry". Throws if its service does not run. */
  url(name: string): string {
    const url = this.ready[`${name}_url`];
    if (url === undefined) throw new OttlaError(`the cluster has no ${name}_url: that service does not run`);
    return url;
  }

  /** Stops the cluster and deletes its data. Rejects if it has crashed. Later calls have the same result. */
  stop(): Promise<void> {
    return this.server.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  /** Returns the last 64 KiB of the server's log. */
  logs(): string {
    return this.server.logs();
  }

  createTopic(name: string, partitions?: number, configs: Settings = {}): Promise<void> {
    const asText = Object.entries(configs).map(([key, value]) => [key, String(value)]);
    return this.send("POST", "/topics", { name, partitions, configs: Object.fromEntries(asText) });
  }

  async addFault(fault: FaultMatch & FaultAction): Promise<Fault> {
    const { id } = await control<{ id: number }>(this.controlUrl, "POST", "/faults", fault);
    return {
      fired: async () => (await control<{ fired: number }>(this.controlUrl, "GET", `/faults/${id}`)).fired,
      remove: () => this.send("DELETE", `/faults/${id}`),
    };
  }

  clearFaults(): Promise<void> {
    return this.send("DELETE", "/faults");
  }

  /** Stops a node with a controlled shutdown. */
  stopNode(node: number): Promise<void> {
    return this.event("stop_node", { node });
  }

  /** Stops a node as a crash would. */
  killNode(node: number): Promise<void> {
    return this.event("kill_node", { node });
  }

  startNode(node: number): Promise<void> {
    return this.event("start_node", { node });
  }

  /** Makes `node` the leader, or by default another replica. */
  moveLeader(topic: string, partition: number, node?: number): Promise<void> {
    return this.event("move_leader", { topic, partition, node });
  }

  moveGroupCoordinator(group: string, node?: number): Promise<void> {
    return this.event("move_coordinator", { group, node });
  }

  moveTransactionCoordinator(transactionalId: string, node?: number): Promise<void> {
    return this.event("move_coordinator", { transactionalId, node });
  }

  /** Removes the matching members, or all, as a session timeout would. */
  expireMember(group: string, member?: { memberId: string } | { clientId: string }): Promise<void> {
    return this.event("expire_member", { group, ...member });
  }

  timeOutTransaction(transactionalId: string): Promise<void> {
    return this.event("time_out_transaction", { transactionalId });
  }

  runRetention(topic: string): Promise<void> {
    return this.event("run_retention", { topic });
  }

  runCompaction(topic: string): Promise<void> {
    return this.event("run_compaction", { topic });
  }

  /** Moves the server's wall clock forward, for retention and queue delays. */
  advanceClock(milliseconds: number): Promise<void> {
    return this.send("POST", "/clock", { advanceMs: milliseconds });
  }

  private event(event: string, fields: object): Promise<void> {
    return this.send("POST", "/events", { event, ...fields });
  }

  private async send(method: string, path: string, fields?: object): Promise<void> {
    await control(this.controlUrl, method, path, fields);
  }
}
