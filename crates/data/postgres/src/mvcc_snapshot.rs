//! Decides which transactions are visible to a PostgreSQL MVCC snapshot.

/// An MVCC snapshot, with 32-bit transaction ids as the WAL has them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct MvccSnapshot {
    /// The snapshot's `xmax`: no transaction from this id on had ended when the snapshot was taken.
    limit: u32,
    /// The ids of the transactions below `limit` that were still running when the MVCC snapshot was taken.
    running: Vec<u32>,
}

impl MvccSnapshot {
    /// Reads `XMIN:XMAX:RUNNING,RUNNING`, as `pg_current_snapshot` writes it.
    pub(crate) fn parse(text: &str) -> Option<MvccSnapshot> {
        let low = |number: &str| u32::try_from(number.parse::<u64>().ok()? & 0xFFFF_FFFF).ok();
        let (limit, running) = text.split_once(':')?.1.split_once(':')?;
        let running = running.split(',').filter(|number| !number.is_empty());
        Some(MvccSnapshot {
            limit: low(limit)?,
            running: running.map(low).collect::<Option<_>>()?,
        })
    }

    /// Whether a transaction is visible to the snapshot. The comparison allows for transaction id wraparound.
    pub(crate) fn has(&self, transaction: u32) -> bool {
        transaction.wrapping_sub(self.limit) >= 1 << 31 && !self.running.contains(&transaction)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_snapshot_sees_what_had_ended_also_across_a_wraparound() {
        let seen = MvccSnapshot::parse("4294967290:4294967306:4294967290,4294967301").unwrap();
        let has = [4_294_967_289, 4_294_967_290, 4, 5, 9, 10, 11].map(|number| seen.has(number));
        assert_eq!(has, [true, false, true, false, true, false, false]);
        assert_eq!(MvccSnapshot::parse("7:x:"), None);
    }
}
