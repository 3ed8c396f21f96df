//! End-to-end tests, which run real control planes, agents and Envoys on this machine and send requests through them. The
//! tests are in `tests/it`, grouped by topic.
