-- The functions for batches take the paths, keys, bodies and customers of requests, with no customer twice. They return a row for
-- each request that is new and succeeds, and leave the others untouched. Their settings keep every plan on the primary keys.

CREATE OR REPLACE FUNCTION add_all(text[], text[], text[], text[]) RETURNS TABLE (reply text, name text) AS $$
#variable_conflict use_column
BEGIN
    RETURN QUERY WITH asked AS (
        SELECT * FROM unnest($1, $2, $3, $4) AS a (path, key, body, customer)
        WHERE NOT EXISTS (SELECT FROM requests r WHERE r.path = a.path AND r.key = a.key OFFSET 0)
    ), changed AS (
        -- In the order of their names, so that two batches cannot wait for each other.
        INSERT INTO carts SELECT customer, ARRAY[body], now() + interval '7 days' FROM asked ORDER BY customer COLLATE "C"
        ON CONFLICT (customer) DO UPDATE SET items = carts.items || excluded.items, expires_at = excluded.expires_at
        WHERE cardinality(carts.items) < 20 RETURNING to_json(items)::text AS reply, customer, array_position($4, customer COLLATE "default") AS n
    ), stored AS (
        INSERT INTO requests SELECT $1[n], $2[n], $3[n], reply FROM changed WHERE $2[n] IS NOT NULL
    )
    SELECT reply, customer COLLATE "default" FROM changed;
END
$$ LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_hashjoin = off
    SET enable_mergejoin = off SET enable_bitmapscan = off SET jit = off;

-- If coins or pieces run out after they were read, a CHECK rolls the batch back.
CREATE OR REPLACE FUNCTION checkout_all(text[], text[], text[], text[])
RETURNS TABLE (reply text, id text, price bigint, name text) AS $$
#variable_conflict use_column
DECLARE
    now_ms bigint := extract(epoch FROM now()) * 1000;
    sold text[];
    taken text[] := '{}';
BEGIN
    FOR reply, id, price, name, sold IN WITH ready AS (
        SELECT a.*, c.items, 3::bigint * cardinality(c.items) AS price, gen_random_uuid() AS id
        FROM unnest($1, $2, $3, $4) AS a (path, key, body, customer) JOIN carts c ON c.customer = a.customer
        WHERE NOT EXISTS (SELECT FROM requests r WHERE r.path = a.path AND r.key = a.key OFFSET 0)
            AND (SELECT coins FROM wallets w WHERE w.customer = a.customer) >= 3 * cardinality(c.items)
            AND (SELECT count(*) FROM stock WHERE item = ANY (c.items) AND pieces > 0)
                = CASE cardinality(c.items) WHEN 1 THEN 1 ELSE (SELECT count(DISTINCT item) FROM unnest(c.items) AS item) END
        FOR UPDATE OF c SKIP LOCKED
    ), emptied AS (
        DELETE FROM carts c USING ready WHERE c.customer = ready.customer
    ), stored AS (
        INSERT INTO requests SELECT path, key, body, '{"order":"' || id || '"}' FROM ready WHERE key IS NOT NULL
    ), paid AS (
        UPDATE wallets w SET coins = coins - price FROM ready WHERE w.customer = ready.customer
    ), listed AS (
        INSERT INTO orders SELECT id, now_ms,
            jsonb_build_object('customer', customer, 'items', items, 'coins', price, 'placed_ms', now_ms, 'status', 'paid')
        FROM ready
    ), owed AS (
        INSERT INTO receipts SELECT id, customer, price, now() + interval '5 s' FROM ready
    )
    SELECT '{"order":"' || id || '"}', id::text, price, customer, items FROM ready LOOP
        taken := taken || sold;
        RETURN NEXT;
    END LOOP;

    -- Last, so that a popular item is locked only for the commit, and in the order of the names.
    PERFORM FROM stock WHERE item = ANY (taken) ORDER BY item FOR NO KEY UPDATE;
    UPDATE stock SET pieces = pieces - wanted.count
    FROM (SELECT item, count(*) FROM unnest(taken) AS item GROUP BY item) AS wanted WHERE stock.item = wanted.item;
END
$$ LANGUAGE plpgsql SET plan_cache_mode = force_generic_plan SET enable_seqscan = off SET enable_hashjoin = off
    SET enable_mergejoin = off SET enable_bitmapscan = off SET jit = off;
