# shellcheck shell=bash
# etcd is the gRPC service. The jobs keep their state in it.
exec etcd --listen-client-urls http://0.0.0.0:2379 --advertise-client-urls "http://$(hostname):2379"
