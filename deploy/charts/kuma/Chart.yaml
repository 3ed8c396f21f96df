apiVersion: v2
name: kuma
description: The control plane of a service mesh on Envoy, and its sidecar injector
type: application
version: 0.4.0-dev
appVersion: 0.4.0-dev
kubeVersion: ">=1.30.0-0"
