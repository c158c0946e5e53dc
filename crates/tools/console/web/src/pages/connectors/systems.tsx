// Maps connector classes to the systems they connect, so that plugins of any worker get real names.

import "../connectors.css";
import { Database, FileText, Globe, HardDrive, type IconNode, Plug, ScrollText } from "lucide";
import { h, type JSX } from "preact";
import { siApachecassandra, siApachekafka, siClickhouse, siElasticsearch, siGooglecloudstorage, siMariadb, siMongodb, siMysql, siOpensearch, siPostgresql, siRabbitmq, siRedis } from "simple-icons";

export const CATEGORIES = ["Databases", "Analytics and search", "Storage and files", "Messaging and HTTP", "Other"] as const;

export interface System {
  name: string;
  category: (typeof CATEGORIES)[number];
  about?: string;
  /** The SVG path of a logo, or an icon. */
  logo: string | IconNode;
  /** 1 to 6: `--series-N`. */
  color: number;
  /** The kinds of declared services that it can connect to. */
  services?: RegExp;
}

const [DATABASES, ANALYTICS, STORAGE, MESSAGING] = CATEGORIES;

const SYSTEMS: [RegExp, System][] = [
  [/postgres/i, { name: "PostgreSQL", category: DATABASES, about: "Change data capture through logical replication.", logo: siPostgresql.path, color: 1, services: /^postgres/ }],
  [/mysql/i, { name: "MySQL", category: DATABASES, about: "Change data capture from the binlog.", logo: siMysql.path, color: 2, services: /^(mysql|mariadb)/ }],
  [/mariadb/i, { name: "MariaDB", category: DATABASES, about: "Change data capture from the binlog.", logo: siMariadb.path, color: 4, services: /^(mysql|mariadb)/ }],
  [/mongo/i, { name: "MongoDB", category: DATABASES, about: "Change streams into topics, records into collections.", logo: siMongodb.path, color: 2, services: /^mongodb/ }],
  [/jdbc/i, { name: "JDBC", category: DATABASES, about: "Poll or write the tables of SQL databases.", logo: Database, color: 6, services: /^(postgres|mysql|mariadb)/ }],
  [/cassandra|datastax/i, { name: "Apache Cassandra", category: DATABASES, about: "Write records to tables.", logo: siApachecassandra.path, color: 1 }],
  [/redis/i, { name: "Redis", category: DATABASES, about: "Write records as keys and values.", logo: siRedis.path, color: 5 }],
  [/clickhouse/i, { name: "ClickHouse", category: ANALYTICS, about: "Insert records into tables in batches.", logo: siClickhouse.path, color: 4, services: /^(clickhouse|http)/ }],
  [/starrocks/i, { name: "StarRocks", category: ANALYTICS, about: "Load records with Stream Load.", logo: Database, color: 2, services: /^(starrocks|mysql|http)/ }],
  [/elasticsearch/i, { name: "Elasticsearch", category: ANALYTICS, about: "Index records as documents.", logo: siElasticsearch.path, color: 2 }],
  [/opensearch/i, { name: "OpenSearch", category: ANALYTICS, about: "Index records as documents.", logo: siOpensearch.path, color: 1 }],
  [/\bs3\b/i, { name: "Amazon S3", category: STORAGE, about: "Archive topics in S3 or a compatible object store.", logo: HardDrive, color: 4, services: /^aws$/ }],
  [/\bgcs\b/i, { name: "Google Cloud Storage", category: STORAGE, about: "Archive topics in a bucket.", logo: siGooglecloudstorage.path, color: 1 }],
  [/AzureBlob/, { name: "Azure Blob Storage", category: STORAGE, about: "Archive topics in a container.", logo: HardDrive, color: 1 }],
  [/spooldir|FolderSource/i, { name: "Spool directory", category: STORAGE, about: "Read the CSV, JSON, XML or text files in a directory.", logo: FileText, color: 3 }],
  [/FileStream/, { name: "Local file", category: STORAGE, about: "Read or write the lines of one file on the worker.", logo: FileText, color: 6 }],
  [/rabbitmq/i, { name: "RabbitMQ", category: MESSAGING, about: "Consume from queues, publish to exchanges.", logo: siRabbitmq.path, color: 4 }],
  [/HttpSink/, { name: "HTTP", category: MESSAGING, about: "Send records to a webhook or an API.", logo: Globe, color: 3 }],
  [/syslog/i, { name: "Syslog", category: MESSAGING, about: "Receive log messages over the network.", logo: ScrollText, color: 6 }],
  [/connect\.mirror/, { name: "MirrorMaker 2", category: MESSAGING, about: "Replicate another Kafka cluster.", logo: siApachekafka.path, color: 6 }],
];

export const simpleName = (className: string): string => className.split(".").at(-1) ?? className;

export function systemOf(className: string): System {
  return SYSTEMS.find(([pattern]) => pattern.test(className))?.[1] ?? { name: simpleName(className).replace(/(?<=.)(Source|Sink)?Connector$/, ""), category: "Other", logo: Plug, color: 6 };
}

/** The order of the table above. */
export const byRank = (a: System, b: System): number => SYSTEMS.findIndex(([, system]) => system === a) - SYSTEMS.findIndex(([, system]) => system === b);

const VENDORS: [RegExp, string][] = [[/^io\.confluent\./, "Confluent"], [/^io\.debezium\./, "Debezium"], [/^io\.aiven\./, "Aiven"], [/^com\.mongodb\./, "MongoDB"], [/^com\.datastax\./, "DataStax"]];

/** Whose settings a class takes. */
export const vendorOf = (className: string): string | undefined => VENDORS.find(([pattern]) => pattern.test(className))?.[1];

/** Such as "PostgreSQL CDC source". */
export function connectorTitle(className: string, type: string): string {
  return `${systemOf(className).name}${type === "source" && vendorOf(className) === "Debezium" ? " CDC" : ""} ${type}`.trim();
}

export function Logo({ system: { logo, color }, size = 40 }: { system: System; size?: number }): JSX.Element {
  const paint = typeof logo === "string" ? { fill: "currentColor" } : { fill: "none", stroke: "currentColor", "stroke-width": 1.9, "stroke-linecap": "round" as const };
  return (
    <span class="logo" style={{ width: `${size}px`, height: `${size}px`, color: `var(--series-${color})` }} aria-hidden="true">
      <svg viewBox="0 0 24 24" {...paint}>{typeof logo === "string" ? <path d={logo} /> : logo.map(([tag, attributes]) => h(tag, attributes))}</svg>
    </span>
  );
}
