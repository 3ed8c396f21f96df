# shellcheck shell=bash
# PostgreSQL. db-1 is the primary, and every other machine streams from it.
set -eu
export PGPASSWORD=example
# The tools must have the version of the server.
PATH=$(dirname "$(realpath "$(command -v postgres)")"):$PATH
if [ ! -e data ] && [ "$(hostname -s)" = db-1 ]; then
    initdb --no-sync --username postgres --pwfile <(echo $PGPASSWORD) data
    printf '%s\n' 'host all all 127.0.0.1/32 trust' 'host all,replication all all scram-sha-256' >data/pg_hba.conf
elif [ ! -e data ]; then
    pg_basebackup --no-sync --checkpoint fast --write-recovery-conf --host db-1.example --username postgres --pgdata data
fi
exec postgres -D data -h 0.0.0.0 -k ''
