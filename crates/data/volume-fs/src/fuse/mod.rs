//! A file system at a mount point, through the kernel's FUSE.

mod blocking_requests;
mod file_owners;
mod kernel_features;
mod mount;
mod mount_support;
mod options;
mod prefetch;
mod serve;
mod translate;
mod unmount_on_kill;

pub use mount::{MountError, MountedFileSystem, force_unmount, force_unmount_below, mount};
pub use mount_support::{MountUnsupportedReason, supported};
pub use options::{MountOptions, MountUser};
