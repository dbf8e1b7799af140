-- A small schema in the style of TPC-C.  The parameters are the numbers of rows.
DROP TABLE IF EXISTS history, order_line, new_order, orders, stock, item, customer, district, warehouse;

CREATE TABLE warehouse (w int PRIMARY KEY, tax numeric DEFAULT 0.1, paid numeric DEFAULT 0);
CREATE TABLE district (w int REFERENCES warehouse, d int, paid numeric DEFAULT 0, next_o int DEFAULT 1, PRIMARY KEY (w, d));
CREATE TABLE customer (w int, d int, c int, balance numeric DEFAULT 0,
    PRIMARY KEY (w, d, c), FOREIGN KEY (w, d) REFERENCES district);
CREATE TABLE item (i int PRIMARY KEY, price numeric);
CREATE TABLE stock (w int REFERENCES warehouse, i int REFERENCES item, quantity int DEFAULT 50, sold int DEFAULT 0,
    PRIMARY KEY (w, i));
CREATE TABLE orders (w int, d int, o int, c int, lines int, carrier int,
    PRIMARY KEY (w, d, o), FOREIGN KEY (w, d, c) REFERENCES customer);
CREATE TABLE new_order (w int, d int, o int, PRIMARY KEY (w, d, o), FOREIGN KEY (w, d, o) REFERENCES orders);
CREATE TABLE order_line (w int, d int, o int, i int, quantity int, amount numeric, delivered timestamptz,
    PRIMARY KEY (w, d, o, i), FOREIGN KEY (w, d, o) REFERENCES orders, FOREIGN KEY (w, i) REFERENCES stock);
CREATE TABLE history (w int, d int, c int, amount numeric, FOREIGN KEY (w, d, c) REFERENCES customer);

INSERT INTO warehouse SELECT generate_series(1, %(warehouses)s);
INSERT INTO district SELECT w, generate_series(1, %(districts)s) FROM warehouse;
INSERT INTO customer SELECT w, d, generate_series(1, %(customers)s) FROM district;
INSERT INTO item SELECT i, 1 + mod(i, 100) FROM generate_series(1, %(items)s) AS i;
INSERT INTO stock SELECT w, i FROM warehouse, item;
