// What AI agents and the chat assistant may do, and how to connect them.

import { pretty } from "../json-value";
import { Card, Command, Notice, Properties, send, urlOf, useAction, useBootstrapServer, useData, Waiting } from "../ui";

export interface Assistants {
  may_change: boolean;
  may_decide: boolean;
  /** Null while the chat assistant is off. */
  chat: { model: string; host: string } | null;
}

export const CHAT_SETTINGS = "console.assistant.url=http://HOST/v1\nconsole.assistant.model=MODEL\nconsole.assistant.api.key=KEY";

export function AssistantsTab() {
  const { data, error, reload } = useData<Assistants>("assistants");
  const server = useBootstrapServer();
  const { run, isBusy, problem } = useAction();
  if (!data) return <Waiting error={error} />;
  const program = pretty(JSON.stringify({ mcpServers: { kafka: { command: "ottla", args: ["mcp", "--bootstrap-server", server] } } }), 70);
  const decide = (may_change: boolean) => void run(() => send("PUT", "assistants", { may_change })).then(reload);
  return (
    <div class="stack">
      {problem && <Notice tone="bad">{problem}</Notice>}
      <Card title="Permissions">
        <p>AI agents and the chat assistant act with their user's ACLs. By default they can only read.</p>
        <label class="check"><input type="checkbox" checked={data.may_change} disabled={isBusy || !data.may_decide} onChange={(event) => decide(event.currentTarget.checked)} />Allow changes: topics, records, offsets and connector restarts</label>
        <p class="quiet">{data.may_decide ? "The chat assistant still asks before each change." : "Changing this needs AlterConfigs on the cluster."}</p>
      </Card>
      <div class="columns">
        <Card title="MCP server">
          <p>Connect an agent over HTTP:</p>
          <Command text={urlOf("/mcp")} />
          <p>Or over standard input and output, on its own machine:</p>
          <Command text={program} />
        </Card>
        <Card title="Chat assistant">
          {data.chat ? <Properties rows={[["Model", data.chat.model], ["Endpoint", data.chat.host]]} /> : <><p>It is off. To turn it on, name an OpenAI-compatible endpoint in the node's settings:</p><Command text={CHAT_SETTINGS} /></>}
          <p class="quiet">Questions and tool results, including records, are sent to the endpoint. The API key stays on the server.</p>
        </Card>
      </div>
    </div>
  );
}
