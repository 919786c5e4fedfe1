//! Rules that a world may break on purpose, to show that the checks see it.

/// Which rule is broken; none by default.
#[derive(Debug, Clone, Copy, Default)]
pub struct Rules {
    /// A writer acknowledges what three copies have.
    pub acknowledges_at_three: bool,
    /// Answers leave a node before its disk has synced.
    pub answers_before_sync: bool,
    /// A writer assumes that the copies have adopted its truncation history and caught up, before they confirm it.
    pub writes_before_adoption: bool,
    /// A node's store keeps records that became void.
    pub keeps_void_records: bool,
    /// A node's store does not persist promised epochs and log truncation points.
    pub forgets_state: bool,
    /// Pages are persisted without the segment's state, which has the complete LSN.
    pub pages_without_state: bool,
    /// A replaced copy is dropped before its replacement has caught up.
    pub settles_unfilled: bool,
    /// A page is read as of the volume's LSN instead of its group's last record.
    pub reads_above_tail: bool,
    /// A superseded writer uses protection groups that were added after it was replaced.
    pub uses_groups_of_others: bool,
    /// A read view is made of answers that were given while a writer went on, without asking again.
    pub polls_once: bool,
    /// A node serves a read view whose records a recovery has truncated.
    pub shows_overruled: bool,
    /// Two copies of a group may lose synced records at the same time: more than the quorums bear.
    pub damages_two: bool,
    /// A log-only copy takes the base LSN and VDL of its node's page-holding copy, but not that copy's log truncation points.
    pub relies_without_history: bool,
    /// A log-only copy does not fetch the pages after its node's page-holding copy has left.
    pub stays_without_pages: bool,
    /// Every copy keeps pages, as in format 1. This breaks no promise.
    pub without_page_holders: bool,
}
