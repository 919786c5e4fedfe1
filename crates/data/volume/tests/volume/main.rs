//! Whole volumes over segments in one process. One program, since each that is linked with the volume takes a minute to build.

// A test fails where it unwraps.
#![allow(clippy::unwrap_used)]

mod clones;
mod fast_path;
mod images;
mod page_holders;
mod quorum;
mod redo;
mod support;
mod views;
