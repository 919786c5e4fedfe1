//! A region in the browser: pages, sessions, and a stream of what changes (`docs/design/services.md`).
//!
//! Owns authorization of views and actions. Must not know how anything is decided: a [`Site`] supplies the views and injects the
//! faults, and resources change through the AWS services.

mod admission;
mod assets;
mod aws_call;
mod board;
mod console;
mod history;
mod refusal;
mod sessions;
mod site;
mod tickets;

pub use board::Board;
pub use console::{Console, ConsoleConfig};
pub use site::{Action, CopiesRequest, CopyTool, GroupRequest, LogTail, Site, Verb};
pub use tickets::{SIGNING_NAME, Ticket};
