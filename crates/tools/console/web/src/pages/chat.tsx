// The chat assistant, in a panel beside every page.

import "./chat.css";
import { Fragment, type JSX } from "preact";
import { useLayoutEffect, useRef, useState } from "preact/hooks";
import { Json } from "../json";
import { inline, member, parseJson } from "../json-value";
import { Button, EmptyState, Icon, Notice, SidePanel, useAddress, useData, Waiting } from "../ui";
import { type Assistants, CHAT_SETTINGS } from "./assistants";
import { clear, type Conversation, proceed, stop, type ToolCall, useConversation } from "./chat/conversation";
import { Markdown } from "./chat/markdown";

function suggestions([section, name]: string[]): string[] {
  const ofPage = name && name !== "new" && {
    topics: `What do the latest records of topic ${name} contain?`,
    groups: `Why is consumer group ${name} lagging?`,
    connectors: `Is connector ${name} healthy?`,
  }[section ?? ""];
  return [...(ofPage ? [ofPage] : []), "Is the cluster healthy?", "Which consumer groups have the most lag, and why?", "Which topics are the busiest?"];
}

function Call({ call: { id, function: { name, arguments: text } }, conversation: { messages, end } }: { call: ToolCall; conversation: Conversation }): JSX.Element {
  if (end?.reason === "approval" && end.id === id) {
    const decide = (approved: boolean) => (): void => void proceed({ decision: { id, approved } });
    return (
      <div class={end.destructive ? "chat-approval destructive" : "chat-approval"} role="group" aria-label="Approval">
        <b>Run <code>{name}</code>?</b>
        <p>{end.destructive ? "This can destroy data, and cannot be undone." : "This changes the cluster."} It runs with your permissions.</p>
        <Json text={text} />
        <div class="buttons"><Button variant={end.destructive ? "danger" : "main"} onClick={decide(true)}>Approve</Button><Button onClick={decide(false)}>Decline</Button></div>
      </div>
    );
  }
  const result = messages.find((message) => message.role === "tool" && message.tool_call_id === id)?.content ?? undefined;
  const error = member(parseJson(result ?? ""), "error");
  const parsed = parseJson(text);
  const summary = parsed?.kind === "object" ? parsed.entries.map(([key, value]) => `${key}: ${inline(value)}`).join(", ") : text;
  const [icon, tone, outcome] = result === undefined ? (["clock", "quiet", "no result yet"] as const) : error ? (["error", "bad", "failed"] as const) : (["ok", "good", "succeeded"] as const);
  return (
    <details class="chat-call">
      <summary><span class={tone} role="img" aria-label={outcome}><Icon name={icon} size={14} /></span><b>{name}</b><span>{error && "text" in error ? error.text : summary}</span><Icon name="expand" size={14} /></summary>
      <Json text={text || "{}"} />
      {result !== undefined && <Json text={result} />}
    </details>
  );
}

function Messages({ conversation }: { conversation: Conversation }): JSX.Element {
  const { messages, end } = conversation;
  const bottom = useRef<HTMLDivElement>(null);
  useLayoutEffect(() => void bottom.current?.scrollIntoView({ block: "end" }), [conversation]);
  const last = messages.at(-1);
  const canContinue = last !== undefined && (last.role !== "assistant" || last.tool_calls !== undefined);
  const again = (text: string): JSX.Element | false => canContinue && <button type="button" class="link" onClick={() => void proceed()}>{text}</button>;
  return (
    <div class="chat" role="log" aria-label="Conversation">
      {messages.map((message, at) => (
        <Fragment key={at}>
          {message.role === "user" && <p class="chat-question">{message.content}</p>}
          {message.role === "assistant" && message.content && <Markdown text={message.content} />}
          {message.role === "assistant" && message.tool_calls?.map((call) => <Call key={call.id} call={call} conversation={conversation} />)}
        </Fragment>
      ))}
      {!end && <p class="quiet chat-working">Working…</p>}
      {end?.reason === "error" && <Notice tone="bad">{end.message} {again("Retry")}</Notice>}
      {end?.reason === "steps" && <Notice>The assistant reached its step limit. {again("Continue")}</Notice>}
      {end?.reason === "stopped" && <p class="quiet">Stopped. {again("Continue")}</p>}
      <div ref={bottom} />
    </div>
  );
}

export function ChatPanel({ onClose }: { onClose: () => void }): JSX.Element {
  const { data, error } = useData<Assistants>("assistants");
  const { path } = useAddress();
  const conversation = useConversation();
  const [question, setQuestion] = useState("");
  const input = useRef<HTMLTextAreaElement>(null);
  useLayoutEffect(() => input.current?.focus(), [data]);
  const { messages, end } = conversation;
  const submit = (event: Event): void => {
    event.preventDefault();
    if (!end || question.trim() === "") return;
    setQuestion("");
    // A question that the server rejected comes back for another try.
    void proceed({ question }).then((isAccepted) => isAccepted || setQuestion((typed) => typed || question));
  };
  const footer = data?.chat && (
    <form class="chat-form" onSubmit={submit}>
      <textarea ref={input} rows={2} aria-label="Question" placeholder="Ask about this cluster" value={question} onInput={(event) => setQuestion(event.currentTarget.value)} onKeyDown={(event) => event.key === "Enter" && !event.shiftKey && !event.isComposing && submit(event)} />
      <small class="quiet">Questions and tool results go to {data.chat.host}. Answers can be wrong.</small>
      {messages.length > 0 && <Button variant="plain" small onClick={clear}>New chat</Button>}
      {end ? <Button key="send" icon="producer" variant="main" label="Send" submit /> : <Button key="stop" icon="stop" label="Stop answering" onClick={stop} />}
    </form>
  );
  return (
    <SidePanel title="Assistant" subtitle={data?.chat ? `${data.chat.model} · ${data.may_change ? "asks before each change" : "read-only"}` : undefined} icon="sparkles" footer={footer} onClose={onClose}>
      {!data ? <Waiting error={error} /> : !data.chat ? (
        <EmptyState icon="sparkles" title="The assistant is off" command={CHAT_SETTINGS}>It answers questions about this cluster with a model of your choice, also a local one. To turn it on, name an OpenAI-compatible endpoint in the node's settings:</EmptyState>
      ) : messages.length === 0 && end?.reason === "done" ? (
        <>
          <EmptyState icon="sparkles" title="Ask about this cluster">The assistant reads what you may read, and shows every call it makes.</EmptyState>
          <div class="chat-suggestions">{suggestions(path).map((text) => <Button key={text} onClick={() => void proceed({ question: text })}>{text}</Button>)}</div>
        </>
      ) : <Messages conversation={conversation} />}
    </SidePanel>
  );
}
