// The conversation with the assistant. It lives in this tab only, and outlasts the panel.

import { useLayoutEffect, useState } from "preact/hooks";
import { stream } from "../../ui";

export interface ToolCall {
  id: string;
  function: { name: string; arguments: string };
}

export type Message =
  | { role: "user"; content: string }
  | { role: "assistant"; content: string | null; tool_calls?: ToolCall[] }
  | { role: "tool"; tool_call_id: string; content: string };

export type End = { reason: "done" | "steps" | "stopped" } | { reason: "approval"; id: string; destructive: boolean } | { reason: "error"; message: string };

export interface Conversation {
  messages: Message[];
  /** Undefined while the assistant works. */
  end: End | undefined;
}

const EMPTY: Conversation = { messages: [], end: { reason: "done" } };
let state = EMPTY;
let running: AbortController | undefined;
let notify: ((state: Conversation) => void) | undefined;

function update(change: Partial<Conversation>): void {
  state = { ...state, ...change };
  notify?.(state);
}

export function useConversation(): Conversation {
  const [current, setCurrent] = useState(state);
  useLayoutEffect(() => {
    notify = setCurrent;
    return () => (notify = undefined);
  }, []);
  return current;
}

/** Sends a question or a decision; without either, the assistant continues. Returns whether messages were added. */
export async function proceed(input: { question?: string; decision?: { id: string; approved: boolean } } = {}): Promise<boolean> {
  if (!state.end) return false;
  const before = state.messages.length;
  const { signal } = (running = new AbortController());
  update({ end: undefined });
  const take = (lines: { message?: Message; end?: End }[]): void => {
    if (!signal.aborted) update({ messages: [...state.messages, ...lines.flatMap(({ message }) => message ?? [])], end: lines.at(-1)?.end });
  };
  const message = await stream("assistants/chat", take, signal, { messages: state.messages, ...input }).then(() => "The connection closed before the answer was complete.", (error: Error) => error.message);
  if (!signal.aborted && !state.end) update({ end: { reason: "error", message } });
  return signal.aborted || state.messages.length > before;
}

export function stop(): void {
  running?.abort();
  update({ end: { reason: "stopped" } });
}

export function clear(): void {
  running?.abort();
  update(EMPTY);
}
