//! The record of the connections that other hosts have at floating addresses. Pure.
//!
//! A holder's kernel copies each SYN to the other hosts, and the holder lists all connections from time to time. Only such a list
//! removes any.
//! So the record outlasts a silent holder, for as long as that takes.

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::time::Instant;

/// How long a connection is kept although the holder's lists lack it. It may have been too new for them.
const KEPT: Duration = Duration::from_secs(5);
/// The most connections that are kept for one address: twenty times what an endpoint admits.
const FLOWS_MAX: usize = 200_000;

/// A connection to some address: the server's port, and the client.
pub(crate) type TcpFlow = (u16, SocketAddr);

/// A holder's list of all connections to an address.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConnectionList {
    /// A number for the sender's tenure of the address.
    pub(crate) tenure: u64,
    pub(crate) flows: Vec<TcpFlow>,
}

#[derive(Default)]
struct PeerConnectionsAtAddress {
    tenure: Option<u64>,
    reported_at: HashMap<TcpFlow, Instant>,
}

#[derive(Default)]
pub(crate) struct PeerConnectionTable(HashMap<IpAddr, PeerConnectionsAtAddress>);

impl PeerConnectionTable {
    /// Records a new connection.
    pub(crate) fn add(&mut self, address: IpAddr, flow: TcpFlow, now: Instant) {
        let known = &mut self.0.entry(address).or_default().reported_at;
        if known.len() < FLOWS_MAX || known.contains_key(&flow) {
            known.insert(flow, now);
        }
    }

    /// Records a list. The first of a tenure returns the connections from before it, which its sender must tickle.
    pub(crate) fn replace(
        &mut self,
        address: IpAddr,
        list: ConnectionList,
        now: Instant,
    ) -> Vec<TcpFlow> {
        let known = self.0.entry(address).or_default();
        let mut orphans = Vec::new();
        if known.tenure.replace(list.tenure) != Some(list.tenure) {
            orphans.extend(known.reported_at.keys());
            // They are kept a little longer, in case the new holder is lost at once too.
            known.reported_at.values_mut().for_each(|at| *at = now);
        }
        known.reported_at.retain(|_, at| now < *at + KEPT);
        list.flows
            .into_iter()
            .for_each(|flow| self.add(address, flow, now));
        orphans
    }

    /// Removes and returns the connections to an address.
    pub(crate) fn take(&mut self, address: IpAddr) -> Vec<TcpFlow> {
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
        let (mut table, start) = (PeerConnectionTable::default(), Instant::now());
        let at = |seconds| start + Duration::from_secs(seconds);
        let list = |table: &mut PeerConnectionTable, seconds, tenure, port| {
            let flows = vec![flow(port)];
            let mut orphans = table.replace(address, ConnectionList { tenure, flows }, at(seconds));
            orphans.sort();
            orphans
        };
        assert_eq!(list(&mut table, 0, 1, 1), []);
        table.add(address, flow(2), at(1));
        table.add(address, flow(3), at(9));
        assert_eq!(list(&mut table, 10, 1, 1), []);
        table.add(address, flow(4), at(11));
        // 2 has ended, and 3 may have been too new for the last list.
        assert_eq!(list(&mut table, 1_000, 2, 5), [1, 3, 4].map(flow));
        assert_eq!(list(&mut table, 1_010, 2, 5), []);
        assert_eq!(table.take(address), [flow(5)]);
    }
}
