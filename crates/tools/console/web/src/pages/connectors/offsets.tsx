// The committed offsets of a connector.

import type { JSX } from "preact";
import { useLayoutEffect, useState } from "preact/hooks";
import { highlight } from "../../json";
import { inline, type JsonValue, member, parseJson } from "../../json-value";
import { Button, type Column, Destroy, EmptyState, type Failure, request, send, Table, Waiting } from "../../ui";
import { recordLink } from "../records/record";
import { connectorApi } from "./connect";

const text = (value: JsonValue | undefined): string => (!value ? "" : "text" in value ? value.text : inline(value));
const field = (row: JsonValue, part: string, name: string): string => text(member(member(row, part), name));

const SINK: Column<JsonValue>[] = [
  { id: "topic", title: "Topic", by: (row) => field(row, "partition", "kafka_topic") + field(row, "partition", "kafka_partition").padStart(10), show: (row) => field(row, "partition", "kafka_topic") },
  { id: "partition", title: "Partition", number: true, show: (row) => field(row, "partition", "kafka_partition") },
  { id: "offset", title: "Committed offset", number: true, show: (row) => <a href={recordLink(field(row, "partition", "kafka_topic"), field(row, "partition", "kafka_partition"), field(row, "offset", "kafka_offset"))} title="The next record">{field(row, "offset", "kafka_offset")}</a> },
];

export function Offsets({ name, isSink, isStopped }: { name: string; isSink: boolean; isStopped: boolean }): JSX.Element {
  const path = `${connectorApi(name)}/offsets`;
  const [rows, setRows] = useState<JsonValue[]>();
  const [error, setError] = useState<Failure>();
  const [isResetting, setResetting] = useState(false);
  // Log sequence numbers exceed what JSON.parse keeps exact.
  const load = (): void => void request("GET", path, undefined).then(async (response) => {
    const offsets = member(parseJson(await response.text()), "offsets");
    setRows(offsets?.kind === "array" ? offsets.items : []);
  }, setError);
  useLayoutEffect(load, [path, isResetting, isStopped]);
  if (!rows) return <Waiting error={error} />;
  const empty = <EmptyState icon="clock" title="No committed offsets">Offsets appear after the first commit, by default within a minute of the first record.</EmptyState>;
  return (
    <>
      <div class="tools">
        <Button icon="refresh" onClick={load}>Refresh</Button>
        <Button icon="reset" variant="danger" disabled={!isStopped || rows.length === 0} onClick={() => setResetting(true)}>Reset offsets</Button>
        {!isStopped && <span class="quiet">Stop the connector to reset its offsets.</span>}
      </div>
      {isSink || rows.length === 0 ? <Table name="Offsets" columns={SINK} rows={rows} id={inline} sort="topic" empty={empty} /> : (
        <div class="table-frame">
          <table class="config" aria-label="Offsets">
            <thead><tr><th scope="col">Source partition</th><th scope="col">Offset</th></tr></thead>
            <tbody>{rows.map((row, at) => <tr key={at}>{["partition", "offset"].map((part) => <td key={part} class="mono">{highlight(text(member(row, part)), "json")}</td>)}</tr>)}</tbody>
          </table>
        </div>
      )}
      {isResetting && <Destroy title="Reset offsets" name={name} what="The connector starts from the beginning when it is resumed, and processes records again." verb="Reset offsets" success="Offsets were reset" action={() => send("DELETE", path)} onClose={() => setResetting(false)} onDone={() => setResetting(false)} />}
    </>
  );
}
