// Produces numbered records with the defaults of KafkaJS until its input closes: SERVERS TOPIC KEYS PREFIX
// It prints each acknowledged value.
import kafkajs from "kafkajs";
import { setTimeout } from "node:timers/promises";

const [servers, topic, keys, prefix] = process.argv.slice(2);
const kafka = new kafkajs.Kafka({ brokers: servers.split(","), logLevel: kafkajs.logLevel.NOTHING });
const producer = kafka.producer();
await producer.connect();
process.stdin.resume();
for (let number = 0; !process.stdin.readableEnded; number += 1) {
  const value = `${prefix}.${number}`;
  try {
    await producer.send({ topic, messages: [{ key: String(number % Number(keys)), value }] });
    console.log(value);
  } catch (error) {
    console.error(error.message);
  }
  await setTimeout(5);
}
await producer.disconnect();
