//! MariaDB's GTID positions, such as `0-7-120,9-9-3`: for each domain, the server and number of its last transaction.
//!
//! Primaries log in domain 0. A read replica that takes writes logs those in a domain of its own, so that their numbers do not
//! collide with its source's. That domain stays in the positions of all its copies, and no longer grows once it is promoted.

use std::collections::BTreeMap;

use crate::binlog::ONE_SEQUENCE;
use crate::gtid_set::GtidSet;

/// The server name under which a [`GtidSet`] keeps a domain's transactions.
pub(crate) fn name_of(domain: u64) -> String {
    match domain {
        0 => ONE_SEQUENCE.to_owned(),
        other => other.to_string(),
    }
}

/// Whether a server name in a [`GtidSet`] is a domain's, and not the 32 digits of a MySQL server's UUID.
pub(crate) fn is_domain(name: &str) -> bool {
    name.len() < 32
}

/// Each GTID of a position, with its domain and number.
fn gtids(position: &str) -> impl Iterator<Item = (u64, u64, &str)> {
    position.split(',').map(str::trim).filter_map(|gtid| {
        let domain = gtid.split('-').next()?.parse().ok()?;
        Some((domain, gtid.rsplit('-').next()?.parse().ok()?, gtid))
    })
}

/// The part of a position that is in these domains.
pub(crate) fn within(position: &str, is_wanted: impl Fn(u64) -> bool) -> String {
    let wanted = gtids(position).filter(|(domain, ..)| is_wanted(*domain));
    Vec::from_iter(wanted.map(|(.., gtid)| gtid)).join(",")
}

/// The part of a position that primaries have logged.
pub(crate) fn of_primaries(position: &str) -> String {
    within(position, |domain| domain == 0)
}

/// The number of transactions that primaries have logged up to a position.
pub(crate) fn sequence(position: &str) -> Option<u64> {
    let numbers = gtids(position).filter(|(domain, ..)| *domain == 0);
    numbers.map(|(_, number, _)| number).max()
}

/// All transactions up to a position.
pub(crate) fn transactions_until(position: &str) -> GtidSet {
    let mut set = GtidSet::default();
    gtids(position).for_each(|(domain, number, _)| set.add(&name_of(domain), (1, number)));
    set
}

/// The position that has each domain's later GTID, in the order of the domains.
pub(crate) fn furthest(one: &str, other: &str) -> String {
    let mut all = Vec::from_iter(gtids(one).chain(gtids(other)));
    all.sort_unstable();
    let last = BTreeMap::from_iter(all.into_iter().map(|(domain, _, gtid)| (domain, gtid)));
    Vec::from_iter(last.into_values()).join(",")
}

/// Whether two positions are the same. Servers list the domains in any order.
pub(crate) fn is_same(one: &str, other: &str) -> bool {
    furthest(one, "") == furthest(other, "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_replicas_own_writes_do_not_count_as_its_sources() {
        assert_eq!(sequence("0-7-120,9-9-300"), Some(120));
        assert_eq!(sequence("9-9-300"), None);
        assert_eq!(sequence(""), None);
        assert_eq!(of_primaries("9-9-3, 0-7-120"), "0-7-120");
        let all = transactions_until("0-7-120,9-9-3");
        assert!(all.contains(ONE_SEQUENCE, 120) && all.contains("9", 1) && !all.contains("9", 4));
    }

    #[test]
    fn positions_are_merged_and_compared_by_domain() {
        assert_eq!(furthest("9-9-3,0-7-99", "0-8-120"), "0-8-120,9-9-3");
        assert!(is_same("9-9-3,0-7-99", "0-7-99,9-9-3"));
        assert!(!is_same("0-7-99", "0-7-99,9-9-3"));
    }
}
