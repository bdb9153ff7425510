//! The limits of a scenario file. The schema states those of single keys, and a test compares the others with
//! `docs/reference/KEYS.md`.
//!
//! They cannot tell whether the machine has room for the connections of a large cluster.

/// The largest scenario file, in bytes.
pub const FILE_BYTES_MAX: u64 = 1 << 20;
/// The most cells of a file.
pub const CELLS_MAX: usize = 256;
/// The most memory for all cells of a file, as [`size`](super::size) estimates it.
pub(super) const WRITTEN_OUT_BYTES_MAX: u64 = 200_000_000;

/// The most nodes of one `[[node]]` table.
pub(super) const GROUP_NODES_MAX: u64 = 1_000;
/// The most nodes of a scenario: as many members as a node accepts.
pub(super) const NODES_MAX: u64 = 4_096;
/// Each of the `limits` of a `[[node]]`.
pub(super) const NODE_LIMIT_BYTES: std::ops::RangeInclusive<u64> = 1_024..=16 << 20;
/// The most processes that one `[[process]]` table starts on one node.
pub(super) const PROCESS_COUNT_MAX: u64 = 100_000;
/// The most processes of all `[[process]]` tables of a scenario.
pub(super) const PROCESSES_MAX: u64 = 250_000;
/// The most messages that a mailbox can be set to hold.
pub(super) const MAILBOX_MESSAGES_MAX: u64 = 1_000_000;

/// The largest body of a message, in bytes.
pub(super) const PAYLOAD_BYTES_MAX: u64 = 1 << 30;
/// The most bytes of bodies that are held or in flight at once.
///
/// A `send` step has `senders` times `payload`. A load has the product of `senders`, `in_flight`, its receivers and
/// `payload`. The processes together have the sum of their `args.body_bytes`, and 150 kB for each `mixer`.
pub(super) const BYTES_IN_FLIGHT_MAX: u64 = 4 << 30;
/// The most messages of one sender in a `send` step, or in one turn of a behaviour.
pub(super) const MESSAGES_MAX: u64 = 1_000_000_000;
/// The most processes that send in one step or load.
pub(super) const SENDERS_MAX: u64 = 10_000;

/// The most requests that one sender keeps in flight.
pub(super) const IN_FLIGHT_MAX: u64 = 1 << 20;
/// The most requests in flight of loads that start together.
pub(super) const IN_FLIGHT_TOTAL_MAX: u64 = 1 << 24;
/// The most histograms of loads that start together. One reserves 220 kB, and uses the part in which it counts.
///
/// Each sender keeps one per 100 ms, up to 600, and as many again for each slice or `in_flight` number. With `spawn` or
/// `register`, every operation in flight counts as a sender.
pub(super) const HISTOGRAMS_MAX: u64 = 1_000_000;
/// The most slices of a load.
pub(super) const SLICES_MAX: u64 = 1_000;
/// The largest weight in a `mix`.
pub(super) const WEIGHT_MAX: u64 = 1_000_000;
/// The most keys of a load. Skewed ones take 8 bytes each.
pub(super) const KEYS_MAX: u64 = 10_000_000;
/// The most connections of an HTTP load. One address has no more ports.
pub(super) const CONNECTIONS_MAX: u64 = 60_000;
/// The users of an HTTP load, each of whom logs in before the load begins.
pub(super) const USERS_MAX: u64 = 100_000;
/// The requests of one sequence. A load waits for its last sequences, and each request may take its whole timeout.
pub(super) const SEQUENCE_REQUESTS_MAX: usize = 32;

/// The longest that a process computes for one message, in seconds. A run cannot be given up meanwhile.
pub(super) const WORK_SECONDS_MAX: u64 = 60;
/// The most iterations for one message: about a minute.
pub(super) const WORK_TURNS_MAX: u64 = 60_000_000_000;
/// The most allocations for one message: about a minute.
pub(super) const WORK_ALLOCATIONS_MAX: u64 = 1_000_000_000;
/// The most names, processes or datagrams that a behaviour makes without a pause.
pub(super) const BURST_MAX: u64 = 1_000_000;
/// The most global names of all `holder`s and `churn`s, times the nodes, each of which has a copy.
pub(super) const NAME_COPIES_MAX: u64 = 20_000_000;
/// The largest number among the arguments of a behaviour: every JSON reader takes it exactly.
pub(super) const ARGUMENT_MAX: u64 = 1 << 53;

/// The most random strikes that nemeses can make before the `timeout` without a warning. A run keeps a record of each.
pub(super) const STRIKES_MAX: u64 = 1_000_000;
/// The largest whole number of a fault.
pub(super) const FAULT_NUMBER_MAX: u64 = 1 << 30;

#[cfg(test)]
mod tests {
    use regatta_proto::limits::Limits;
    use regatta_text::units;

    use super::*;
    use crate::model::SCHEDULED_REQUESTS_MAX;
    use crate::tree::{MISTAKES_MAX, TABLES_MAX};

    #[test]
    fn the_reference_states_the_limits_that_the_schema_does_not() {
        let limits = [
            ("bytes of the file", FILE_BYTES_MAX),
            ("tables and lists", TABLES_MAX as u64),
            ("cells", CELLS_MAX as u64),
            ("the file written out", WRITTEN_OUT_BYTES_MAX),
            ("mistakes", MISTAKES_MAX as u64),
            ("nodes", NODES_MAX),
            ("processes", PROCESSES_MAX),
            ("a `payload` to another node", Limits::default().message_bytes_max as u64),
            ("bytes in flight", BYTES_IN_FLIGHT_MAX),
            ("requests in flight", IN_FLIGHT_TOTAL_MAX),
            ("scheduled requests", SCHEDULED_REQUESTS_MAX),
            ("histograms", HISTOGRAMS_MAX),
            ("copies of global names", NAME_COPIES_MAX),
            ("a number in `args`", ARGUMENT_MAX),
            ("random strikes", STRIKES_MAX),
        ];
        let page = include_str!("../../../../docs/reference/KEYS.md");
        let (_, section) = page.split_once("\n## Limits\n").expect("the page has this section");
        let rows: Vec<_> = section.lines().filter_map(|line| line.strip_prefix("| ")).skip(1).collect();

        assert_eq!(rows.len(), limits.len());
        for (row, (what, most)) in rows.into_iter().zip(limits) {
            let stated = row.split('|').nth(1).expect("a second column").trim().replace(',', "");
            let stated = stated.parse().or_else(|_| units::size(&stated));
            assert!(row.starts_with(what), "{row}");
            assert_eq!(stated, Ok(most), "{row}");
        }
    }

    #[test]
    fn a_scenario_can_have_as_many_nodes_as_a_cluster() {
        assert_eq!(NODES_MAX, Limits::default().members_max as u64);
    }
}
