-- What this control plane adds to Kuma's schema. Kuma reads none of it.
-- Parts of it exist already if a dump of Kuma's tables was restored into this database.

-- What Kuma's columns cannot hold: `ExactMeta` in row.rs.
ALTER TABLE resources ADD COLUMN IF NOT EXISTS store_meta text;

-- One row, which each writer locks first. See `Head` in head.rs.
CREATE TABLE IF NOT EXISTS store_head (
    only_row          boolean PRIMARY KEY DEFAULT true CHECK (only_row),
    created           timestamptz NOT NULL DEFAULT now(),
    server            text NOT NULL DEFAULT '',
    revision          bigint NOT NULL DEFAULT 0,
    skipped_from      bigint NOT NULL DEFAULT 0,
    skipped_to        bigint NOT NULL DEFAULT 0,
    adopted           bigint NOT NULL DEFAULT 0,
    written_by_others boolean NOT NULL DEFAULT true,
    term              bigint NOT NULL DEFAULT 0,
    leader            text,
    lease_expires     timestamptz
);
INSERT INTO store_head DEFAULT VALUES ON CONFLICT (only_row) DO UPDATE SET written_by_others = true;

-- The changes of the latest revisions.
CREATE TABLE IF NOT EXISTS store_log (revision bigint PRIMARY KEY, entry text NOT NULL);

-- Writes of other programs are not in the log. They are refused while a replica leads, and otherwise noted for the next one.
CREATE OR REPLACE FUNCTION store_guard() RETURNS trigger LANGUAGE plpgsql SET search_path FROM CURRENT AS $$
DECLARE
    holder text;
BEGIN
    -- Only the first write locks the row, so the writers of Kuma do not wait for each other.
    UPDATE store_head SET written_by_others = true WHERE NOT written_by_others;
    SELECT leader INTO holder FROM store_head WHERE lease_expires > clock_timestamp();
    IF FOUND THEN
        RAISE object_in_use USING MESSAGE = format(
            'the control plane %s uses this database: write through its API, or stop all of its replicas', holder);
    END IF;
    RETURN NULL;
END $$;
DROP TRIGGER IF EXISTS store_guard ON resources;
CREATE TRIGGER store_guard BEFORE INSERT OR UPDATE OR DELETE OR TRUNCATE ON resources FOR EACH STATEMENT
    WHEN (current_setting('kuma.logged_write', true) IS DISTINCT FROM 'on') EXECUTE FUNCTION store_guard();
