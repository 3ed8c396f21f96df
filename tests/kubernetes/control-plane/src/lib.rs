//! Tests that run `kuma-cp` against a real Kubernetes API server, which stores its resources. The tests are in `tests/it`.
