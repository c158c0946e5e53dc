import "./records.css";
import { useEffect, useLayoutEffect, useRef, useState } from "preact/hooks";
import { Failure, get, send, stream } from "../api";
import { setQuery, to, useAddress } from "../address";
import { bytes, count, duration, plural, time, timeInput, utc } from "../format";
import { Json, pretty } from "../json";
import { Copy, Dialog, useAction } from "../parts";
import { Produce } from "./produce";

export interface Shown {
  kind: string;
  text: string;
  size: number;
  schema_id?: number;
  is_cut?: boolean;
  problem?: string;
}

export interface RecordLine {
  partition: number;
  offset: number;
  time_ms: number;
  key: Shown;
  value: Shown;
  headers: [string, Shown][];
}

interface Progress {
  read: number;
  bytes: number;
  found: number;
  skipped: number;
  total: number;
  ms: number;
}

/** Records that open transactions hold back. */
interface Hidden {
  records: number;
  transaction: { partition: number; start_offset: number; producer_id: number; last_ms: number } | null;
}

interface Line {
  hidden?: Hidden;
  record?: RecordLine;
  progress?: Progress;
  end?: { reason: string; message?: string };
}

/** Live records that are kept on the page. */
const LIVE_MAX = 500;

const identity = ({ partition, offset }: RecordLine) => `${partition}-${offset}`;

/** Reads as the address says, again whenever it changes. */
function useScan(topic: string, address: string, round: number) {
  const [records, setRecords] = useState<RecordLine[]>([]);
  const [progress, setProgress] = useState<Progress>();
  const [end, setEnd] = useState<Line["end"]>();
  const [hidden, setHidden] = useState<Hidden>();
  const stop = useRef<AbortController>();
  useEffect(() => {
    const current = new AbortController();
    stop.current = current;
    setRecords([]);
    setProgress(undefined);
    setEnd(undefined);
    setHidden(undefined);
    const isLive = address.includes("from=live");
    const take = (lines: Line[]) => {
      const found = lines.flatMap(({ record }) => (record ? [record] : []));
      if (found.length > 0) {
        setRecords((before) => (isLive ? [...found.reverse(), ...before].slice(0, LIVE_MAX) : [...before, ...found]));
      }
      const last = lines.findLast((line) => line.progress);
      if (last) setProgress(last.progress);
      const held = lines.find((line) => line.hidden);
      if (held) setHidden(held.hidden);
      const over = lines.find((line) => line.end);
      if (over) setEnd(over.end);
    };
    stream<Line>(`topics/${encodeURIComponent(topic)}/records?${address}`, take, current.signal).catch((error: unknown) => {
      if (!current.signal.aborted) setEnd({ reason: "error", message: error instanceof Failure ? error.message : String(error) });
    });
    return () => current.abort();
  }, [topic, address, round]);
  const halt = () => {
    stop.current?.abort();
    setEnd((known) => known ?? { reason: "stopped" });
  };
  return { records, progress, end, hidden, halt };
}

function Status({ progress, end, found }: { progress: Progress | undefined; end: Line["end"]; found: number }) {
  const read = progress ? `${count(progress.read)} read, ${bytes(progress.bytes)}` : "";
  const skipped = progress?.skipped ? `, ${count(progress.skipped)} too fast to show` : "";
  const reasons: Record<string, string> = {
    end: found === 0 ? "Nothing found up to the end." : "That is all there is.",
    limit: "There may be more.",
    stopped: "Stopped.",
    silence: "The brokers sent nothing more; some records may be missing.",
  };
  return (
    <p class="quiet scan" role="status">
      {!end && progress && progress.total > 0 && <progress max={progress.total} value={Math.min(progress.read, progress.total)} aria-label="How much was read" />}
      {end?.reason === "error" ? "" : `${count(found)} found${read && ` (${read}${skipped})`}. ${end ? (reasons[end.reason] ?? "") : ""}`}
    </p>
  );
}

/** Why newer records are not shown yet. */
function Held({ topic, hidden: { records, transaction } }: { topic: string; hidden: Hidden }) {
  const silent = transaction && transaction.last_ms > 0 ? ` It last wrote ${duration(Date.now() - transaction.last_ms)} ago.` : "";
  return (
    <div class="held" role="status">
      {plural(records, "newer record")} {records === 1 ? "waits" : "wait"} for an open transaction to end{transaction && ` in partition ${transaction.partition}`}.{silent}
      {transaction && (
        <details>
          <summary>Its application is gone?</summary>
          <p>Then end the transaction; what it wrote is not shown to anybody.</p>
          <pre class="code" tabIndex={0}>ottla kafka-transactions --bootstrap-server localhost:9092 abort --topic {topic} --partition {transaction.partition} --start-offset {transaction.start_offset}</pre>
        </details>
      )}
    </div>
  );
}

