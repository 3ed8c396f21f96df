apiVersion: v2
name: kuma
description: The control plane of a service mesh on Envoy, and its sidecar injector
type: application
version: 0.3.0
appVersion: 0.3.0
kubeVersion: ">=1.30.0-0"
