//! The features and limits that a mount asks of the kernel.

use std::io;

use fuser::{InitFlags, KernelConfig};

/// Maximum payload of one FUSE request, in bytes.
pub(super) const REQUEST_BYTES_MAX: u32 = 1 << 20;
const BACKGROUND_MAX: u16 = 64;

pub(super) fn negotiate(config: &mut KernelConfig) -> io::Result<()> {
    for wanted in [
        InitFlags::FUSE_PARALLEL_DIROPS,
        InitFlags::FUSE_DO_READDIRPLUS,
        InitFlags::FUSE_READDIRPLUS_AUTO,
        InitFlags::FUSE_CACHE_SYMLINKS,
        // Keep cached pages even when a file's mtime changes, since only this mount modifies files.
        InitFlags::FUSE_EXPLICIT_INVAL_DATA,
    ] {
        // These capabilities are optional, and an older kernel may lack them.
        let _ = config.add_capabilities(wanted);
    }
    let refused = |limit| io::Error::other(format!("the kernel's limit is {limit}"));
    config.set_max_write(REQUEST_BYTES_MAX).map_err(refused)?;
    if let Err(limit) = config.set_max_readahead(REQUEST_BYTES_MAX) {
        config.set_max_readahead(limit).map_err(refused)?;
    }
    let refused = |limit| io::Error::other(format!("the kernel's limit is {limit}"));
    config.set_max_background(BACKGROUND_MAX).map_err(refused)?;
    Ok(())
}
