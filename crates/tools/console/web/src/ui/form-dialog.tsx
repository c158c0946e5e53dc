// A dialog with a form: it runs an action, shows why that failed, and confirms success.

import type { ComponentChildren, JSX } from "preact";
import { Dialog, useAction } from "../parts";
import { Button } from "./button";
import { Notice } from "./card";
import { toast } from "./toast";

interface FormDialogProps {
  title: string;
  /** The text of the submit button. */
  verb: string;
  danger?: boolean;
  disabled?: boolean;
  large?: boolean;
  action: () => Promise<unknown>;
  /** The toast after success. */
  success?: string;
  /** More buttons, between the submit button and Cancel. */
  buttons?: ComponentChildren;
  onClose: () => void;
  onDone: () => void;
  children: ComponentChildren;
}

export function FormDialog({ title, verb, danger, disabled, large, action, success, buttons, onClose, onDone, children }: FormDialogProps): JSX.Element {
  const { run, isBusy, problem } = useAction();
  const submit = async (event: Event): Promise<void> => {
    event.preventDefault();
    if (!(await run(action))) return;
    if (success) toast(success);
    onDone();
  };
  return (
    <Dialog title={title} large={large} onClose={onClose}>
      <form onSubmit={(event) => void submit(event)}>
        {children}
        {problem && <Notice tone="bad">{problem}</Notice>}
        <div class="buttons">
          <Button submit variant={danger ? "danger" : "main"} disabled={disabled || isBusy}>{verb}</Button>
          {buttons}
          <Button onClick={onClose}>Cancel</Button>
        </div>
      </form>
    </Dialog>
  );
}

/** Runs `action` for each name in turn, even after a failure, and then throws all failures. */
export async function forEach(names: string[], action: (name: string) => Promise<unknown>): Promise<void> {
  const failures: string[] = [];
  for (const name of names) {
    try {
      await action(name);
    } catch (error) {
      failures.push(`${name}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  if (failures.length > 0) throw new Error(`${failures.length} of ${names.length} failed. ${failures.slice(0, 5).join("; ")}`);
}
