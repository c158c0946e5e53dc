// amqplib logs in with a certificate from a second loopback address, sends a message through a Kafka topic, and
// renews a password.
import { readFileSync } from "node:fs";
import amqp from "amqplib";

const [port, authority, certificate] = process.argv.slice(2);
const [ca, own] = [[readFileSync(authority)], readFileSync(certificate)];
const options = { ca, cert: own, key: own, localAddress: "127.0.0.2", credentials: amqp.credentials.external() };
const ann = await amqp.connect(`amqps://127.0.0.1:${port}`, options);
const channel = await ann.createConfirmChannel();
await channel.assertQueue("remote");
await channel.assertExchange("ann.out", "fanout", { arguments: { "x-to-topic": "orders" } });
await channel.assertExchange("ann.in", "topic", { arguments: { "x-from-topic": "orders" } });
await channel.bindQueue("remote", "ann.in", "eu.*");
channel.publish("ann.out", "eu.7", Buffer.from("body"), { headers: { trace: "abc" } });
await channel.waitForConfirms();
const { fields, content, properties } = await new Promise((resolve) => channel.consume("remote", resolve));
console.log(fields.routingKey, content.toString(), properties.headers.trace);
await ann.close();

const bob = await amqp.connect(`amqps://bob:secret@127.0.0.1:${port}`, { ca });
await bob.updateSecret(Buffer.from("secret"), "renewal");
console.log("renewed");
await bob.close();
