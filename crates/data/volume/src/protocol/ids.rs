//! The id types of an Aurora volume: its pages, protection groups, segments, epochs and log positions.

use std::fmt;

use serde::{Deserialize, Serialize};

macro_rules! number {
    ($(#[$doc:meta])* $name:ident, $inner:ty) => {
        $(#[$doc])*
        #[derive(
            Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
        )]
        pub struct $name(pub $inner);

        impl $name {
            /// This number plus one.
            #[must_use]
            pub fn next(self) -> $name {
                $name(self.0 + 1)
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number!(
    /// Log sequence number: the place of a record in its volume's log. The first record is 1; 0 stands before all.
    Lsn,
    u64
);
number!(
    /// The number of a volume's page, counted from 0.
    PageId,
    u64
);
number!(
    /// A protection group of a volume, counted from 0. Each holds a contiguous range of pages.
    GroupIndex,
    u32
);
number!(
    /// The fencing epoch, raised by each writer that takes a volume over. Segments then refuse records of a lower epoch.
    VolumeEpoch,
    u64
);
number!(
    /// The version of a protection group's set of segments, incremented by each change of that set.
    MembershipEpoch,
    u64
);

/// A volume: the resource id of its cluster.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct VolumeId(pub String);

impl fmt::Display for VolumeId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// One of the copies of a protection group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct SegmentId {
    /// The volume that the segment belongs to.
    pub volume: VolumeId,
    /// The protection group.
    pub group: GroupIndex,
    /// The copy's number in its protection group. The first copies are 0 to 5, and a replacement gets a number never used before.
    pub copy: u32,
}

impl SegmentId {
    /// The id of another copy of the same protection group.
    #[must_use]
    pub fn sibling(&self, copy: u32) -> SegmentId {
        SegmentId {
            copy,
            ..self.clone()
        }
    }
}

impl fmt::Display for SegmentId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}/{}", self.volume, self.group, self.copy)
    }
}
