// amqplib with a publisher on one URL and a consumer on another. Prints `name: value` lines.
import amqp from "amqplib";

const connections = await Promise.all(process.argv.slice(2, 4).map((url) => amqp.connect(url)));
const out = await connections[0].createConfirmChannel();
const input = await connections[1].createChannel();

const sorted = (_, value) =>
  value?.constructor === Object ? Object.fromEntries(Object.entries(value).sort()) : value;
const fact = (name, value) => console.log(`${name}: ${JSON.stringify(value, sorted)}`);
const text = (message) => message.content.toString();

/** Resolves to whether the server confirmed the message. */
const send = (queue, body, options = {}) =>
  new Promise((resolve) => out.sendToQueue(queue, Buffer.from(`${body}`), options, (error) => resolve(!error)));

/** Consumes until `handle` has returned `count` values. */
async function collect(queue, count, handle = (message) => (input.ack(message), text(message))) {
  const values = [];
  let finish;
  const finished = new Promise((resolve) => (finish = resolve));
  const { consumerTag } = await input.consume(queue, (message) => {
    const value = handle(message);
    if (value !== undefined && values.push(value) === count) finish();
  });
  await finished;
  await input.cancel(consumerTag);
  return values;
}

async function confirms() {
  await out.assertQueue("js.confirms");
  const numbers = [...Array(2000).keys()];
  const confirmed = await Promise.all(numbers.map((number) => send("js.confirms", number, { persistent: true })));
  fact("confirmed", confirmed.filter(Boolean).length);
  fact("depth after confirms", (await input.checkQueue("js.confirms")).messageCount);
  await input.prefetch(50);
  fact("in order", (await collect("js.confirms", 2000)).every((body, at) => body === `${at}`));
  const events = [];
  out.once("return", ({ fields }) => events.push(`${fields.replyCode} ${fields.replyText}`));
  events.push(await send("js.nowhere", "lost", { mandatory: true }));
  fact("return, then confirm", events);
}

async function retryLoop() {
  await out.assertQueue("js.work", { deadLetterExchange: "", deadLetterRoutingKey: "js.wait" });
  await out.assertQueue("js.wait", { messageTtl: 300, deadLetterExchange: "", deadLetterRoutingKey: "js.work" });
  await send("js.work", "job", { headers: { mine: 1 }, messageId: "id" });
  const times = [];
  const [last] = await collect("js.work", 1, (message) => {
    if (times.push(Date.now()) === 4) return input.ack(message), message;
    input.nack(message, false, false);
  });
  fact("retries wait for the TTL", times.slice(1).every((time, at) => time - times[at] >= 290));
  const { "x-death": deaths, ...headers } = last.properties.headers;
  fact("x-death", deaths.map((death) => ({ ...death, time: death.time["!"] })));
  fact("other headers", headers);
  fact("retried message", [text(last), last.properties.messageId, last.fields.routingKey, last.fields.redelivered]);
}

async function priorities() {
  await out.assertQueue("js.priorities", { maxPriority: 5 });
  for (const [at, priority] of [1, undefined, 5, 3, 9, 0, 3].entries()) {
    await send("js.priorities", `${priority}/${at}`, { priority });
  }
  await input.prefetch(1);
  fact("priorities", await collect("js.priorities", 7));
  await input.prefetch(0);
}

async function lengthLimits() {
  for (const [overflow, dead] of [["drop-head", 2], ["reject-publish", 0], ["reject-publish-dlx", 2]]) {
    const [queue, letters] = [`js.${overflow}`, `js.${overflow}.dead`];
    await out.assertQueue(letters);
    await out.assertQueue(queue, { maxLength: 3, overflow, deadLetterExchange: "", deadLetterRoutingKey: letters });
    const confirmed = [];
    for (const body of "abcde") confirmed.push(await send(queue, body));
    fact(`${overflow} confirms`, confirmed);
    const reason = (message) => (input.ack(message), `${text(message)} ${message.properties.headers["x-death"][0].reason}`);
    if (dead) fact(`${overflow} dead letters`, await collect(letters, dead, reason));
    fact(`${overflow} keeps`, await collect(queue, 3));
  }
}

async function fieldTypes() {
  const typed = { byte: -5, short: -300, int: 70000, long: 2 ** 40, float: 1.5, double: 0.1, timestamp: 1700000000 };
  const headers = Object.fromEntries(Object.entries(typed).map(([type, value]) => [type, { "!": type, value }]));
  const others = { decimal: { "!": "decimal", value: { places: 2, digits: 125 } }, bytes: Buffer.from([0, 255]) };
  await out.assertQueue("js.types");
  await send("js.types", "", { headers: { ...headers, ...others, none: null, list: [1, ["ü", {}]], yes: true } });
  fact("field types", await collect("js.types", 1, (message) => (input.ack(message), message.properties.headers)));
}

for (const scenario of [confirms, retryLoop, priorities, lengthLimits, fieldTypes]) await scenario();
await Promise.all(connections.map((connection) => connection.close()));
