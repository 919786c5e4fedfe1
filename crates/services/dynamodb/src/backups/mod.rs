//! Backups of tables, restores, exports, imports and bulk loads (seeds) of new GSIs (`docs/design/dynamodb.md`).
//!
//! These jobs run on the catalog's leader. Each job can be begun anew at any step, also beside one that still runs on an earlier
//! leader. Must not know what a request looked like.

mod archiver;
mod error;
mod export;
pub(crate) mod far;
mod file;
mod fill;
mod import;
mod loader;
mod new_index;
mod reader;
mod records;
mod restore;
mod run;
mod seeding;
mod site;
mod transfer;

pub(crate) use records::{close, fix_point, is_read, present};
pub use run::run_backups;
pub use site::Site;
