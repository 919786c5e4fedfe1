//! A region in the browser: pages, sessions, and a stream of what changes (`docs/design/services.md`).
//!
//! Owns authorization of views and actions. Must not know how anything is decided: a [`ConsoleBackend`] supplies the views and injects the
//! faults, and resources change through the AWS services.

mod assets;
mod aws_call;
mod backend;
mod console;
mod error;
mod live_state;
mod origin_checks;
mod recent_metrics;
mod sessions;
mod tickets;

pub use backend::{
    ConsoleBackend, CopyRepairToolRequest, FaultOrDrillAction, LogTail, MemberRepairOperation,
    NodeFaultOperation, SecurityGroupChangeRequest,
};
pub use console::{Console, ConsoleConfig};
pub use live_state::LiveState;
pub use tickets::{LoginTicket, SIGNING_NAME};
