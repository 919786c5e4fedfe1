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
//! A confined engine that is installed on the host also gets a private root file system, built from the host's programs.
//!
//! Where programs of two installations work together, as `pg_upgrade` does, the second one's root file system is mounted at a
//! folder.
//!
//! Owns how an engine's root file system is built, and which engines are in it. The guard process enters it (`enter`) before
//! starting the engine. Its mounts are private and vanish with the guard, and nothing is written to the image.

mod cpu_architecture;
mod engine_root;
mod enter;
mod host_mounts;
mod install_location;
mod mount_tree;
mod passwd_files;
mod repair;
mod time_zones;
mod version_store;

pub use engine_root::EngineRootfs;
pub use enter::EngineMountSpec;
pub(crate) use enter::{SecondaryRootfsMount, enter};
pub use install_location::EngineHostOrRootfs;
pub use version_store::{AddedEngineVersion, EngineVersionStore, StagedRootfs};
