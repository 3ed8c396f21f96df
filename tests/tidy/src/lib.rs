//! Tests that the source tree follows the rules of `ARCHITECTURE.md`. They check the dependencies between crates, circular
//! imports, the size of files and directories, and the references in the documentation.
//!
//! The tests are in `tests/it`. `ratchet.txt` lists the known exceptions, and may only shrink.