/** A time; where there is little room, only that of the day. */
function Moment({ ms }: { ms: number }) {
  const text = time(ms);
  return <><span class="wide">{text.slice(0, -12)}</span>{text.slice(-12)}</>;
}

const first = (text: string) => text.slice(0, 300).replace(/\s+/g, " ");

function Brief({ shown }: { shown: Shown }) {
  if (shown.kind === "null") return <span class="quiet">none</span>;
  if (shown.text === "") return <span class="quiet">empty</span>;
  return <span class={shown.kind === "binary" ? "quiet mono" : "mono"}>{first(shown.text)}</span>;
}

function Part({ name, shown, link }: { name: string; shown: Shown; link: string }) {
  const isJson = shown.kind !== "text" && shown.kind !== "binary" && /^[[{]/.test(shown.text.trimStart());
  const kind = shown.schema_id === undefined ? shown.kind : `${shown.kind}, schema ${shown.schema_id}`;
  if (shown.kind === "null") return <section><h3>{name}</h3><p class="quiet">none</p></section>;
  return (
    <section aria-label={name}>
      <div class="part-title">
        <h3>{name}</h3>
        <span class="quiet">{kind} · {bytes(shown.size)}{shown.is_cut && ", only the beginning"}</span>
        <Copy text={isJson ? pretty(shown.text) : shown.text} />
        <a href={link} download>Download</a>
      </div>
      {shown.problem && <p class="trouble">{shown.problem}</p>}
      {isJson ? <Json text={shown.text} /> : <pre class="code" tabIndex={0}>{shown.text}</pre>}
    </section>
  );
}

/** One record with all it has. Its list has only the beginning of long values. */
function Detail({ topic, place, onClose }: { topic: string; place: string; onClose: () => void }) {
  const [partition = "", offset = ""] = place.split("-");
  const path = `topics/${encodeURIComponent(topic)}/partitions/${partition}/records/${offset}`;
  const [record, setRecord] = useState<RecordLine>();
  const [again, setAgain] = useState("");
  const [told, setTold] = useState("");
  const { run, isBusy, problem } = useAction();
  useEffect(() => {
    setRecord(undefined);
    void run(async () => setRecord(await get<RecordLine>(path)));
  }, [path]);
  // Dead letters say where they came from.
  const origins = ["__connect.errors.topic", "kafka_dlt-original-topic", "x-original-topic"];
  const origin = record?.headers.find(([name]) => origins.includes(name))?.[1].text;
  const resend = async (event: Event) => {
    event.preventDefault();
    await run(async () => {
      const sent = await send<{ topic: string; partition: number; offset: number }>("POST", `${path}/copies`, { topic: again || topic });
      setTold(`Sent to ${sent.topic}, partition ${sent.partition}, offset ${sent.offset}.`);
    });
  };
  return (
    <Dialog title={`Partition ${partition}, offset ${offset}`} onClose={onClose}>
      {problem && <p class="trouble" role="alert">{problem}</p>}
      {record && (
        <div class="record">
          <p title={utc(record.time_ms)}>{time(record.time_ms)}</p>
          <Part name="Key" shown={record.key} link={`/api/${path}/key`} />
          <Part name="Value" shown={record.value} link={`/api/${path}/value`} />
          {record.headers.length > 0 && (
            <section aria-label="Headers">
              <h3>Headers</h3>
              <dl class="headers">
                {record.headers.map(([name, value], at) => <div key={at}><dt>{name}</dt><dd class="mono">{value.text}</dd></div>)}
              </dl>
            </section>
          )}
          <form class="again" onSubmit={resend}>
            <label>
              Send again to
              <input value={again} placeholder={topic} list="origin" onInput={(event) => setAgain(event.currentTarget.value)} />
            </label>
            {origin && <datalist id="origin"><option value={origin} /></datalist>}
            <button type="submit" disabled={isBusy}>Send again</button>
          </form>
          {told && <p class="told" role="status">{told}</p>}
        </div>
      )}
    </Dialog>
  );
}

function save(topic: string, records: RecordLine[]) {
  const text = records.map((record) => `${JSON.stringify(record)}\n`).join("");
  const url = URL.createObjectURL(new Blob([text], { type: "application/x-ndjson" }));
  const link = document.createElement("a");
  link.href = url;
  link.download = `${topic}.ndjson`;
  link.click();
  URL.revokeObjectURL(url);
}

const STARTS = [
  ["latest", "Newest first"],
  ["live", "Live"],
  ["time", "From a time"],
  ["offset", "From an offset"],
  ["earliest", "From the beginning"],
] as const;

export function Records({ topic, partitions }: { topic: string; partitions: number }) {
  const { query } = useAddress();
  const [round, setRound] = useState(0);
  const from = query.get("from") ?? "latest";
  const asked = new URLSearchParams({ from });
  for (const name of ["partition", "limit", "search"]) {
    const value = query.get(name);
    if (value) asked.set(name, value);
  }
  const at = query.get("at") ?? (from === "time" ? String(new Date().setMinutes(0, 0, 0)) : "0");
  if (from === "time" || from === "offset") asked.set("at", at);
  const { records, progress, end, hidden, halt } = useScan(topic, asked.toString(), round);
  const [search, setSearch] = useState(query.get("search") ?? "");
  const open = query.get("record");
  const limit = Number(query.get("limit") ?? 50);
  useLayoutEffect(() => {
    const stop = (event: KeyboardEvent) => event.key === "Escape" && !document.querySelector("dialog[open]") && halt();
    addEventListener("keydown", stop);
    return () => removeEventListener("keydown", stop);
  });
  return (
    <>
      <form class="tools" onSubmit={(event) => { event.preventDefault(); setQuery({ search }); setRound(round + 1); }}>
        <select aria-label="Where to begin" value={from} onChange={(event) => setQuery({ from: event.currentTarget.value, at: null })}>
          {STARTS.map(([value, name]) => <option key={value} value={value}>{name}</option>)}
        </select>
        {from === "time" && (
          <input
            type="datetime-local"
            step="1"
            aria-label="Time"
            value={timeInput(Number(at))}
            onChange={(event) => event.currentTarget.value && setQuery({ at: String(new Date(event.currentTarget.value).getTime()) })}
          />
        )}
        {from === "offset" && <input type="number" min="0" aria-label="Offset" value={at} onChange={(event) => setQuery({ at: event.currentTarget.value })} />}
        {partitions > 1 && (
          <select aria-label="Partition" value={query.get("partition") ?? ""} onChange={(event) => setQuery({ partition: event.currentTarget.value })}>
            <option value="">All partitions</option>
            {Array.from({ length: Math.min(partitions, 1000) }, (_, at) => <option key={at} value={String(at)}>Partition {at}</option>)}
          </select>
        )}
        <input type="search" class="grow" aria-label="Search in records" placeholder="Search in keys, values, headers   /" value={search} onInput={(event) => setSearch(event.currentTarget.value)} />
        {/* Keys keep these apart: one button that changed its kind while it is pressed would submit. */}
        {end ? <button key="read" type="submit">Read again</button> : <button key="stop" type="button" class="main" onClick={halt}>Stop</button>}
        <button type="button" onClick={() => setQuery({ write: "1" }, false)}>Write record</button>
      </form>
      {end?.reason === "error" && <p class="trouble" role="alert">{end.message}</p>}
      {hidden && <Held topic={topic} hidden={hidden} />}
      {records.length > 0 && (
        <table class="records" aria-label="Records">
          <thead>
            <tr><th scope="col">Time</th><th scope="col" class="wide">Partition</th><th scope="col" class="wide number">Offset</th><th scope="col">Key</th><th scope="col">Value</th></tr>
          </thead>
          <tbody>
            {records.map((record) => (
              <tr key={identity(record)}>
                <td title={utc(record.time_ms)}>
                  <a href={`${location.pathname}?${withRecord(query, identity(record))}`}><Moment ms={record.time_ms} /></a>
                </td>
                <td class="wide">{record.partition}</td>
                <td class="wide number">{record.offset}</td>
                <td class="key"><Brief shown={record.key} /></td>
                <td class="value"><Brief shown={record.value} /></td>
              </tr>
            ))}
          </tbody>
        </table>
      )}
      <div class="after">
        <Status progress={progress} end={end} found={records.length} />
        {end?.reason === "limit" && <button type="button" onClick={() => setQuery({ limit: String(Math.min(10_000, limit * 4)) })}>More</button>}
        {records.length > 0 && <button type="button" class="plain" onClick={() => save(topic, records)}>Download these</button>}
      </div>
      {end?.reason === "end" && records.length === 0 && !query.get("search") && (
        <div class="empty">
          <p>{from === "latest" ? "The topic has no records. Write the first one:" : "There are no records from here on."}</p>
          {from === "latest" && <pre class="code">ottla record write {topic} "hello"</pre>}
        </div>
      )}
      {open && <Detail topic={topic} place={open} onClose={() => setQuery({ record: null })} />}
      {query.get("write") === "1" && <Produce topic={topic} partitions={partitions} onClose={() => setQuery({ write: null })} onDone={() => setRound((round) => round + 1)} />}
    </>
  );
}

function withRecord(query: URLSearchParams, place: string): string {
  const changed = new URLSearchParams(query);
  changed.set("record", place);
  return changed.toString();
}

export const recordLink = (topic: string, partition: number, offset: number) => `${to("topics", topic)}?record=${partition}-${offset}`;
