//! Test helpers, which other crates' tests also use.

mod memory_pages;

pub use memory_pages::MemoryPages;
