// The charts that the overview, brokers and topics have in common.

import type { JSX } from "preact";
import { Chart, type Metrics, RangePicker } from "../ui";

const OTTLA_ONLY = "Only Ottla brokers report this, to users who may describe the cluster's configs.";

type Props = { metrics: Metrics | undefined };

export function MetricsHeading({ text = "Metrics" }: { text?: string }): JSX.Element {
  return <div class="title-row"><h2>{text}</h2><RangePicker /></div>;
}

export function BytesChart({ metrics }: Props): JSX.Element {
  return <Chart title="Throughput" unit="bytes/s" metrics={metrics} lines={{ bytes_in: "In", bytes_out: "Out" }} unavailable={OTTLA_ONLY} />;
}

export function RecordsChart({ metrics, hideLatest }: Props & { hideLatest?: boolean }): JSX.Element {
  return <Chart title="Records" unit="rate" metrics={metrics} lines={{ records_in: "Produced", records_out: "Consumed" }} hideLatest={hideLatest} />;
}

export function LatencyChart({ metrics }: Props): JSX.Element {
  const lines = { produce_p99: "Produce p99", produce_p50: "Produce p50", fetch_p99: "Fetch p99" };
  const unavailable = metrics?.series.produce_p99 ? "No produce or fetch requests in this time range." : OTTLA_ONLY;
  return <Chart title="Latency" unit="ms" color={3} metrics={metrics} lines={lines} unavailable={unavailable} />;
}

export function SizeChart({ metrics }: Props): JSX.Element {
  return <Chart title="Log size" unit="bytes" color={6} metrics={metrics} lines={{ stored_bytes: "Size" }} hideLatest />;
}

/** One line for each subject of a `by` query, or for the first `max` of `names`. */
export function linesOf(names: string[], max = 5, prefix = ""): Record<string, string> {
  return Object.fromEntries(names.slice(0, max).sort().map((name) => [name, prefix + name]));
}
