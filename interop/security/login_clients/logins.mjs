// Logs in as each case of a file says, writes one record, and prints what came of it; see logins.py.
import { readFileSync } from 'node:fs'
import { Kafka, logLevel } from 'kafkajs'

for (const one of JSON.parse(readFileSync(process.argv[2], 'utf8'))) {
  const read = (path) => readFileSync(path, 'utf8')
  const pem = one.pem && { cert: read(one.pem), key: read(one.pem) }
  const mechanism = one.mechanism?.toLowerCase()
  const sasl = one.token ? { mechanism, oauthBearerProvider: async () => ({ value: one.token }) }
    : mechanism && { mechanism, username: one.user, password: one.password }
  const kafka = new Kafka({
    brokers: [one.bootstrap], logLevel: logLevel.NOTHING, connectionTimeout: 3000, authenticationTimeout: 3000, requestTimeout: 3000,
    retry: { retries: 1, initialRetryTime: 50 }, sasl: sasl || undefined,
    ssl: one.protocol.endsWith('SSL') ? { ca: one.ca && [read(one.ca)], ...pem } : undefined,
  })
  const producer = kafka.producer()
  let result = 'ok'
  try {
    await producer.connect()
    await producer.send({ topic: one.topic, messages: [{ value: 'x' }] })
  } catch (error) {
    let cause = error
    while (cause.cause) cause = cause.cause
    result = `${cause.name}: ${cause.message}`
  }
  await producer.disconnect().catch(() => {})
  console.log(`${one.name}: ${result}`)
}
process.exit(0)
