//! A position between two transactions in a source's binlog.

use crate::gtid_set::GtidSet;

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct ExternalBinlogPosition {
    pub(super) file: String,
    pub(super) position: u64,
    /// The GTIDs before this position, in the source's notation, if replication uses GTIDs.
    pub(super) gtids: Option<String>,
}

/// A transaction's GTID on the source.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum ExternalSourceGtid {
    Mariadb {
        domain: u32,
        server: u32,
        number: u64,
    },
    Mysql {
        server: [u8; 16],
        number: u64,
    },
}

impl ExternalBinlogPosition {
    /// Advances this binlog position's GTID set past one transaction.
    pub(super) fn pass(&mut self, gtid: &ExternalSourceGtid) {
        let Some(gtids) = &mut self.gtids else {
            return;
        };
        *gtids = match gtid {
            ExternalSourceGtid::Mariadb {
                domain,
                server,
                number,
            } => {
                let own = format!("{domain}-");
                let last = format!("{domain}-{server}-{number}");
                let others = gtids.split(',').map(str::trim);
                let others = others.filter(|other| !other.is_empty() && !other.starts_with(&own));
                others.chain([last.as_str()]).collect::<Vec<_>>().join(",")
            }
            ExternalSourceGtid::Mysql { server, number } => {
                let mut set = GtidSet::parse(gtids);
                set.insert(&hex::encode(server), *number);
                set.to_string()
            }
        };
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn after(gtids: &str, gtid: &ExternalSourceGtid) -> String {
        let mut place = ExternalBinlogPosition {
            gtids: Some(gtids.to_owned()),
            ..ExternalBinlogPosition::default()
        };
        place.pass(gtid);
        place.gtids.unwrap()
    }

    #[test]
    fn a_domain_has_its_last_transaction_alone() {
        let next = ExternalSourceGtid::Mariadb {
            domain: 1,
            server: 9,
            number: 8,
        };
        assert_eq!(after("", &next), "1-9-8");
        assert_eq!(after("1-2-7, 11-2-3", &next), "11-2-3,1-9-8");
    }

    #[test]
    fn ranges_that_meet_become_one() {
        let server = "abababab-abab-abab-abab-abababababab";
        let next = ExternalSourceGtid::Mysql {
            server: [0xab; 16],
            number: 4,
        };
        assert_eq!(after("", &next), format!("{server}:4"));
        assert_eq!(
            after(&format!("{server}:5-6:9,{server}:1-3"), &next),
            format!("{server}:1-6:9")
        );
    }
}
