-- The source tables. Runs in PostgreSQL.
CREATE TABLE customers (id int PRIMARY KEY, country text NOT NULL);
CREATE TABLE orders (id int PRIMARY KEY, customer int NOT NULL REFERENCES customers, total numeric(9, 2) NOT NULL);

INSERT INTO customers VALUES (1, 'DE'), (2, 'FR');
INSERT INTO orders VALUES (1, 1, 20), (2, 1, 5.50), (3, 2, 12);
