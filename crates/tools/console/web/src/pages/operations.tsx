// Operations on storage and mirrors: the plan with its confirmation, then progress and result.

import type { ComponentChildren, JSX } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Button, bytes, Card, Command, Dialog, Notice, Prose, send, State, time, toast, useAction, useData, utc } from "../ui";
import "./operations.css";

interface Plan {
  steps: string[];
  warnings: string[];
  blocked: string | null;
  command: string | null;
  pinned: object;
}

interface Operation {
  id: number;
  kind: "backup" | "restore" | "tier" | "reverse";
  title: string;
  began_ms: number;
  percent: number | null;
  bytes: number;
  activity: string | null;
  state: "running" | "succeeded" | "failed";
  message: string | null;
  warnings: string[];
}

export interface DialogEvents {
  onClose: () => void;
  onDone: () => void;
}

interface PlanDialogProps extends DialogEvents {
  title: string;
  verb: string;
  path: string;
  request: object;
  /** Plans when it opens, because the defaults are the usual choice. */
  eager?: boolean;
  /** What the user has to type, if the operation cannot be undone. */
  confirmation?: string | undefined;
  children?: ComponentChildren;
}

export const words = (text: string): string[] => text.split(/\s+/).filter((word) => word !== "");

function PlanView({ plan }: { plan: Plan }): JSX.Element {
  return (
    <div class="plan stack">
      {plan.steps.length > 0 && (
        <div class="preview" tabIndex={0} role="group" aria-label="Plan">
          <ol>{plan.steps.map((text, at) => <li key={at}><Prose text={text} /></li>)}</ol>
        </div>
      )}
      {plan.warnings.map((text, at) => <Notice key={at} tone="warn"><Prose text={text} /></Notice>)}
      {plan.blocked && <Notice tone="bad"><Prose text={plan.blocked} /></Notice>}
      {plan.command && <Command text={plan.command} />}
    </div>
  );
}

/** Executes only a request whose plan is on the screen: any edit of the form discards the plan. */
export function PlanDialog({ title, verb, path, request, eager, confirmation, onClose, onDone, children }: PlanDialogProps): JSX.Element {
  const key = JSON.stringify(request);
  const { run, isBusy, problem } = useAction();
  const [planned, setPlanned] = useState<{ key: string; plan: Plan }>();
  const [typed, setTyped] = useState("");
  const plan = planned?.key === key ? planned.plan : undefined;
  const isReady = plan !== undefined && plan.blocked === null;
  const makePlan = (): void => void run(async () => {
    setPlanned(undefined);
    setTyped("");
    setPlanned({ key, plan: await send<Plan>("POST", `${path}/plan`, request) });
  });
  const execute = async (): Promise<void> => {
    if (!(await run(() => send("POST", path, { ...request, ...plan?.pinned })))) return;
    toast(`Started: ${title}`);
    onDone();
  };
  const submit = (event: Event): void => {
    event.preventDefault();
    if (isReady) void execute();
    else makePlan();
  };
  useEffect(() => {
    if (eager) makePlan();
  }, []);
  return (
    <Dialog title={title} large onClose={onClose}>
      <form onSubmit={submit}>
        {children}
        {plan && <PlanView plan={plan} />}
        {isBusy && !plan && <p class="quiet" role="status">Planning…</p>}
        {isReady && confirmation && (
          <label>
            <span>Type <code>{confirmation}</code> to confirm</span>
            <input value={typed} autocomplete="off" onInput={(event) => setTyped(event.currentTarget.value)} />
          </label>
        )}
        {problem && <Notice tone="bad">{problem}</Notice>}
        <div class="buttons">
          <Button submit variant={isReady && confirmation ? "danger" : "main"} disabled={isBusy || (isReady && typed !== (confirmation ?? ""))}>{isReady ? verb : "Show plan"}</Button>
          <Button onClick={onClose}>Cancel</Button>
        </div>
      </form>
    </Dialog>
  );
}

export function useOperations(...kinds: Operation["kind"][]): { mayStart: boolean; operations: Operation[]; reload: () => void } {
  const { data, reload } = useData<{ may_start: boolean; operations: Operation[] }>("operations", 2000);
  return { mayStart: data?.may_start ?? false, operations: data?.operations.filter(({ kind }) => kinds.includes(kind)) ?? [], reload };
}

const STATES = { running: ["warn", "Running"], succeeded: ["good", "Succeeded"], failed: ["bad", "Failed"] } as const;

function OperationView({ operation }: { operation: Operation }): JSX.Element {
  const { title, state, percent, message, warnings, began_ms } = operation;
  const [tone, name] = STATES[state];
  return (
    <div class="operation">
      <State tone={tone}>{name}</State> <strong>{title}</strong> <span class="quiet" title={utc(began_ms)}>{time(began_ms).slice(0, 19)}</span>
      {state === "running" && <p><progress max={100} {...(percent === null ? {} : { value: percent })} aria-label={title} />{operation.bytes > 0 && bytes(operation.bytes)} {operation.activity}</p>}
      <p role="status">{message}</p>
      {warnings.length > 0 && <ul>{warnings.map((text, at) => <li key={at}><Prose text={text} /></li>)}</ul>}
    </div>
  );
}

export function OperationList({ operations }: { operations: Operation[] }): JSX.Element | null {
  if (operations.length === 0) return null;
  return <Card title="Recent operations"><div class="stack">{operations.map((it) => <OperationView key={it.id} operation={it} />)}</div></Card>;
}
