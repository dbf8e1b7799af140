
-- Node groups: sending many rows to a group -------------------------------------
--
-- Moves and conversions send the rows of a table as one string, because arrays of rows are slow to
-- print and to parse.  The separator is ,\, which cannot occur in the text of a row, where each
-- backslash is doubled.  concat() makes that text, whereas a cast could call the owner's function.

CREATE FUNCTION mgrepl.convert_insert_sql(tbl regclass, destination text, row_texts text)
RETURNS text LANGUAGE sql STABLE SET search_path = pg_catalog, pg_temp AS $$
    SELECT format($sql$INSERT INTO %1$s (%2$s) SELECT %3$s
            FROM (SELECT unnest(string_to_array(%4$L, E',\\,'))::%1$s AS v OFFSET 0) c$sql$,
        destination, mgrepl.stored_columns(tbl), mgrepl.stored_columns(tbl, '(c.v).'), row_texts)
$$;
COMMENT ON FUNCTION mgrepl.convert_insert_sql IS 'internal: the SQL that inserts rows in a group';

-- Copies all rows of a locked table, in this transaction.  The arrays have the group and the name
-- of each shard.  With a null key, all rows go to the first.
CREATE FUNCTION mgrepl.convert_send_rows(tbl regclass, key text, groups text[], destinations text[])
RETURNS void LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp SET jit = off
SET DateStyle = ISO SET IntervalStyle = postgres SET extra_float_digits = 3 AS $$
DECLARE
    shards integer := cardinality(groups);
    block_size bigint := current_setting('block_size');
    step bigint := 32000000 / block_size;
    first_block bigint;

    -- The rows are taken 1 MB for each shard at a time, but at most 32 MB, and are then divided by
    -- shard.  Each part is a batch.  A loop without a cursor would fetch 50 of them at a time.
    mgrepl_batches CURSOR FOR SELECT k + 1 AS i, r FROM mgrepl.convert_query(tbl, format($sql$
        SELECT s, string_agg(r, E',\\,')
        FROM (SELECT *, sum(octet_length(r) + 100) OVER (ROWS UNBOUNDED PRECEDING) / %s AS b
              FROM (SELECT %s AS s, concat(t.*) AS r FROM %s t
                    WHERE t.ctid >= '(%s,0)' AND t.ctid < '(%s,0)' OFFSET 0) t) t
        GROUP BY b, s$sql$,
        least(shards, 32) * 1000000,
        coalesce('mgrepl.shard_of(' || quote_ident(key) || ', ' || shards || ')', '0'), tbl,
        first_block, least(first_block + step, 4294967295)));
BEGIN
    -- A query's whole result goes to a temporary file, so each one reads only a range of blocks.
    FOR first_block IN SELECT generate_series(0, pg_relation_size(tbl) / block_size - 1, step) LOOP
        FOR batch IN mgrepl_batches LOOP
            PERFORM mgrepl.group_query(groups[batch.i],
                mgrepl.convert_insert_sql(tbl, destinations[batch.i], batch.r), true);
        END LOOP;
    END LOOP;
END $$;
COMMENT ON FUNCTION mgrepl.convert_send_rows IS 'internal: copies the rows of a table to groups';

REVOKE ALL ON FUNCTION mgrepl.convert_insert_sql, mgrepl.convert_send_rows FROM PUBLIC;
