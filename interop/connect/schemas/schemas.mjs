// Confluent's client for Node and that of kafkajs: schemas.mjs BOOTSTRAP REGISTRY
import assert from "node:assert/strict";
import { AvroSerializer, AvroDeserializer, JsonSerializer, JsonDeserializer, SchemaRegistryClient, SerdeType } from "@confluentinc/schemaregistry";
import { SchemaRegistry, SchemaType } from "@kafkajs/confluent-schema-registry";
import kafkajs from "kafkajs";

const [bootstrap, url] = process.argv.slice(2);
const run = Date.now();

const client = new SchemaRegistryClient({ baseURLs: [url] });
for (const [name, schemaType, schema, Serializer, Deserializer] of [
  ["avro", "AVRO", { type: "record", name: "Person", fields: [{ name: "name", type: "string" }] }, AvroSerializer, AvroDeserializer],
  ["json", "JSON", { type: "object", properties: { name: { type: "string" } } }, JsonSerializer, JsonDeserializer],
]) {
  const topic = `node-${name}-${run}`;
  await client.register(`${topic}-value`, { schemaType, schema: JSON.stringify(schema) });
  const serializer = new Serializer(client, SerdeType.VALUE, { useLatestVersion: true });
  const bytes = await serializer.serialize(topic, { name: "Ada" });
  const value = await new Deserializer(client, SerdeType.VALUE, {}).deserialize(topic, bytes);
  assert.deepEqual({ ...value }, { name: "Ada" });
  console.log(`confluent ${name}: the same`);
}

const registry = new SchemaRegistry({ host: url });
const kafka = new kafkajs.Kafka({ brokers: [bootstrap], logLevel: kafkajs.logLevel.NOTHING });
for (const [name, type, schema] of [
  ["avro", SchemaType.AVRO, '{"type":"record","name":"Pet","namespace":"shop","fields":[{"name":"name","type":"string"}]}'],
  ["json", SchemaType.JSON, '{"type":"object","properties":{"name":{"type":"string"}}}'],
  ["protobuf", SchemaType.PROTOBUF, 'syntax = "proto3"; package shop; message Pet { string name = 1; }'],
]) {
  const topic = `kafkajs-${name}-${run}`;
  const { id } = await registry.register({ type, schema }, { subject: `${topic}-value` });
  const producer = kafka.producer();
  await producer.connect();
  await producer.send({ topic, messages: [{ value: await registry.encode(id, { name: "Rex" }) }] });
  await producer.disconnect();
  const consumer = kafka.consumer({ groupId: topic });
  await consumer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  const message = await new Promise((done) => consumer.run({ eachMessage: async ({ message }) => done(message) }));
  assert.equal((await registry.decode(message.value)).name, "Rex");
  await consumer.disconnect();
  console.log(`kafkajs ${name}: the same`);
}
