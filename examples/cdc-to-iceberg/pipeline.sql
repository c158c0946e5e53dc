-- Captures the source tables, and joins them in a view. Runs in Ottla.
CREATE SOURCE CONNECTOR shop WITH (
  'connector.class' = 'io.debezium.connector.postgresql.PostgresConnector',
  'database.hostname' = 'localhost',
  'database.port' = '5432',
  'database.user' = 'postgres',
  'database.password' = :'password',
  'database.dbname' = 'example_shop',
  'table.include.list' = 'public.customers,public.orders',
  'slot.name' = 'example_shop',
  'topic.prefix' = 'shop',
  -- The topics also follow TRUNCATE and schema changes.
  -- Compaction keeps the latest version of every row, however old it is.
  'topic.creation.default.cleanup.policy' = 'compact',
  'topic.creation.default.partitions' = '1',
  'topic.creation.default.replication.factor' = '-1',
  'key.converter' = 'io.confluent.connect.avro.AvroConverter',
  'value.converter' = 'io.confluent.connect.avro.AvroConverter'
);

ASSERT TOPIC 'shop.public.customers' TIMEOUT 1 MINUTE;
ASSERT TOPIC 'shop.public.orders' TIMEOUT 1 MINUTE;

CREATE MATERIALIZED VIEW revenue AS
  SELECT c.country, count(*) AS orders, sum(o.total) AS total
  FROM shop.public.orders o
  JOIN shop.public.customers c ON c.id = o.customer
  GROUP BY c.country;
