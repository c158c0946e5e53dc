// The client of the control API. It avoids fetch, which tests often mock.
import { Agent, type IncomingMessage, request } from "node:http";
import { text } from "node:stream/consumers";
import { OttlaError } from "./error";

const TIMEOUT_MS = 120_000;
/** The global agent may use a proxy. */
const agent = new Agent();

/** Sends `fields` with their names in snake case, and returns the body of the response. */
export async function control<T>(url: string, method: string, path: string, fields?: object): Promise<T> {
  const renamed = Object.entries(fields ?? {}).map(([name, value]) => [snakeCase(name), value]);
  try {
    const response = await new Promise<IncomingMessage>((resolve, reject) => {
      const headers = { "content-type": "application/json" };
      const outgoing = request(url + path, { method, headers, agent, timeout: TIMEOUT_MS }, resolve);
      outgoing.on("timeout", () => outgoing.destroy(new Error(`no response within ${TIMEOUT_MS} ms`)));
      outgoing.on("error", reject).end(fields && JSON.stringify(Object.fromEntries(renamed)));
    });
    const body = JSON.parse((await text(response)) || "{}") as T & { message?: string };
    if (Number(response.statusCode) >= 300) throw new Error(body.message ?? `status ${response.statusCode}`);
    return body;
  } catch (cause) {
    throw new OttlaError(`${method} ${path}: ${(cause as Error).message}`, { cause });
  }
}

function snakeCase(name: string): string {
  return name.replace(/[A-Z]/g, (letter) => `_${letter.toLowerCase()}`);
}
