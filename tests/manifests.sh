#!/usr/bin/env bash
# Validates the manifests that we ship against the schemas of Kubernetes. Needs a built kumactl, and no cluster.
set -euo pipefail
cd "$(dirname "$0")/.."
target=${CARGO_TARGET_DIR:-target}

schemas=$target/tools/kubernetes-validate
if [ ! -d "$schemas" ]; then
    python3 -m pip install --quiet --disable-pip-version-check --target "$schemas" kubernetes-validate==1.37.0
fi
manifests=$target/tools/manifests
mkdir -p "$manifests"
kumactl() { tests/isolate.sh "$target/debug/kumactl" "$@"; }
install() { kumactl install control-plane --skip-crds "${@:2}" >"$manifests/$1.yaml"; }
install zone --set injector.enabled=true,controlPlane.machineService.enabled=true \
    --set 'gateways.namespaces={edge},networkPolicies.enabled=true,networkPolicies.namespaces={shop}' \
    --set 'meshes[0].name=default,meshes[0].ingress.enabled=true,meshes[0].egress.enabled=true'
install global --set controlPlane.environment=universal --mode global --set controlPlane.replicas=3 \
    --tls-general-secret tls --set controlPlane.raft.secretName=group
install postgres --set controlPlane.environment=universal,controlPlane.envVars.KUMA_STORE_POSTGRES_HOST=db \
    --set postgres.tls.mode=verifyFull,postgres.tls.caSecretName=ca,postgres.tls.secretName=client
install cni --cni-enabled --cni-chained --cni-net-dir /etc/cni/net.d --cni-bin-dir /opt/cni/bin
kumactl install demo >"$manifests/demo.yaml"
PYTHONPATH=$schemas tests/isolate.sh python3 -m kubernetes_validate --strict --quiet deploy/kubernetes/*.yaml "$manifests"/*.yaml
