// Dialogs that rename and repartition a topic. Each shows the plan first.

import type { JSX } from "preact";
import { useEffect, useRef, useState } from "preact/hooks";
import { Button, exact, FormDialog, Notice, send, toast, Waiting } from "../ui";
import { topicPath } from "./topic-dialogs";
import type { TopicRow } from "./topic-row";

type Plan = { steps: string[]; warnings: string[]; obstacles: string[] };
type Outcome = { outcome: "unchanged" | "switched" | "unfinished"; stage?: string; groups?: string; copied?: number; remaining?: number };

/** A plan takes several requests to the cluster, so it waits for a pause in typing. */
const TYPING_PAUSE_MS = 400;

/** The plan for `body`, or undefined while it is made. A failure is an obstacle. */
function usePlan(path: string, body: object | null, round = 0): Plan | undefined {
  const text = JSON.stringify(body);
  const [state, setState] = useState<{ text: string; plan: Plan }>();
  useEffect(() => {
    if (text === "null") return undefined;
    let isCurrent = true;
    const timer = setTimeout(() => {
      void send<Plan>("POST", `${path}/plan`, JSON.parse(text))
        .catch((error: unknown): Plan => ({ steps: [], warnings: [], obstacles: [error instanceof Error ? error.message : String(error)] }))
        .then((plan) => {
          if (isCurrent) setState({ text, plan });
        });
    }, TYPING_PAUSE_MS);
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [path, text, round]);
  return state?.text === text ? state.plan : undefined;
}

const isPossible = (plan: Plan | undefined): boolean => plan !== undefined && plan.steps.length > 0 && plan.obstacles.length === 0;

function PlanView({ plan }: { plan: Plan | undefined }): JSX.Element {
  if (!plan) return <Waiting error={undefined} />;
  if (plan.obstacles.length > 0) return <>{plan.obstacles.map((obstacle) => <Notice key={obstacle} tone="bad">{obstacle}</Notice>)}</>;
  if (plan.steps.length === 0) return <p class="quiet">There is nothing to change.</p>;
  return (
    <>
      <h3>Plan</h3>
      <ol>{plan.steps.map((step) => <li key={step}>{step}</li>)}</ol>
      {plan.warnings.map((warning) => <Notice key={warning} tone="warn">Warning: {warning}</Notice>)}
    </>
  );
}

export function RenameTopic({ topic, onClose, onDone }: { topic: TopicRow; onClose: () => void; onDone: (name: string) => void }): JSX.Element {
  const [name, setName] = useState(topic.name);
  const path = `${topicPath(topic.name)}/rename`;
  const body = name === topic.name || name === "" ? null : { name };
  const plan = usePlan(path, body);
  return (
    <FormDialog title="Rename topic" verb="Rename" large disabled={!isPossible(plan)} action={() => send("POST", path, body)} success={`Renamed ${topic.name} to ${name}`} onClose={onClose} onDone={() => onDone(name)}>
      <label>New name<input required autofocus autocomplete="off" value={name} onInput={(event) => setName(event.currentTarget.value)} /></label>
      {body && <PlanView plan={plan} />}
    </FormDialog>
  );
}

function describe({ stage, groups, copied = 0, remaining = 0 }: Outcome): string {
  if (stage === "ready") return "Switching to the new partitions. This can no longer be cancelled.";
  if (stage === "waiting") return `The copy has caught up. Stop these consumer groups to switch: ${groups ?? ""}`;
  return `Copied ${exact(copied)} records, about ${exact(remaining)} left. Cancel deletes the copy, and leaves the topic as it is.`;
}

/** The last cancellation. It waits for the request that is copying, and must not delete a later copy. */
let cancellation: Promise<unknown> = Promise.resolve();

/** Deletes the copy once `work` has ended, unless that has switched. */
function cancelAfter(work: Promise<void>, path: string, name: string): void {
  cancellation = work
    .catch(() => send("DELETE", path).then(() => toast(`Cancelled the repartition of ${name}`)))
    .catch((error: unknown) => toast(`Cannot delete the copy of ${name}: ${error instanceof Error ? error.message : String(error)}`));
}

export function RepartitionTopic({ topic, onClose, onDone }: { topic: TopicRow; onClose: () => void; onDone: () => void }): JSX.Element {
  const [wanted, setWanted] = useState(String(topic.partitions));
  const [partitioner, setPartitioner] = useState("");
  const [byTimestamp, setByTimestamp] = useState(false);
  const [withoutUndo, setWithoutUndo] = useState(false);
  const [acceptsFailures, setAcceptsFailures] = useState(false);
  const [progress, setProgress] = useState<Outcome>();
  const [round, setRound] = useState(0);
  const isOpen = useRef(true);
  const work = useRef<Promise<void> | undefined>(undefined);
  useEffect(() => () => {
    isOpen.current = false;
  }, []);
  const path = `${topicPath(topic.name)}/repartition`;
  const body = { partitions: Number(wanted), partitioner: partitioner || null, order_by_timestamp: byTimestamp, without_undo: withoutUndo, accept_failed_deliveries: acceptsFailures };
  const plan = usePlan(path, Number.isInteger(body.partitions) && body.partitions > 0 ? body : null, round);
  const run = async (): Promise<void> => {
    try {
      let outcome: Outcome = { outcome: "unfinished", remaining: topic.records ?? 0 };
      setProgress(outcome);
      await cancellation;
      while (isOpen.current) {
        // A request cannot be taken back, so only one that is sent for that purpose may switch.
        const copyOnly: boolean = outcome.stage !== "ready";
        outcome = await send<Outcome>("POST", path, { ...body, copy_only: copyOnly });
        if (outcome.outcome !== "unfinished") return;
        setProgress(outcome);
      }
      throw new Error("The repartition has stopped.");
    } finally {
      setProgress(undefined);
    }
  };
  const action = (): Promise<void> => {
    work.current = run();
    return work.current;
  };
  const close = (): void => {
    if (isOpen.current && work.current) cancelAfter(work.current, path, topic.name);
    isOpen.current = false;
    onClose();
  };
  const hasCopy = plan?.obstacles.some((obstacle) => obstacle.includes("--cancel"));
  const cancel = (): void => void send("DELETE", path).finally(() => setRound(round + 1));
  return (
    <FormDialog title="Repartition topic" verb="Repartition" large disabled={!isPossible(plan)} action={action} success={`${topic.name} now has ${wanted} partitions`} buttons={hasCopy && <Button onClick={cancel}>Delete the unfinished copy</Button>} onClose={close} onDone={onDone}>
      {progress ? <Notice>{describe(progress)}</Notice> : (
        <>
          <label>Partitions<input type="number" required autofocus min="1" value={wanted} onInput={(event) => setWanted(event.currentTarget.value)} /></label>
          <label>
            Partitioner of the producers
            <select value={partitioner} onInput={(event) => setPartitioner(event.currentTarget.value)}>
              <option value="">Detect from the keys</option>
              <option value="murmur2">murmur2 (Java, Ottla)</option>
              <option value="crc32">crc32 (librdkafka)</option>
              <option value="fnv1a">fnv1a (Sarama)</option>
            </select>
          </label>
          <label class="check"><input type="checkbox" checked={byTimestamp} onInput={(event) => setByTimestamp(event.currentTarget.checked)} />Order by timestamp if a key is in several partitions</label>
          <label class="check"><input type="checkbox" checked={withoutUndo} onInput={(event) => setWithoutUndo(event.currentTarget.checked)} />Go on without undo if the trash cannot keep the old topic</label>
          <label class="check"><input type="checkbox" checked={acceptsFailures} onInput={(event) => setAcceptsFailures(event.currentTarget.checked)} />Accept failed deliveries of running producers</label>
          {wanted !== "" && <PlanView plan={plan} />}
        </>
      )}
    </FormDialog>
  );
}
