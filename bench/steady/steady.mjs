// What python/steady.py does, with kafkajs.
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { Kafka, logLevel } from "kafkajs";

const [bootstrap, topic, groupId] = process.argv.slice(2);
const kafka = new Kafka({ brokers: bootstrap.split(","), logLevel: logLevel.WARN });
// kafkajs has no queue of its own: each send retries by itself, and thousands of them starve each other for minutes.
const SENDS_MAX = 200;
const ended = once(process.stdin.resume(), "end");

async function write() {
  const producer = kafka.producer();
  await producer.connect();
  const under_way = new Set();
  const waiting = [];
  const timer = setInterval(() => {
    waiting.push({ value: "steady" });
    if (under_way.size >= SENDS_MAX) return;
    const sending = producer.send({ topic, messages: waiting.splice(0) }).then(
      () => console.log(Date.now()),
      (error) => console.log(`failed ${error.message}`),
    );
    under_way.add(sending);
    sending.finally(() => under_way.delete(sending));
  }, 5);
  await ended;
  clearInterval(timer);
  await Promise.all(under_way);
  await producer.disconnect();
}

async function read() {
  const consumer = kafka.consumer({ groupId });
  // The consumer commits after each batch by itself, and restarts after errors that may pass.
  consumer.on(consumer.events.COMMIT_OFFSETS, () => console.log(Date.now()));
  consumer.on(consumer.events.CRASH, ({ payload }) => {
    if (!payload.restart) console.log(`failed ${payload.error.message}`);
  });
  await consumer.connect();
  await consumer.subscribe({ topic });
  await consumer.run({ eachBatch: () => sleep(20) });
  await ended;
  await consumer.disconnect();
}

await (groupId ? read() : write());
