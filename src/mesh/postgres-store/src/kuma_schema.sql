-- The tables that Kuma 3.0 expects. All names and types are a part of that contract.

CREATE TABLE resources (
    name              varchar(253) NOT NULL,
    mesh              varchar(100) NOT NULL,
    type              varchar(100) NOT NULL,
    version           integer NOT NULL,
    spec              text,
    creation_time     timestamp NOT NULL DEFAULT now(),
    modification_time timestamp NOT NULL DEFAULT now(),
    owner_name        varchar(100),
    owner_mesh        varchar(100),
    owner_type        varchar(100),
    labels            jsonb DEFAULT '{}',
    status            jsonb NOT NULL DEFAULT '{}',
    PRIMARY KEY (name, mesh, type),
    CONSTRAINT owner_fk FOREIGN KEY (owner_name, owner_mesh, owner_type) REFERENCES resources ON DELETE CASCADE
);
CREATE INDEX owner_fk_index ON resources (owner_type, owner_mesh, owner_name);

CREATE TABLE locks (name varchar(255) PRIMARY KEY, record_version_number bigint, data bytea, owner varchar(255));
CREATE SEQUENCE locks_rvn OWNED BY locks.record_version_number;

CREATE TABLE IF NOT EXISTS schema_migrations (version bigint PRIMARY KEY, dirty boolean NOT NULL);

-- Only Kuma listens to this channel.
CREATE OR REPLACE FUNCTION notify_event() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN
    PERFORM pg_notify('resource_events', json_build_object('action', TG_OP, 'data', json_build_object(
        'name', coalesce(NEW.name, OLD.name),
        'mesh', coalesce(NEW.mesh, OLD.mesh),
        'type', coalesce(NEW.type, OLD.type)))::text);
    RETURN NULL;
END $$;
CREATE TRIGGER products_notify_event AFTER INSERT OR UPDATE OR DELETE ON resources
    FOR EACH ROW EXECUTE FUNCTION notify_event();
