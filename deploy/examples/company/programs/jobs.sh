# shellcheck shell=bash
# The background jobs. Each run counts the comments on the replica, stores the number in etcd, and waits until a gRPC stream
# reports that write. It prints "ok job", or "failed job" and the reason.
export PGPASSWORD=example PGCONNECT_TIMEOUT=10 ETCDCTL_ENDPOINTS=etcd-1.example:2379
etcdctl put comments 0 >/dev/null
exec {events}< <(exec etcdctl watch comments)
trap 'kill $!; exit' TERM
sleep 1

run_job() {
    local count event
    count=$(psql --host db-2.example --username postgres -At -c 'SELECT count(*), now() FROM comment') &&
        etcdctl put comments "$count" >/dev/null || return
    while read -r -t 10 -u "$events" event; do
        [ "$event" != "$count" ] || return 0
    done
    echo "the stream has not reported the write"
    return 1
}

while sleep 1; do
    if error=$(run_job 2>&1); then echo "ok job"; else echo "failed job: ${error//$'\n'/ }"; fi
done
