// What the console lists, creates and deletes through the AMQP management API.

export type Row = Record<string, unknown>;
export type Values = Record<string, string>;

export interface Field {
  name: string;
  label: string;
  initial?: string;
  choices?: string[];
  optional?: boolean;
}

export interface Section {
  title: string;
  noun: string;
  /** Titles and the paths of their fields. The first names the row. */
  columns: Record<string, string>;
  form?: { fields: Field[]; canEdit?: boolean; request: (values: Values) => ["PUT" | "POST", unknown[], unknown] };
  /** The path is missing for a row that cannot be removed. */
  removal?: { verb: string; effect: string; path: (row: Row) => unknown[] | undefined };
}

export const apiPath = (segments: unknown[]): string => `amqp/${segments.map((it) => encodeURIComponent(String(it))).join("/")}`;
export const valueAt = (row: Row, path: string): unknown => path.split(".").reduce<unknown>((value, name) => (value as Row | undefined)?.[name], row);
export const asText = (value: unknown): string => (value === undefined || value === null ? "" : typeof value === "string" ? value : JSON.stringify(value));

function object(text = "{}"): Row {
  try {
    return JSON.parse(text) as Row;
  } catch {
    throw new Error(`${text} is not valid JSON.`);
  }
}

const NAME: Field = { name: "name", label: "Name" };
const VHOST: Field = { name: "vhost", label: "Virtual host", initial: "/" };
const ARGUMENTS: Field = { name: "arguments", label: "Arguments (JSON)", initial: "{}" };
const ends = ({ vhost, source, destination_type, destination }: Row): unknown[] => ["bindings", vhost, "e", source, destination_type === "queue" ? "q" : "e", destination];

export const SECTIONS: Record<string, Section> = {
  queues: {
    title: "AMQP queues",
    noun: "AMQP queue",
    columns: { Queue: "name", "Virtual host": "vhost", Type: "type", Policy: "policy", Consumers: "consumers", Unacked: "messages_unacknowledged", Ready: "messages_ready" },
    form: { fields: [NAME, VHOST, ARGUMENTS], request: ({ vhost, name, arguments: more }) => ["PUT", ["queues", vhost, name], { durable: true, arguments: object(more) }] },
    removal: { verb: "Delete", effect: "Its messages and bindings are deleted too.", path: ({ exclusive, vhost, name }) => (exclusive ? undefined : ["queues", vhost, name]) },
  },
  exchanges: {
    title: "Exchanges",
    noun: "exchange",
    columns: { Exchange: "name", "Virtual host": "vhost", Policy: "policy", Arguments: "arguments", Type: "type" },
    form: {
      fields: [NAME, VHOST, { name: "type", label: "Type", choices: ["direct", "fanout", "topic", "headers", "x-delayed-message"] }, ARGUMENTS],
      request: ({ vhost, name, type, arguments: more }) => ["PUT", ["exchanges", vhost, name], { durable: true, type, arguments: object(more) }],
    },
    removal: { verb: "Delete", effect: "Its bindings are deleted too.", path: ({ vhost, name }) => (/^(amq\.|$)/.test(asText(name)) ? undefined : ["exchanges", vhost, name]) },
  },
  bindings: {
    title: "Bindings",
    noun: "binding",
    columns: { Source: "source", "Virtual host": "vhost", "Routing key": "routing_key", Arguments: "arguments", Type: "destination_type", Destination: "destination" },
    form: {
      fields: [
        { name: "source", label: "Source exchange" },
        { name: "destination_type", label: "Bind to", choices: ["queue", "exchange"] },
        { name: "destination", label: "Destination" },
        { name: "routing_key", label: "Routing key", optional: true },
        VHOST,
        ARGUMENTS,
      ],
      request: (values) => ["POST", ends(values), { routing_key: values["routing_key"], arguments: object(values["arguments"]) }],
    },
    removal: { verb: "Delete", effect: "Its destination gets no more messages through it.", path: (row) => (row["source"] ? [...ends(row), row["properties_key"]] : undefined) },
  },
  policies: {
    title: "Policies",
    noun: "policy",
    columns: { Policy: "name", "Virtual host": "vhost", "Applies to": "apply-to", Priority: "priority", Definition: "definition", Pattern: "pattern" },
    form: {
      fields: [
        NAME,
        VHOST,
        { name: "pattern", label: "Pattern (regular expression)" },
        { name: "apply-to", label: "Applies to", choices: ["queues", "classic_queues", "quorum_queues", "exchanges", "all"] },
        { name: "priority", label: "Priority", initial: "0" },
        { name: "definition", label: 'Definition (JSON, such as {"message-ttl": 60000})' },
      ],
      canEdit: true,
      request: ({ vhost, name, definition, ...rest }) => ["PUT", ["policies", vhost, name], { ...rest, definition: object(definition) }],
    },
    removal: { verb: "Delete", effect: "Its queues and exchanges get the next matching policy, or none.", path: ({ vhost, name }) => ["policies", vhost, name] },
  },
  connections: {
    title: "Connections",
    noun: "connection",
    columns: { Connection: "name", "Virtual host": "vhost", Client: "client_properties.product", Name: "user_provided_name", Channels: "channels", User: "user" },
    removal: { verb: "Close", effect: "Its unacknowledged messages are requeued, and its exclusive queues are deleted.", path: ({ name }) => ["connections", name] },
  },
  consumers: {
    title: "Consumers",
    noun: "consumer",
    columns: { Queue: "queue.name", "Virtual host": "queue.vhost", Tag: "consumer_tag", Channel: "channel_details.name", Prefetch: "prefetch_count", Status: "activity_status" },
  },
  vhosts: {
    title: "Virtual hosts",
    noun: "virtual host",
    columns: { "Virtual host": "name", "Default queue type": "default_queue_type", Description: "description", Messages: "messages" },
    form: {
      fields: [NAME, { name: "default_queue_type", label: "Default queue type", choices: ["classic", "quorum"] }, { name: "description", label: "Description", optional: true }],
      canEdit: true,
      request: ({ name, ...rest }) => ["PUT", ["vhosts", name], rest],
    },
    removal: { verb: "Delete", effect: "All its queues, messages, exchanges and policies are deleted too.", path: ({ name }) => ["vhosts", name] },
  },
};
