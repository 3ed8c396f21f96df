# shellcheck shell=bash
# Alertmanager. A real one would have a receiver that wakes somebody.
set -eu
echo '{route: {receiver: on-call, group_by: [zone, root_cause]}, receivers: [{name: on-call}]}' >alertmanager.yaml
exec prometheus-alertmanager --config.file alertmanager.yaml --storage.path data --cluster.listen-address ''
