//! Whole volumes over segments in one process. One program, since each that is linked with the volume takes a minute to build.

// A test fails where it unwraps.
#![allow(clippy::unwrap_used)]

mod clones;
mod durability_and_repair;
mod fast_path;
mod log_only_segments;
mod point_in_time_restore;
mod snapshot_page_copy;
mod support;
mod views;
