//! Test helpers, which other crates' tests also use.

mod in_memory_volume;

pub use in_memory_volume::InMemoryVolume;
