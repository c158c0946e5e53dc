-- The queries in standard SQL. Each paragraph is named by its first line, and becomes a materialized view.
-- q5 and q7 are Top-1 queries, as in Flink SQL. Times are milliseconds since 1970.

-- sources
CREATE TABLE {input}_person (id bigint, name text, city text, state text, date_time bigint)
  WITH (topic = '{input}-person');
CREATE TABLE {input}_auction (id bigint, item_name text, description text, date_time bigint, expires bigint,
  seller bigint, category bigint) WITH (topic = '{input}-auction');
CREATE TABLE {input}_bid (auction bigint, bidder bigint, price bigint, date_time bigint, extra text)
  WITH (topic = '{input}-bid');

-- q0
SELECT auction, bidder, price, date_time, extra FROM {input}_bid;

-- q1
SELECT auction, bidder, price * 908 / 1000 AS price, date_time, extra FROM {input}_bid;

-- q2
SELECT auction, price FROM {input}_bid WHERE auction % 123 = 0;

-- q3
SELECT p.name, p.city, p.state, a.id FROM {input}_auction a JOIN {input}_person p ON a.seller = p.id
  WHERE a.category = 10 AND p.state IN ('or', 'id', 'ca');

-- q4
SELECT category, sum(price)::bigint / count(*) AS price FROM (
  SELECT a.category, max(b.price) AS price FROM {input}_auction a JOIN {input}_bid b ON a.id = b.auction
  WHERE b.date_time BETWEEN a.date_time AND a.expires GROUP BY a.id, a.category) winning GROUP BY category;

-- q5
WITH timed AS (SELECT auction, to_timestamp(date_time / 1000) AS ts FROM {input}_bid)
SELECT DISTINCT ON (start_time) start_time, num, auction FROM (
  SELECT date_part('epoch', window_start)::bigint * 1000 AS start_time, auction, count(*) AS num
  FROM HOP(timed, ts, interval '2 seconds', interval '10 seconds') GROUP BY window_start, auction) counts
  ORDER BY start_time, num DESC, auction DESC;

-- q7
SELECT DISTINCT ON (start_time) date_time / 10000 * 10000 AS start_time, price, auction, bidder FROM {input}_bid
  ORDER BY start_time, price DESC, auction DESC, bidder DESC;

-- q8
SELECT id, name, date_time / 10000 * 10000 AS start_time FROM {input}_person p WHERE EXISTS (
  SELECT FROM {input}_auction a WHERE a.seller = p.id AND a.date_time / 10000 = p.date_time / 10000);

-- q20
SELECT b.auction, b.bidder, b.price, b.date_time, b.extra, a.item_name, a.description, a.seller
  FROM {input}_bid b JOIN {input}_auction a ON b.auction = a.id WHERE a.category = 10;
