CREATE TABLE products (name text PRIMARY KEY, price integer NOT NULL);
CREATE TABLE orders (
  id serial PRIMARY KEY,
  cart text NOT NULL,
  idempotency_key text UNIQUE,
  shipped boolean NOT NULL DEFAULT false
);
