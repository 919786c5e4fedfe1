//! Which protection group holds which pages. Pure.
//!
//! Each group costs heartbeats, reports and space in the catalog. So the later groups of a large volume are larger: 128 TiB take
//! 397 groups, and not 13,108.

use std::ops::Range;

use super::{GroupIndex, PageId};

/// A volume's first protection groups, up to this number, have the initial size. Later groups are larger.
pub const EVEN_GROUPS: u32 = 64;
/// Beyond the first `EVEN_GROUPS`, the size of protection groups doubles after every this many groups.
const GROUPS_OF_A_SIZE: u64 = 32;
/// How often the size of protection groups may double. It is capped because a segment is repaired as a whole.
const DOUBLINGS_MAX: u32 = 6;

/// The sizes of a volume's protection groups, in pages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ProtectionGroupPageCounts {
    /// The number of pages in a protection group of the initial size.
    pub pages: u64,
    /// The first protection group above the initial size. It is set when that group is added, so no page ever changes its group.
    pub larger_from: Option<GroupIndex>,
}

/// A series of a volume's consecutive protection groups that have the same size.
struct GroupSizeTier {
    first_group: u64,
    first_page: u64,
    pages: u64,
}

impl ProtectionGroupPageCounts {
    /// Gives every protection group the same number of pages.
    #[must_use]
    pub fn even(pages: u64) -> ProtectionGroupPageCounts {
        ProtectionGroupPageCounts {
            pages,
            larger_from: None,
        }
    }

    /// The protection group that holds a page.
    #[must_use]
    pub fn group_of(self, page: PageId) -> GroupIndex {
        let tier = self.last_tier(|tier| tier.first_page <= page.0);
        let index = tier.first_group + (page.0 - tier.first_page) / tier.pages;
        GroupIndex(u32::try_from(index).unwrap_or(u32::MAX))
    }

    /// The range of pages that a protection group holds.
    #[must_use]
    pub fn pages_of(self, group: GroupIndex) -> Range<u64> {
        let group = u64::from(group.0);
        let tier = self.last_tier(|tier| tier.first_group <= group);
        let first = tier.first_page + (group - tier.first_group) * tier.pages;
        first..first + tier.pages
    }

    fn last_tier(self, is_reached: impl Fn(&GroupSizeTier) -> bool) -> GroupSizeTier {
        let mut tier = GroupSizeTier {
            first_group: 0,
            first_page: 0,
            pages: self.pages,
        };
        let Some(larger_from) = self.larger_from else {
            return tier;
        };
        let mut groups = u64::from(larger_from.0);
        for _ in 0..DOUBLINGS_MAX {
            let next = GroupSizeTier {
                first_group: tier.first_group + groups,
                first_page: tier.first_page + groups * tier.pages,
                pages: 2 * tier.pages,
            };
            if !is_reached(&next) {
                break;
            }
            (tier, groups) = (next, GROUPS_OF_A_SIZE);
        }
        tier
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_follow_each_other_and_earlier_ones_keep_their_pages() {
        for larger_from in [EVEN_GROUPS, 65, 300] {
            let sizes = ProtectionGroupPageCounts {
                pages: 77,
                larger_from: Some(GroupIndex(larger_from)),
            };
            let mut end = 0;
            for group in (0..1_000).map(GroupIndex) {
                let pages = sizes.pages_of(group);
                assert_eq!(pages.start, end);
                assert_eq!(sizes.group_of(PageId(pages.start)), group);
                assert_eq!(sizes.group_of(PageId(pages.end - 1)), group);
                assert_eq!(
                    pages == ProtectionGroupPageCounts::even(77).pages_of(group),
                    group.0 < larger_from
                );
                end = pages.end;
            }
        }
    }

    /// Existing volumes on disk depend on these protection group sizes.
    #[test]
    fn the_sizes_are_those_of_format_2() {
        let sizes = ProtectionGroupPageCounts {
            pages: 10,
            larger_from: Some(GroupIndex(64)),
        };
        let pages = [63, 64, 96, 224, 396].map(|group| sizes.pages_of(GroupIndex(group)));
        assert_eq!(
            pages,
            [
                630..640,
                640..660,
                1_280..1_320,
                20_480..21_120,
                130_560..131_200
            ]
        );
    }
}
