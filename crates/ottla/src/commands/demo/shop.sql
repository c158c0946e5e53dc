CREATE STREAM orders WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='AVRO');
CREATE STREAM payments WITH (KAFKA_TOPIC='payments', VALUE_FORMAT='JSON_SR');

CREATE TABLE revenue WITH (KAFKA_TOPIC='revenue') AS
  SELECT product, COUNT(*) AS orders, SUM(CAST(total AS DECIMAL(18, 2))) AS total
  FROM orders
  GROUP BY product;

CREATE STREAM declined WITH (KAFKA_TOPIC='declined-payments', VALUE_FORMAT='JSON') AS
  SELECT * FROM payments WHERE status = 'declined';
