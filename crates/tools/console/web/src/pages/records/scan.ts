// Streams the records that a query selects.

import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { stream } from "../../ui";
import { type RecordLine, topicApi } from "./record";

export interface Progress {
  read: number;
  /** The offsets that were passed, if the brokers search. `read` then counts only what they have sent. */
  searched?: number;
  bytes: number;
  skipped: number;
  total: number;
  ms: number;
}

/** Records that open transactions hold back. */
export interface Hidden {
  records: number;
  transaction: { partition: number; start_offset: number; producer_id: number; last_ms: number } | null;
}

export interface Scan {
  records: RecordLine[];
  progress?: Progress;
  hidden?: Hidden;
  /** Why it is unknown whether an open transaction holds back records. */
  hidden_unknown?: string;
  /** The partitions that could not be read. */
  unavailable?: number[];
  end?: { reason: "end" | "limit" | "silence" | "stopped" | "error"; message?: string; undecoded?: { count: number; problem: string } };
}

type Line = Omit<Scan, "records"> & { record?: RecordLine };

/** Live records that are kept on the page. */
export const LIVE_MAX = 500;

/** Reads again whenever the query, the limit or `round` changes. */
export function useScan(topic: string, query: string, limit: number, round: number): Scan & { stop: () => void } {
  const [scan, setScan] = useState<Scan>({ records: [] });
  const running = useRef<AbortController | undefined>(undefined);
  const previous = useRef("");
  useLayoutEffect(() => {
    const controller = new AbortController();
    running.current = controller;
    const isLive = new URLSearchParams(query).get("from") === "live";
    // A refresh or a higher limit keeps the rows, and so the scroll position, until there are as many new ones.
    const kept = previous.current === query && !isLive ? scan.records : [];
    previous.current = query;
    let next: Scan = { records: [] };
    const take = (lines: Line[]): void => {
      const found = lines.flatMap(({ record }) => record ?? []);
      for (const { progress = next.progress, hidden = next.hidden, hidden_unknown = next.hidden_unknown, unavailable = next.unavailable, end = next.end } of lines) {
        next = { ...next, progress, hidden, hidden_unknown, unavailable, end };
      }
      if (found.length > 0) next.records = isLive ? [...found.reverse(), ...next.records].slice(0, LIVE_MAX) : [...next.records, ...found];
      if (!controller.signal.aborted) setScan(next.end || next.records.length >= kept.length ? next : { ...next, records: kept });
    };
    const fail = (message: string): void => take([{ end: next.end ?? { reason: "error", message } }]);
    take([]);
    stream<Line>(`${topicApi(topic)}/records?${query}${isLive ? "" : `&limit=${limit}`}`, take, controller.signal).then(
      () => fail("The connection closed before all records were read."),
      (error: unknown) => fail(error instanceof Error ? error.message : String(error)),
    );
    return () => controller.abort();
  }, [topic, query, limit, round]);
  const stop = (): void => {
    running.current?.abort();
    setScan((known) => ({ ...known, end: known.end ?? { reason: "stopped" } }));
  };
  return { ...scan, stop };
}
