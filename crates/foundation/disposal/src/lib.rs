//! The gate for steps that remove or overwrite a copy of users' data (`docs/design/damage.md`).
//!
//! Such a step takes a [`DisposalReason`], which says why the copy may go. A copy that goes without the user's wish is retired, and not
//! deleted. Must not know what the data is.

mod disposal_reason;
mod retired_copies;

pub use disposal_reason::DisposalReason;
pub use retired_copies::{CopyOwner, PurgeJustification, RetiredCopy, RetiredCopyStore};
