//! The record of the connections that other hosts have at floating addresses. Pure.
//!
//! A holder reports each new connection as its SYN arrives, and lists all of them from time to time. Only such a list removes any.
//! So the record outlasts a silent holder, for as long as that takes.

use std::collections::{BTreeMap, HashMap};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long a connection is kept although the holder's lists lack it. It may have been too new for them.
const KEPT: Duration = Duration::from_secs(5);
/// The most connections that are kept for one address: twenty times what an endpoint admits.
pub(crate) const FLOWS_MAX: usize = 200_000;

/// A connection to some address: the server's port, and the client.
pub(crate) type Flow = (u16, SocketAddr);

/// One host's report on the connections to an address.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConnectionReport {
    /// A number for the sender's tenure of the address, if the report lists all of that tenure's connections.
    pub(crate) tenure: Option<u64>,
    pub(crate) flows: Vec<Flow>,
}

pub(crate) type ConnectionReports = BTreeMap<IpAddr, ConnectionReport>;

#[derive(Default)]
struct AddressFlows {
    tenure: Option<u64>,
    reported_at: HashMap<Flow, Instant>,
}

#[derive(Default)]
pub(crate) struct ConnectionTable(HashMap<IpAddr, AddressFlows>);

impl ConnectionTable {
    /// Records a report. The first list of a tenure returns the connections from before it, which its sender must tickle.
    pub(crate) fn note(
        &mut self,
        address: IpAddr,
        report: ConnectionReport,
        now: Instant,
    ) -> Vec<Flow> {
        let known = self.0.entry(address).or_default();
        let mut orphans = Vec::new();
        if report.tenure.is_some() && report.tenure != known.tenure {
            known.tenure = report.tenure;
            orphans.extend(known.reported_at.keys());
            // They are kept a little longer, in case the new holder is lost at once too.
            known.reported_at.values_mut().for_each(|at| *at = now);
        }
        for flow in report.flows {
            if known.reported_at.len() < FLOWS_MAX || known.reported_at.contains_key(&flow) {
                known.reported_at.insert(flow, now);
            }
        }
        if report.tenure.is_some() {
            known.reported_at.retain(|_, at| now < *at + KEPT);
        }
        orphans
    }

    /// Removes and returns the connections to an address.
    pub(crate) fn take(&mut self, address: IpAddr) -> Vec<Flow> {
        let known = self.0.remove(&address).unwrap_or_default();
        known.reported_at.into_keys().collect()
    }

    /// Forgets the addresses that are no longer in use.
    pub(crate) fn retain(&mut self, is_used: impl Fn(&IpAddr) -> bool) {
        self.0.retain(|address, _| is_used(address));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_outlast_a_silent_holder_and_go_to_its_successor() {
        let address = IpAddr::from([10, 0, 0, 130]);
        let flow = |port| (5432, SocketAddr::from(([10, 0, 0, 9], port)));
        let (mut table, start) = (ConnectionTable::default(), Instant::now());
        let mut note = |seconds, tenure, ports: &[u16]| {
            let flows = ports.iter().copied().map(flow).collect();
            let at = start + Duration::from_secs(seconds);
            let mut orphans = table.note(address, ConnectionReport { tenure, flows }, at);
            orphans.sort();
            orphans
        };
        assert_eq!(note(0, Some(1), &[1, 2]), []);
        assert_eq!(note(9, None, &[3]), []);
        assert_eq!(
            note(10, Some(1), &[1]),
            [],
            "2 has ended, and 3 may be too new for the list"
        );
        assert_eq!(note(1_000, None, &[4]), []);
        assert_eq!(note(1_001, Some(2), &[]), [1, 3, 4].map(flow));
        assert_eq!(note(1_010, Some(2), &[5]), []);
        assert_eq!(table.take(address), [flow(5)]);
    }
}
