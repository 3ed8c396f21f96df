//! Zones and machines that lose power, links that drop packets, and credentials that expire. Only in `./test.sh --all`.

mod group_settings;
