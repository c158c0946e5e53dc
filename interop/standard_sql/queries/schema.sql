create table t (id int primary key, g int, s text, n numeric(6,2), ts timestamp, a int[]);
create table u (id bigint primary key, g int, v varchar(5), j jsonb);
insert into t values (1, 1, 'a', 1.5, '2024-01-01 00:00:01', '{1,2}'), (2, 1, 'b', 2.25, '2024-01-01 00:00:09', '{}'),
  (3, 2, 'a', null, '2024-01-01 00:00:10', null), (4, null, null, -4, null, '{3,null}'),
  (5, 3, 'c%', 0, '2024-01-01 00:00:31', '{2}');
insert into u values (1, 1, 'a', '{"k": 1, "l": [1, 2]}'), (2, 2, 'x', '{}'), (3, 2, null, null), (7, null, 'b', '{"k": 2}');
