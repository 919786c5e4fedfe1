//! `quorate volume-mount`: opens a volume and serves its files until standard input ends. Agents start it; people need not.
//!
//! It is a separate process because an engine blocked in FUSE I/O can be killed only when the FUSE server exits too.

mod process;
mod reader_commands;
mod storage;

pub(crate) use process::main;
