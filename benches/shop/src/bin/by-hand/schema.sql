-- The nodes start at the same time, and one of them creates the tables.
SELECT pg_advisory_xact_lock(1);

CREATE TABLE IF NOT EXISTS stock (item text COLLATE "C" PRIMARY KEY, pieces bigint NOT NULL CHECK (pieces >= 0)) WITH (fillfactor = 50);
CREATE TABLE IF NOT EXISTS wallets (customer text COLLATE "C" PRIMARY KEY, coins bigint NOT NULL CHECK (coins >= 0)) WITH (fillfactor = 50);
CREATE TABLE IF NOT EXISTS carts (customer text COLLATE "C" PRIMARY KEY, items text[] NOT NULL, expires_at timestamptz NOT NULL);

-- An order never changes after its commit, so this table is also the feed of changes. A reader resumes by transaction id, because
-- numbers commit out of order.
CREATE TABLE IF NOT EXISTS orders (
    id uuid PRIMARY KEY, placed_ms bigint NOT NULL, details jsonb NOT NULL, made_by xid8 NOT NULL DEFAULT pg_current_xact_id()
);
CREATE INDEX IF NOT EXISTS orders_by_time ON orders (placed_ms, id);
CREATE INDEX IF NOT EXISTS orders_by_change ON orders (made_by);

-- The outbox.
CREATE TABLE IF NOT EXISTS receipts (id uuid PRIMARY KEY, customer text NOT NULL, coins bigint NOT NULL, due_at timestamptz NOT NULL);

-- The first reply to each idempotency key. A reply of NULL is a refusal.
CREATE TABLE IF NOT EXISTS requests (
    path text COLLATE "C", key text COLLATE "C", request text NOT NULL, reply text, made_at timestamptz NOT NULL DEFAULT now(),
    PRIMARY KEY (path, key)
);

-- A whole checkout in one round trip and one commit. `reply` is NULL for an empty cart, and `price` unless the order is paid.
-- $1 to $3 are what every request has: its path, its key and its body.
CREATE OR REPLACE FUNCTION checkout(text, text, text, buyer text, OUT reply text, OUT id uuid, OUT price bigint) AS $$
DECLARE
    bought text[];
    wanted record;
    taken text[] := '{}';
    status text := 'paid';
    placed_ms bigint := extract(epoch FROM now()) * 1000;
    details jsonb;
BEGIN
    DELETE FROM carts WHERE customer = buyer RETURNING items INTO bought;
    IF FOUND THEN
        id := gen_random_uuid();
        reply := '{"order":"' || id || '"}';
    END IF;
    IF $2 IS NOT NULL THEN
        INSERT INTO requests VALUES ($1, $2, $3, reply);
    END IF;
    IF id IS NULL THEN
        RETURN;
    END IF;

    -- The order is written as paid before the stock is touched, so that a popular item is locked only for the commit.
    price := 3 * cardinality(bought);
    details := jsonb_build_object('customer', buyer, 'items', bought, 'coins', price, 'placed_ms', placed_ms, 'status', status);
    WITH paid AS (
        UPDATE wallets SET coins = coins - price WHERE customer = buyer AND coins >= price RETURNING 1
    ), listed AS (
        INSERT INTO orders VALUES (checkout.id, placed_ms, details)
    )
    INSERT INTO receipts SELECT checkout.id, buyer, price, now() + interval '5 s' FROM paid;

    IF NOT FOUND THEN
        status := 'declined';
    ELSIF cardinality(bought) = 1 THEN
        UPDATE stock SET pieces = pieces - 1 WHERE item = bought[1] AND pieces > 0;
        IF FOUND THEN
            RETURN;
        END IF;
        status := 'sold-out';
    ELSE
        -- In the order of their names, so that two checkouts cannot wait for each other.
        FOR wanted IN SELECT name FROM unnest(bought) AS name ORDER BY name COLLATE "C" LOOP
            UPDATE stock SET pieces = pieces - 1 WHERE item = wanted.name AND pieces > 0;
            EXIT WHEN NOT FOUND;
            taken := taken || wanted.name;
        END LOOP;
        IF cardinality(taken) = cardinality(bought) THEN
            RETURN;
        END IF;

        status := 'sold-out';
        UPDATE stock SET pieces = pieces + cardinality(array_positions(taken, item::text COLLATE "default")) WHERE item = ANY (taken);
    END IF;

    IF status = 'sold-out' THEN
        UPDATE wallets SET coins = coins + price WHERE customer = buyer;
        DELETE FROM receipts WHERE receipts.id = checkout.id;
    END IF;

    price := NULL;
    UPDATE orders SET details = orders.details || jsonb_build_object('status', status) WHERE orders.id = checkout.id;
END
$$ LANGUAGE plpgsql;

-- A plan that is made while the outbox is small would scan it for ever, with all its dead rows.
CREATE OR REPLACE FUNCTION delete_receipts(sent uuid[]) RETURNS void AS $$
BEGIN
    DELETE FROM receipts WHERE id = ANY (sent);
END
$$ LANGUAGE plpgsql SET enable_seqscan = off SET plan_cache_mode = force_generic_plan;
