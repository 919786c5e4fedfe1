//! Engines that lie in a root: a folder that holds a small Linux system, made from Debian's packages or unpacked from a
//! container image.
//!
//! ```text
//!   host                                   what the engine sees
//!   ROOT/usr, ROOT/lib, ROOT/etc, …  ──▶  /usr, /lib, /etc, …            read-only
//!   the member's folder, its socket  ──▶  the same paths                 with what is mounted below them
//!   /dev /proc /sys /tmp             ──▶  the same paths                 a confined engine has its own /dev and /tmp
//! ```
//!
//! A confined engine of the host gets such a file system too, with the host's programs in place of a root.
//!
//! Where programs of two installations work together, as `pg_upgrade` does, the other one's root is seen in a folder.
//!
//! Owns how such a file system comes about and which engines are in it. A guard enters it (`enter`) before it starts its
//! engine, and both leave with the guard: nothing is mounted that others see, nothing is written to the root.

mod accounts;
mod engine_root;
mod enter;
mod host_parts;
mod place;
mod processor;
mod repair;
mod skeleton;
mod store;
mod time_zones;

pub use engine_root::EngineRoot;
pub use enter::MountView;
pub(crate) use enter::{Beside, enter};
pub use place::Place;
pub use store::{AddedEngine, EngineStore, GrowingRoot};
