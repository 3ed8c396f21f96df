//! Checks that the tree follows the rules of `ARCHITECTURE.md`; see `tests/it`.
