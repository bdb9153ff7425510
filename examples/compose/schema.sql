CREATE TABLE orders (id serial PRIMARY KEY);
CREATE TABLE invoices (order_id integer PRIMARY KEY REFERENCES orders);
CREATE VIEW unbilled AS SELECT id FROM orders EXCEPT SELECT order_id FROM invoices;
