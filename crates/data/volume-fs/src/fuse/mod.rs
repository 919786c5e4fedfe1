//! A file system at a mount point, through the kernel's FUSE.

mod janitor;
mod kernel;
mod mount;
mod options;
mod prefetch;
mod serve;
mod support;
mod translate;
mod users;
mod waiting;

pub use mount::{MountError, Mounted, mount, take_away, take_away_below};
pub use options::{MountOptions, MountUser};
pub use support::{WhyNot, supported};
