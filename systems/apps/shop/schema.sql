CREATE TABLE products (name text PRIMARY KEY, price integer NOT NULL);
CREATE TABLE orders (id serial PRIMARY KEY, cart text NOT NULL, idempotency_key text UNIQUE);
CREATE TABLE shipments (order_id integer PRIMARY KEY REFERENCES orders);
CREATE TABLE stock (product text PRIMARY KEY, units integer NOT NULL);
