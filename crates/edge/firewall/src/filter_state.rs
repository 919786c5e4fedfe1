//! The filter's state: its rules, and the refusals that they have counted.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use ipnet::IpNet;
use netlink_packet_netfilter::NetfilterProtoFamily;
use netlink_packet_netfilter::nftables::TableFlags;

use quorate_steering::{all_connections, cut};

use crate::nftables_netlink::NftablesTable;
use crate::rules;

/// The sources that may connect to one port, besides this host itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PortRule {
    /// The name under which refusals are counted.
    pub label: String,
    /// The admitted networks.
    pub sources: Arc<[IpNet]>,
}

/// The rules of the filtered ports.
pub type FilterRulesByPort = BTreeMap<SocketAddr, PortRule>;

/// A packet filter. It leaves the kernel alone until it has a rule. All methods block.
#[derive(Default)]
pub struct Firewall {
    table: Option<NftablesTable>,
    rules: FilterRulesByPort,
    /// The refusals that former tables counted, by label.
    counted: BTreeMap<String, u64>,
}

impl Firewall {
    /// Replaces the rules, and resets the open connections that the new ones do not admit.
    ///
    /// # Errors
    /// The kernel's error, as without `CAP_NET_ADMIN`. The next call tries again.
    pub fn apply(&mut self, rules: &FilterRulesByPort) -> io::Result<()> {
        if *rules == self.rules {
            return Ok(());
        }
        let mut counted = self.refusals()?;
        let table = match &mut self.table {
            Some(table) => table,
            // Several processes may filter on one host, and those in containers may have equal process ids.
            none => none.insert(NftablesTable::open(
                NetfilterProtoFamily::Inet,
                format!("quorate-{:08x}", rand::random::<u32>()),
            )?),
        };
        table.replace(TableFlags::Owner, rules::content(&table.name, rules))?;
        counted.retain(|label, _| rules.values().any(|rule| rule.label == *label));
        self.counted = counted;
        let former = std::mem::replace(&mut self.rules, rules.clone());
        // The rules see only handshakes, so that other packets cost next to nothing.
        let is_new = |at: &SocketAddr| former.get(at) != rules.get(at);
        if rules.keys().any(is_new) {
            cut_refused(rules)?;
        }
        Ok(())
    }

    /// The number of refused connections, by label. A label is forgotten with its last rule.
    ///
    /// # Errors
    /// The kernel's error.
    pub fn refusals(&self) -> io::Result<BTreeMap<String, u64>> {
        let mut all = self.counted.clone();
        if let Some(table) = self.table.as_ref().filter(|_| !self.rules.is_empty()) {
            let listed = table.rules()?;
            let counts = listed.iter().filter_map(rules::packet_count);
            for (rule, count) in self.rules.values().zip(counts) {
                *all.entry(rule.label.clone()).or_default() += count;
            }
        }
        Ok(all)
    }
}

fn cut_refused(rules: &FilterRulesByPort) -> io::Result<()> {
    for connection in all_connections()? {
        let (local, peer) = (connection.local(), connection.peer().ip());
        let is_own = peer.is_loopback() || peer == local.ip();
        let rule = rules.get(&local).filter(|_| !is_own);
        if rule.is_some_and(|rule| !rule.sources.iter().any(|it| it.contains(&peer))) {
            cut(&connection)?;
        }
    }
    Ok(())
}
