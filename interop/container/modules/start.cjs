// Starts an image with the Node module, and prints its address.
// Usage: start.cjs IMAGE default|kraft|sasl [KEYSTORE]
const { readFileSync } = require("node:fs");
const { KafkaContainer } = require("@testcontainers/kafka");

const [image, mode, keystore] = process.argv.slice(2);
const port = mode === "sasl" ? 9096 : 9093;
const kafka = new KafkaContainer(image);
if (mode === "kraft") kafka.withKraft();
if (mode === "sasl") {
  kafka.withSaslSslListener({
    port,
    sasl: { mechanism: "SCRAM-SHA-512", user: { name: "alice", password: "secret" } },
    keystore: { content: readFileSync(keystore), passphrase: "secret" },
  });
}
kafka.start().then((started) => {
  console.log(`${started.getHost()}:${started.getMappedPort(port)}`);
  process.exit(0);
});
