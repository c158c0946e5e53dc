// The record counters of a connector's tasks, from the Prometheus metrics of Ottla's Kafka Connect.

import { useLayoutEffect, useState } from "preact/hooks";
import { request } from "../../ui";

const METRICS = {
  kafka_connect_source_task_source_record_write_total: "records",
  kafka_connect_sink_task_sink_record_send_total: "records",
  kafka_connect_task_error_total_record_errors: "errors",
  kafka_connect_task_error_total_records_skipped: "skipped",
} as const;
const POLL_MS = 3000;

export type Counters = Partial<Record<(typeof METRICS)[keyof typeof METRICS], number>>;

/** By task. Tasks that do not run on the console's worker are missing, as are all on Apache Kafka's. */
export function useCounters(connector: string): Record<number, Counters | undefined> {
  const [counters, setCounters] = useState<Record<number, Counters>>({});
  useLayoutEffect(() => {
    const controller = new AbortController();
    const label = connector.replace(/["\\]/g, "\\$&");
    const load = async (): Promise<void> => {
      const page = await (await request("GET", "connect/metrics", undefined, controller.signal)).text();
      const found: Record<number, Counters> = {};
      for (const [, metric = "", name, task, value] of page.matchAll(/^(\w+)\{connector="(.*)",task="(\d+)"\} (\S+)$/gm)) {
        if (name === label && Object.hasOwn(METRICS, metric)) (found[Number(task)] ??= {})[METRICS[metric as keyof typeof METRICS]] = Number(value);
      }
      setCounters(found);
    };
    const poll = (): void => void (document.hidden || load().catch(() => setCounters({})));
    poll();
    const timer = setInterval(poll, POLL_MS);
    return () => {
      controller.abort();
      clearInterval(timer);
    };
  }, [connector]);
  return counters;
}
