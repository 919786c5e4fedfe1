//! Injected bugs: safety rules that the simulation can break on purpose, to show that the checks notice.

/// Switches that each inject one bug into the volume simulation. All are off by default.
#[derive(Debug, Clone, Copy, Default)]
pub struct InjectedBugs {
    /// Injected bug: a writer acknowledges records that only three copies have, instead of four.
    pub acknowledges_at_three: bool,
    /// Injected bug: a node replies before its disk has synced.
    pub answers_before_sync: bool,
    /// Injected bug: a new writer assumes that the segments have adopted its log truncation and caught up, before they confirm it.
    pub writes_before_adoption: bool,
    /// Injected bug: a node's store keeps records that a recovery has truncated.
    pub keeps_void_records: bool,
    /// Injected bug: a node's store does not persist promised epochs and log truncation points.
    pub forgets_state: bool,
    /// Injected bug: pages are persisted without the segment's state, which has the complete LSN.
    pub pages_without_state: bool,
    /// Injected bug: a replaced copy is dropped before its replacement has caught up.
    pub settles_unfilled: bool,
    /// Injected bug: a page is read as of the volume's LSN instead of its protection group's last record.
    pub reads_above_tail: bool,
    /// Injected bug: a superseded writer uses protection groups that were added after it was replaced.
    pub uses_groups_of_others: bool,
    /// Injected bug: a volume snapshot is opened after querying the segments only once, although a writer may have advanced
    /// meanwhile.
    pub polls_once: bool,
    /// Injected bug: a node serves a read view whose records a recovery has truncated.
    pub shows_overruled: bool,
    /// Injected fault: two copies of a group may lose synced records at the same time, which is more than the quorums tolerate.
    pub damages_two: bool,
    /// Injected bug: a log-only segment takes the base LSN and durable LSN of the segment that keeps its node's pages, but not its
    /// log truncations.
    pub relies_without_history: bool,
    /// Injected bug: a log-only segment does not fetch the pages after the segment that kept its node's pages has left.
    pub stays_without_pages: bool,
    /// Every segment keeps its pages, and none is log-only, as in volume format 1. Unlike the other switches, this injects no bug.
    pub without_page_holders: bool,
}
