//! `quorate volume-mount`: opens a volume and serves its files until standard input ends. Agents start it; people need not.
//!
//! It is a process of its own because an engine that waits for its files in the kernel can only be killed when whoever
//! serves them ends, too.

mod following;
mod process;
mod storage;

pub(crate) use process::main;
